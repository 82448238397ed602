"""Tests that a version of the business rules ignores commands and fields introduced in a later version.

The rules are versioned so that old command logs replay unchanged. `NEW_COMMANDS` and `NEW_FIELDS` record the
version of each addition; the tests patch them to declare existing commands and fields as new in version 12.
"""

import pytest

from tests.support.domain.partition import event_spec, partition_with_rules
from veltrix.domain import commands
from veltrix.domain.events.event import TicketType
from veltrix.domain.rules.table import rules_of
from veltrix.domain.rules_versions import NEW_COMMANDS, NEW_FIELDS, required_rules
from veltrix.domain.values import replace


def test_a_new_command_is_unknown_before_its_version(monkeypatch):
    """`steps` maps each command type that a version knows to its handler."""
    monkeypatch.setitem(NEW_COMMANDS, commands.MoveDay, 12)
    assert rules_of(12).steps.keys() - rules_of(11).steps.keys() == {
        kind for kind, version in NEW_COMMANDS.items() if version == 12
    }


@pytest.mark.parametrize(("version", "seats_left"), [(10, 0), (11, 0), (12, 1)])
def test_a_new_field_of_a_command_is_ignored_before_its_version(monkeypatch, version, seats_left):
    """`ticket_number=1` cancels one of two tickets. If the field is ignored, the whole registration is
    cancelled.
    """
    monkeypatch.setitem(NEW_FIELDS, commands.Cancel, {"ticket_number": 12})
    partition = partition_with_rules(version)
    event = partition.create(event_spec())
    registration = partition.registered(event, "std", "std")
    partition.submit(commands.Cancel(registration, ticket_number=1), event)
    assert max(pool.taken for pool in partition.state_of(event).pools.values()) == seats_left


@pytest.mark.parametrize("version", [10, 11, 12])
def test_a_new_field_within_an_event_is_ignored_before_its_version(monkeypatch, version):
    """Only an event that sets the field (here the tax rate) needs version 12."""
    monkeypatch.setitem(NEW_FIELDS, TicketType, {"tax_bp": 12})
    plain = event_spec()
    partition = partition_with_rules(version)
    taxed = replace(
        plain, ticket_types=tuple(replace(ticket_type, tax_bp=700) for ticket_type in plain.ticket_types)
    )
    assert partition.event(partition.create(taxed)).spec == (taxed if version == 12 else plain)
    assert [required_rules(commands.CreateEvent(spec, "")) for spec in (plain, taxed)] == [1, 12]
