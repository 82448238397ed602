"""Membership lists: who belongs to a club or a university, and may therefore buy certain tickets."""
