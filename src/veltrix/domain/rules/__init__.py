"""The business rules: one pure function for each command, listed in `table.py`.

A function checks its refusals in the order of precedence, and returns facts. `domain/rules_versions.py` lists
how the two rules versions differ.
"""
