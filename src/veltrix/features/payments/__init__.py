"""Payments and refunds: recorded manually, imported from bank statements, or made through a payment
provider."""
