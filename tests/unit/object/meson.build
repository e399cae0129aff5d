# unit tests of src/common/object
