"""Payments and refunds: recorded by hand, by bank transfer, or at a payment provider."""
