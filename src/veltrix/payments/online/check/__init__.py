"""Checks an account at a payment provider with the requests of a sale, outside the books."""
