"""Invitations to events: choosing and mailing the invitees, and their answers."""
