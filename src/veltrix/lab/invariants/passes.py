"""Invariants of multi-visit passes (`card` in stored fields): nobody uses more visits than they bought,
and each used visit pays for exactly one registration.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator

from veltrix.domain.events.event import EventSpec, EventStatus
from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.domain.passes import has_visit, pass_ids, state_of, visits_of


def check_passes(facts: Iterable[NumberedFact]) -> Iterator[str]:
    """Compare the passes with the registrations booked with them, at the end of a run.

    Visits to dates that the organizer cancelled are ignored, because they are credited back later.
    """
    latest: dict[str, Registration] = {}
    specs: dict[str, EventSpec] = {}
    cancelled = set[str]()
    for fact in (numbered.fact for numbered in facts):
        if fact.event_after is not None:
            specs[fact.event] = fact.event_after.spec
            if fact.event_after.status is EventStatus.CANCELLED:
                cancelled.add(fact.event)
        after = fact.registration
        if after is None:
            continue
        latest[after.id] = after
        if after.card and len(after.card.uses) > (bought := visits_of(specs[after.event], after)):
            yield f"{after.id}: {len(after.card.uses)} visits are used, and {bought} were bought"
    visits: dict[str, list[Registration]] = defaultdict(list)
    for registration in latest.values():
        if (
            registration.visit
            and has_visit(registration)
            and registration.status is not RegistrationStatus.REFUSED
        ):
            visits[registration.visit.id].append(registration)
    passes: dict[str, list[Registration]] = defaultdict(list)
    for visit_pass in latest.values():
        for use in state_of(visit_pass).uses:
            passes[use.id].append(visit_pass)
            if not visits[use.id] and use.event not in cancelled:
                yield f"{visit_pass.id}: the visit {use.id} is gone, and nobody has a seat for it"
    for visit, registrations in visits.items():
        seated = [
            registration
            for registration in registrations
            if registration.status in ACTIVE and registration.event not in cancelled
        ]
        for registration in seated:
            assert registration.visit, "only registrations with a visit were collected"
            if not any(registration.visit.card in pass_ids(visit_pass) for visit_pass in passes[visit]):
                yield f"{registration.id}: the seat has no visit of {registration.visit.card}"
        if len(passes[visit]) > 1:
            yield f"{visit}: {len(passes[visit])} passes pay for one visit"
        if len(seated) > 1:
            yield f"{visit}: {len(seated)} seats for one visit"
