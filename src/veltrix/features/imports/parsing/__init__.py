"""Turns the cells of an uploaded list into registration requests, or into a seating plan.

Files are untrusted, so this code reads them in a separate process; see `ports/isolation.py`. Its entry points
are in `list_reader` and `seating_plans`.
"""
