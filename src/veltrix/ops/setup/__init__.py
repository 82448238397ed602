"""Sets up one server, or the hosts of a cluster."""
