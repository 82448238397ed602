"""Shared code for the child processes of `veltrix serve`, whose main process executes all commands.

`pool.py` supervises the children, `bootstrap.py` runs inside each child, and `link.py` and `facts.py` carry
messages between parent and child.
"""
