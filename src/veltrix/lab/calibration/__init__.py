"""Measures the CPU and memory that a ticket sale needs on this machine, for `veltrix plan`."""
