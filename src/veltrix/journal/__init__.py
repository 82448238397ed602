"""The stored journal: fills it from the facts, and lists it for organizers and orders."""
