"""Early failover: replaces a silent PostgreSQL primary before Patroni's lease ends.

A watcher runs beside each Patroni. The standbys' watchers release the leader key, and the fence lets the
winner of the election promote only once the old primary can have no more commits acknowledged.

Read `state` and `decisions` first. `tests/support/failover/election.pml` is the model.
"""
