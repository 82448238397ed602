"""Constructs the objects of the registration service, each with what it needs. Read the modules in order:

1. `foundation`: stores, caches and command submission.
2. `features`: the objects that several handlers use, or that have background tasks.
3. `console`, `site` and `api`: the handlers.
4. `facts`: the consumers of published facts.

`Foundation` and `Features` are only for wiring: no handler receives them.
"""
