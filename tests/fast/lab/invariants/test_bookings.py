"""The check of dates that were booked together finds a half course."""

from dataclasses import replace

from tests.support.domain.partition import event_spec, under_rules
from tests.support.rules_versions import BOOKINGS
from veltrix.domain import commands as ask
from veltrix.domain.commands import Actor
from veltrix.domain.facts import NumberedFact
from veltrix.lab.invariants.bookings import check_bookings


def test_half_a_course_is_found():
    """One date is confirmed, and the other one released."""
    partition = under_rules(BOOKINGS)
    events = [partition.create(replace(event_spec(), slug=slug)) for slug in ("first", "second")]
    judged = [partition.register(event, booking="bok_1") for event in events]
    first, second = [each.facts[0].registration for each in judged]

    def complaints():
        facts = [fact for each in judged for fact in each.facts]
        return list(check_bookings(NumberedFact(0, 1, 0, "", 0, "", fact) for fact in facts))

    assert complaints() == []
    judged.append(partition.ask(ask.ConfirmHold(first.id), first.event, actor=Actor.SYSTEM))
    judged.append(partition.ask(ask.ReleaseHold(second.id), second.event, actor=Actor.SYSTEM))
    assert complaints() == ["bok_1: 1 of 2 dates are missing, and the others are confirmed"]
