"""What the processes have in common that the deciding process of `veltrix serve` starts.

`pool.py` keeps them running, `inside.py` is their side of it, and `link.py` and `facts.py` connect both.
"""
