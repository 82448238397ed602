"""The path from a validated request to its decision. Handlers do not change state: they submit a command to a
partitioned log, and the processing service decides it. This package has the gateway to that log, and the
caches it needs."""
