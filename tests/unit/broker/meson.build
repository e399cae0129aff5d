# unit tests of src/shard/broker
