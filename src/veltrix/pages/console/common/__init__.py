"""Shared code of the console pages: sessions, API access, rendering and form handling."""
