# unit tests of src/shard/compactor
