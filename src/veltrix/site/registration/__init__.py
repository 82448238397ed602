"""The page of a registration and its actions: pay, edit, transfer, refund, get an invoice."""
