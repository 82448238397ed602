"""Generates the configuration of a cluster, for real hosts and for the test cluster on this machine."""
