"""Reads the immutable history of earlier releases, where `domain/history` cannot because it needs more than
the domain.
"""
