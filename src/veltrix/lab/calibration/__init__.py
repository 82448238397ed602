"""Measures what an on-sale costs on this machine, for `veltrix plan`."""
