"""The implementations of the ports, one for each engine or outside service.

An adapter has no business rules, and imports no other adapter. All share `outbound` for outgoing HTTP, with
its certificates, proxy and address guard.
"""
