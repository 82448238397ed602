"""The errors raised by ports, the interfaces to external systems such as databases.

Commands are appended to a partitioned log, and their results (decisions) are stored in a database, the
ledger. A coordinator, such as etcd, grants each partition to one process at a time. Each grant has a higher
number, its term, and the ledger refuses ("fences") writes with an older term.
"""

from __future__ import annotations


class PortError(Exception):
    """Base class for refusals and failures of an external system."""


class Unavailable(PortError):
    """The operation certainly had no effect, and may be retried."""


class OutcomeUnknown(PortError):
    """The operation may have taken effect. Fence off a late write, and read the state before continuing."""


class Fenced(PortError):
    """The writer must stop: the partition has a newer owner, or is not at the expected log offset."""


class Rejected(PortError):
    """The operation can never succeed as requested, because of a constraint, a size or a format."""


class Mismatch(PortError):
    """Two parts do not belong together, such as a log and a ledger. The message says the remedy."""


class TermsBehind(Mismatch):
    """The coordinator was restored from an older state, and grants lower terms than the ledger has seen.

    Every new owner would be fenced. Callers retry, because an operator can raise the epoch (the leading part
    of every term) without a restart.
    """


class LogBehind(Mismatch):
    """The log ends before the ledger's last decision: the log was restored from an older state, or an
    isolated former leader responded.

    Callers retry, because the second cause is temporary.
    """
