"""Badges, certificates, lists and tickets as PDF.

A separate process sets them with Typst, which shapes all scripts. The system's fonts are used.
"""
