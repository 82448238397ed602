"""The account of each order, and the rows of the journal."""
