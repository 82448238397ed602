"""Followers, who get an organizer's news, and people who want to be told when a sale opens."""
