"""The rule for an event whose data was restored from a backup.

Invoice and ticket numbers issued after the backup are lost, but people still have them. Later invoices
therefore get a range named after the time of the restore. Ticket numbers are skipped, because ticket codes
and payment references are computed from them. Holder versions are skipped too
(`domain/orders/holder_versions.py`).
"""

from __future__ import annotations

from typing import Final

from veltrix.domain import limits
from veltrix.domain.commands import MarkRestored
from veltrix.domain.facts import Fact, FactKind
from veltrix.domain.outcomes import StepResult
from veltrix.domain.rules.context import Context, accepted

_ALPHABET: Final = "0123456789BCDFGHJKLMNPQRSTVWXZ"  # without vowels, so that it spells no words
_RANGE_CHARS: Final = 6  # enough for a different name in each second of 23 years


def mark_restored(context: Context, body: MarkRestored) -> StepResult:
    """Record the restore once, and advance the next ticket number by `body.skip_tickets`."""
    event = context.event_state
    if body.restored_ms == event.counters.restored_ms:
        return accepted()
    skipped = min(max(0, body.skip_tickets), limits.RESTORE_SKIPPED_TICKETS_MAX)
    fact = Fact(FactKind.EVENT_RESTORED, event.event.id, event.event.organizer)
    fact.ticket_number, fact.restored_ms = event.next_ticket_number + skipped, body.restored_ms
    return accepted(fact)


def invoice_range(restored_ms: int) -> str:
    """Return the text between prefix and number on invoices issued after this restore, such as `GJ4K7P-`."""
    return f"{restore_code(restored_ms)}-"


def restore_code(restored_ms: int) -> str:
    """Encode the time of a restore as a short code, such as `GJ4K7P`."""
    seconds = restored_ms // 1000
    name = ""
    for _ in range(_RANGE_CHARS):
        seconds, digit = divmod(seconds, len(_ALPHABET))
        name = _ALPHABET[digit] + name
    return name


def ticket_numbers_to_skip(since_ms: int, restored_ms: int, skipped_before: int) -> int:
    """Return an upper bound on the tickets sold since the event's creation or its last restore.

    The number grows with time, so a second restore of the same backup also skips the sales after the first.
    """
    max_sold = max(0, restored_ms - since_ms) * limits.RESTORE_SKIPPED_TICKETS_PER_S // 1000
    remaining_allowance = max(
        0, limits.RESTORE_SKIPPED_TICKETS_MAX - limits.RESTORE_SKIPPED_TICKETS_MIN - skipped_before
    )
    return limits.RESTORE_SKIPPED_TICKETS_MIN + min(max_sold, remaining_allowance)
