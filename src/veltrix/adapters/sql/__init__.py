"""Stores that access a few rows at a time, in SQL that both PostgreSQL and SQLite understand.

They run on the `Tables` protocol, which both database adapters implement. `app` wires them together.
"""
