"""`veltrix cluster demo`: a rehearsal to watch, with one sale through four faults."""
