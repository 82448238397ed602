"""The form for a new event, and the settings that each kind of event begins with."""
