"""The benchmark of an installation with a past."""
