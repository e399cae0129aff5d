# unit tests of src/common/batch
