"""Validates ticket types that admit several people (group tickets) or nobody (donations)."""

from __future__ import annotations

from collections.abc import Iterator

from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.faults import Fault


def check_admits(spec: EventSpec) -> Iterator[Fault]:
    """Yield the faults in `admits`, the number of people that one ticket of each type admits.

    Price steps are ticket types that go on sale one `after` another, such as early bird and regular. They
    must admit equally many people. Add-ons and passes admit exactly one person. A donation admits nobody,
    and cannot have pools, days, slots, questions or add-ons.
    """
    max_people = min(spec.tickets_per_registration, spec.tickets_per_person or spec.tickets_per_registration)
    types_needing_attendee = spec.timed_ticket_types.union(
        *(question.asked_with for question in spec.form.questions),
        *(ticket_type.addon_to or () for ticket_type in spec.ticket_types),
    )
    for ticket_type in spec.ticket_types:
        name = f"categories.{ticket_type.key}.admits"
        previous_step = spec.ticket_type(ticket_type.after or "")
        if previous_step and ticket_type.addon_to is None and previous_step.admits != ticket_type.admits:
            yield Fault(name, "admits_of_step")
        if ticket_type.admits == 1:
            continue
        if ticket_type.addon_to is not None or ticket_type.pass_terms:
            yield Fault(name, "admits_of_addon")
        elif not 0 <= ticket_type.admits <= max_people:
            yield Fault(name, "admits_many", {"most": max_people})
        elif not ticket_type.admits and (
            ticket_type.pools
            or ticket_type.valid_days is not None
            or ticket_type.key in types_needing_attendee
        ):
            yield Fault(name, "admits_nobody")
