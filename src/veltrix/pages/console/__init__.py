"""The console: the web interface in which an organizer's team members manage their events.

Its pages call the HTTP API in-process with the signed-in member's permissions.
"""
