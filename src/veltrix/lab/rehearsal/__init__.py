"""Rehearsals: fault-injection tests on a real cluster under load."""
