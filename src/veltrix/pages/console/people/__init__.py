"""Pages for an event's attendees: the list, single orders, applications and invitations."""
