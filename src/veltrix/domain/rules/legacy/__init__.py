"""Rules versions 1 to 10, frozen. They replay old logs, and decide partitions that have adopted no newer one.

The package has its own copy of every function and limit that affects a decision, so the current rules can
change freely. Nothing here may change a decision: `tests/released/rules` has the recorded ones.
"""
