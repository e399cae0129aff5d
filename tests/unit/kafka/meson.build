# unit tests of src/front/kafka
