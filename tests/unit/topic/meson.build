# unit tests of src/machine/topic
