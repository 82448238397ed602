"""Reserved seating."""
