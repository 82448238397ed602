"""The order of the waitlist, and promotion from it."""
