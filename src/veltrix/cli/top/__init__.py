"""`veltrix top`: the live view of all processes."""
