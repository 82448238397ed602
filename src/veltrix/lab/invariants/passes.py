"""Checks multi-visit passes: nobody uses more visits than they bought, and each visit pays for one order.

A pass is a registration whose `pass_state` lists the used visits. A registration that is paid with a pass has
a `visit`. The check replays the facts of a test run.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator

from veltrix.domain.events.event import EventSpec, EventStatus
from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.domain.passes import consumes_visit, pass_ids, pass_state, total_visits


def check_passes(facts: Iterable[NumberedFact]) -> Iterator[str]:
    """Compare the passes with the registrations booked with them, at the end of a run.

    Visits to occurrences that the organizer cancelled are ignored, because they are credited back later.
    """
    latest: dict[str, Registration] = {}
    specs: dict[str, EventSpec] = {}
    cancelled = set[str]()
    for fact in (numbered.fact for numbered in facts):
        if fact.event_after is not None:
            specs[fact.event] = fact.event_after.spec
            if fact.event_after.status is EventStatus.CANCELLED:
                cancelled.add(fact.event)
        current = fact.registration
        if current is None:
            continue
        latest[current.id] = current
        if current.pass_state:
            used = len(current.pass_state.uses)
            bought = total_visits(specs[current.event], current)
            if used > bought:
                yield f"{current.id}: {used} visits are used, and {bought} were bought"
    yield from _unmatched_visits(latest, cancelled)


def _unmatched_visits(latest: dict[str, Registration], cancelled: set[str]) -> Iterator[str]:
    """Match each used visit with one pass and one registration. `cancelled` has the cancelled events' ids."""
    orders_by_visit: dict[str, list[Registration]] = defaultdict(list)
    for registration in latest.values():
        if (
            registration.visit
            and consumes_visit(registration)
            and registration.status is not RegistrationStatus.REFUSED
        ):
            orders_by_visit[registration.visit.id].append(registration)
    passes_by_visit: dict[str, list[Registration]] = defaultdict(list)
    for visit_pass in latest.values():
        for use in pass_state(visit_pass).uses:
            passes_by_visit[use.id].append(visit_pass)
            if not orders_by_visit[use.id] and use.event not in cancelled:
                yield f"{visit_pass.id}: the visit {use.id} is gone, and nobody has a seat for it"
    for visit_id, registrations in orders_by_visit.items():
        seated = [
            registration
            for registration in registrations
            if registration.status in ACTIVE and registration.event not in cancelled
        ]
        for registration in seated:
            assert registration.visit, "only registrations with a visit were collected"
            if not any(
                registration.visit.pass_id in pass_ids(visit_pass) for visit_pass in passes_by_visit[visit_id]
            ):
                yield f"{registration.id}: the seat has no visit of {registration.visit.pass_id}"
        if len(passes_by_visit[visit_id]) > 1:
            yield f"{visit_id}: {len(passes_by_visit[visit_id])} passes pay for one visit"
        if len(seated) > 1:
            yield f"{visit_id}: {len(seated)} seats for one visit"
