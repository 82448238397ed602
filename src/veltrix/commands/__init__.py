"""The way from a validated request to its decision: the gateway to the log, and the caches it needs."""
