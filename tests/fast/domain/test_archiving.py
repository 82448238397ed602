"""Tests of the rules for deleting and archiving events.

Commands go to an in-memory `Partition`, which returns a decision and its facts. `fan_out` returns the kind of
notification that a fact triggers for an event's registrants, or None.
"""

import pytest

from tests.support.domain.partition import Partition, event_spec, fact_kinds
from veltrix.domain import commands
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import FactKind
from veltrix.domain.notices import fan_out
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace


@pytest.fixture
def partition():
    return Partition()


def test_the_slug_of_a_deleted_draft_is_free(partition):
    draft = partition.create(event_spec(), opened=False)
    deleted = partition.submit(commands.DeleteEvent(), draft)
    assert fact_kinds(deleted) == [FactKind.EVENT_DELETED]
    assert fan_out(deleted.facts[0]) is None
    again = partition.create(event_spec(), opened=False)
    assert partition.event(again).spec.slug == event_spec().slug
    assert partition.event(draft).status is EventStatus.DELETED
    for body in (commands.DeleteEvent(), commands.OpenEvent()):
        assert partition.submit(body, draft).decision.refusal is Refusal.UNKNOWN_EVENT


def test_cancelled_event_can_be_deleted_only_without_registrations(partition):
    """Registrants still need the page that explains the cancellation."""
    for registration_count, refusal in ((0, None), (1, Refusal.NOT_DELETABLE)):
        event = partition.create(event_spec())
        if registration_count:
            partition.registered(event, "std")
        assert partition.submit(commands.DeleteEvent(), event).decision.refusal is Refusal.NOT_DELETABLE
        partition.submit(commands.CancelEvent(), event)
        assert partition.submit(commands.DeleteEvent(), event).decision.refusal is refusal


def test_cancelled_event_can_be_archived_but_not_otherwise_changed(partition):
    """Archiving is reversible, notifies nobody and preserves the time of cancellation."""
    event = partition.create(event_spec())
    partition.submit(commands.CancelEvent(), event)
    cancelled = partition.event(event)
    partition.advance_time(60)
    for archived in (True, False):
        current = partition.event(event)
        changed = partition.submit(
            commands.ChangeEvent(replace(current.spec, archived=archived), current.version), event
        )
        assert (fact_kinds(changed), changed.facts[0].reason) == ([FactKind.EVENT_CHANGED], "archived")
        assert fan_out(changed.facts[0]) is None
        assert partition.event(event).spec.archived is archived
        assert partition.event(event).changed_ms == cancelled.changed_ms
    current = partition.event(event)
    edited_spec = replace(current.spec, archived=True, one_per_email=True)
    refused = partition.submit(commands.ChangeEvent(edited_spec, current.version), event)
    assert refused.decision.refusal is Refusal.EVENT_CANCELLED
