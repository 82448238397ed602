"""Bookings of several occurrences at once, such as a course."""
