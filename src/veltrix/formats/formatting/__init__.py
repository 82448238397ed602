"""Parses user input and formats output: text, names, e-mail addresses, numbers, times, calendar files and QR
codes."""
