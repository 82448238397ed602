"""News: messages without an event, to followers, to members, and to attendees who agreed to get news."""
