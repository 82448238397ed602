"""The model of an order, which is stored as a registration."""
