"""Rules for a draw.

`registering.py` makes the entries. Like applications, they have no seats, no charges and no waitlist
position. A draw goes on when registration is closed, and stops for good when its event is cancelled or over.
"""
