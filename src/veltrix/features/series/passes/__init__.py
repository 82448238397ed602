"""Passes: several visits to a series, bought together and booked later."""
