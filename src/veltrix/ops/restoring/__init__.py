"""`veltrix restore`: restores data, reconciles the stores, and lists what needs manual attention."""
