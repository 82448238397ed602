"""Recurring events. Each occurrence is an event of its own."""
