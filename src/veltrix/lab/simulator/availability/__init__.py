"""A statistical model of availability: how often components fail, and how many commands are affected.

Simulating months with the real code would take weeks. This model simulates only the schedule of failures,
using the recovery times that `make rehearse` measured on a real cluster.
"""
