"""Pages for bookings of several occurrences, for passes, and for rebooking."""
