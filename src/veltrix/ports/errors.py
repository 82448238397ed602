"""The errors that ports raise."""

from __future__ import annotations


class PortError(Exception):
    """Base class for refusals and failures of an external system."""


class Unavailable(PortError):
    """The operation certainly had no effect, and may be retried."""


class OutcomeUnknown(PortError):
    """The operation may have taken effect. Read the state back, with fencing, before continuing."""


class Fenced(PortError):
    """A newer term owns the partition, or the offset has moved: this owner must stop."""


class Rejected(PortError):
    """The operation can never succeed as requested, because of a constraint, a size or a format."""


class Mismatch(PortError):
    """Two parts do not belong together, such as a log and a ledger. The message says the remedy."""


class TermsBehind(Mismatch):
    """The ledger has a greater term than the coordinator ever granted, because the coordinator was restored
    from an older state.

    New grants would be fenced. Callers retry, because the remedy (a greater epoch) needs no restart.
    """


class LogBehind(Mismatch):
    """The log ends before the ledger's last decision: the log was restored from an older state, or an
    isolated former leader responded.

    Callers retry, because the second cause is temporary.
    """
