"""Exports and erases personal data, and deletes answers after their retention period."""
