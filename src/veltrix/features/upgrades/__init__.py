"""Repairs and converts the mutable records that earlier releases stored.

Other features never import this package. A feature that can meet such a record declares a `Protocol`.
"""
