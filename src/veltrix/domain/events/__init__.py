"""The model of an event."""
