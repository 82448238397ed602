"""The HTTP toolkit that all features use: requests and responses, operation declarations, routing,
authentication, error responses (problems), rate limits and server-sent events."""
