"""The people of a whole organization: their list, one person's orders, and their erasure from all events."""
