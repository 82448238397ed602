"""Outgoing HTTP: certificates, time-outs, the proxy, and the guard against private addresses."""
