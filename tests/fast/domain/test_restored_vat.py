"""Tests the command that restores an event's VAT history."""

from tests.support.domain.partition import Partition, event_spec, make_ticket_type
from veltrix.domain.commands import CancelEvent, RestoreVat
from veltrix.domain.events.event import VatHistory
from veltrix.domain.outcomes import Refusal

HISTORY = VatHistory(kept=(make_ticket_type("std", tax_bp=1900),))


def test_a_cancelled_event_gets_its_history_once_and_keeps_the_time_of_its_cancellation():
    partition = Partition()
    event = partition.create(event_spec())
    cancelled = partition.submit(CancelEvent(), event).facts[0].event_after
    partition.now_ms += 1_000
    command = RestoreVat(HISTORY, cancelled.version)

    restored = partition.submit(command, event).facts[0].event_after
    assert (restored.vat, restored.changed_ms) == (HISTORY, cancelled.changed_ms)
    assert partition.submit(command, event).decision.refusal is Refusal.VERSION_CONFLICT
