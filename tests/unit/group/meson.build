# unit tests of src/machine/group
