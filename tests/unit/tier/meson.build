# unit tests of src/shard/tier
