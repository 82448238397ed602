"""Simulated clients for reserved seats."""
