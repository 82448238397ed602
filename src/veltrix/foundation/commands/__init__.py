"""Submits validated requests as commands, and waits for their outcomes.

HTTP handlers do not change state. They append a command to a partitioned log, and the processing service
decides it: it accepts or refuses the command. This package contains the gateway to that log, and its caches.
"""
