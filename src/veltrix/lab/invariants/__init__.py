"""Veltrix's guarantees as pure functions that take observations and yield a message per violation.

`veltrix load`, the fault rehearsals and the simulator share them. A check reports nothing if the observations
are inconclusive.
"""
