"""Adapters for the HTTP APIs of payment providers."""
