"""Rules for reserved seating: pools decide who gets in, and these rules decide where they sit."""
