"""Parses what people type and formats what they read: text, names, addresses, numbers, times."""
