# unit tests of src/machine/transaction
