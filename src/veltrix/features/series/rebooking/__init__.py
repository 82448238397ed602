"""Rebooking: moving a registration to another occurrence of its series."""
