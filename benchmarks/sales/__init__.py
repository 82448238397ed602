"""Benchmarks of complete sales: with online payment, and with reserved seats."""
