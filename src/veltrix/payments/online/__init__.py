"""Payments and refunds at organizers' payment providers."""
