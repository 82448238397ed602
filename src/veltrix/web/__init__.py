"""The HTTP toolkit: requests, operations, routing, authentication, problems, rate limits and streams."""
