"""Benchmarks that measure Veltrix on this machine and print a table. Performance goals are not enforced."""
