# unit tests of src/storage/records
