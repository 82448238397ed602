"""The account of each order, its statement, and the rows of the journal."""
