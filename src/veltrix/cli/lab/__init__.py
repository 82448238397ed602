"""Commands that test a platform: load, simulation and fault rehearsals."""
