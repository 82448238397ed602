"""Pages for booking several occurrences of a series at once, for passes, and for rebooking."""
