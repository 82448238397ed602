"""The Reports page of the whole organization."""
