"""Simulations of one disaster during ticket sales: an outage of hours, or a restore from backup."""
