"""Measures Veltrix beside pretix, in one run on the same cores."""
