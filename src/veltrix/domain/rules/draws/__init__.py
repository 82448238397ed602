"""Rules for a draw (ticket lottery).

`registering.py` creates the entries, which are registrations without seats, charges or a waitlist position. A
draw continues if registration is closed, and stops permanently if its event is cancelled or over.
"""
