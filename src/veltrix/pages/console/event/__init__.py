"""Pages for running an event: overview, messages, imports, exports and reports."""
