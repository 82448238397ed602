"""Builds the services of a cluster. Each has a module, so that a process imports only what it runs."""
