"""Runs pretix, and buys its tickets."""
