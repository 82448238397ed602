"""The forms for following an organizer and for being told when a sale opens, and the mail about that sale."""
