# unit tests of src/storage/engine
