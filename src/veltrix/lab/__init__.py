"""Tools that test and demonstrate the product: simulator, invariants, load generator, calibration, local
cluster and rehearsals of faults.

They are installed because commands offer them. No service imports them.
"""
