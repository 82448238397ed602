"""Tests of `check_bookings`, which verifies that dates booked together are confirmed all or none.

The check reads facts. An in-memory partition produces them, and returns a judgement with the facts of each
command.
"""

from tests.support.domain.partition import Partition, event_spec
from veltrix.domain import commands
from veltrix.domain.commands import Actor
from veltrix.domain.facts import NumberedFact
from veltrix.domain.values import replace
from veltrix.lab.invariants.bookings import check_bookings


def test_partly_confirmed_booking_is_reported():
    """Both dates start as holds (reservations). Then one is confirmed and the other is released."""
    partition = Partition()
    events = [partition.create(replace(event_spec(), slug=slug)) for slug in ("first", "second")]
    judgements = [partition.register(event, booking="bok_1") for event in events]
    first, second = [judgement.facts[0].registration for judgement in judgements]

    def violations():
        facts = [fact for judgement in judgements for fact in judgement.facts]
        return list(
            check_bookings(
                NumberedFact(partition=0, seq=1, offset=0, command="", log_time_ms=0, trace="", fact=fact)
                for fact in facts
            )
        )

    assert violations() == []
    judgements.append(partition.submit(commands.ConfirmHold(first.id), first.event, actor=Actor.SYSTEM))
    judgements.append(partition.submit(commands.ReleaseHold(second.id), second.event, actor=Actor.SYSTEM))
    assert violations() == ["bok_1: 1 of 2 dates are missing, and the others are confirmed"]
