"""The steps of rules versions 1 to 10. Each version wraps or replaces steps of the one before."""
