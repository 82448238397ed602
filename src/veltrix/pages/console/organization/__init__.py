"""Pages for settings that apply to all events of an organizer."""
