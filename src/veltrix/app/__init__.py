"""Starts processes, and connects adapters to services.

`embedded` runs everything in one process on SQLite. `cluster` runs each service as its own process on Kafka,
PostgreSQL and etcd; their client libraries are optional, so only cluster modules import them. This file
imports nothing, so that a command that opens one store starts fast.
"""
