"""Badges, certificates, lists and tickets as PDF.

A separate process renders them with Typst, which supports all writing systems.
"""
