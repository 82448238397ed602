"""The processing service: decides the log's commands in order, commits to the ledger, publishes the facts.

`batch` is pure: it turns records and state into one transaction and its replies. `processor` does the I/O for
it, `relay` publishes committed facts, `ticker` appends commands that are due, and `service` runs them for
every partition that this process owns.
"""
