"""Ports of notification: notices, their transports, their settings and admin actions."""
