"""Reserved seating. Stored and public fields call a seat `spot`."""
