"""Moves or postpones an event, moves or cancels one of its days, and cancels time slots."""
