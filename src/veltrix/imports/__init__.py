"""Imports registrations from lists of people."""
