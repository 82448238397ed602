"""The model of an event, and its validation."""
