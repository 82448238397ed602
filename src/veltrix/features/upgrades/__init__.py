"""Repairs and converts the mutable records that earlier releases stored.

Only `tasks`, which reports the repairs, is above this package. Any other feature that can meet such a record
declares a `Protocol` or takes a function.
"""
