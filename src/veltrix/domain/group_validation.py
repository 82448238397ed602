"""Validates the ticket categories that admit several people or nobody."""

from __future__ import annotations

from collections.abc import Iterator

from veltrix.domain.event import EventSpec
from veltrix.domain.events.faults import Fault


def check_admits(spec: EventSpec) -> Iterator[Fault]:
    most = min(spec.seats_per_registration, spec.seats_per_person or spec.seats_per_registration)
    for_attendees = spec.timed_categories.union(
        *(question.asked_with for question in spec.form.questions),
        *(category.addon_to or () for category in spec.categories),
    )
    for category in spec.categories:
        name, earlier = f"categories.{category.key}.admits", spec.category(category.after or "")
        if earlier and category.addon_to is None and earlier.admits != category.admits:
            yield Fault(name, "admits_of_step")
        if category.admits == 1:
            continue
        if category.addon_to is not None or category.card:
            yield Fault(name, "admits_of_addon")
        elif not 0 <= category.admits <= most:
            yield Fault(name, "admits_many", {"most": most})
        elif not category.admits and (
            category.pools or category.valid_days is not None or category.key in for_attendees
        ):
            yield Fault(name, "admits_nobody")
