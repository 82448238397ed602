"""Check of cards: nobody uses more visits than they bought, and a visit is gone only with a seat."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator

from veltrix.domain.events.event import EventSpec, EventStatus
from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.domain.passes import has_visit, pass_ids, state_of, visits_of


def check_cards(facts: Iterable[NumberedFact]) -> Iterator[str]:
    """Compare the cards with the dates that were booked with them, once nothing is on its way. Visits to
    dates that the organizer cancelled do not count: they come back later."""
    last: dict[str, Registration] = {}
    specs: dict[str, EventSpec] = {}
    cancelled = set[str]()
    for fact in (each.fact for each in facts):
        if fact.event_after is not None:
            specs[fact.event] = fact.event_after.spec
            if fact.event_after.status is EventStatus.CANCELLED:
                cancelled.add(fact.event)
        after = fact.registration
        if after is None:
            continue
        last[after.id] = after
        if after.card and len(after.card.uses) > (bought := visits_of(specs[after.event], after)):
            yield f"{after.id}: {len(after.card.uses)} visits are used, and {bought} were bought"
    visits: dict[str, list[Registration]] = defaultdict(list)
    for each in last.values():
        if each.visit and has_visit(each) and each.status is not RegistrationStatus.REFUSED:
            visits[each.visit.id].append(each)
    passes: dict[str, list[Registration]] = defaultdict(list)
    for card in last.values():
        for use in state_of(card).uses:
            passes[use.id].append(card)
            if not visits[use.id] and use.event not in cancelled:
                yield f"{card.id}: the visit {use.id} is gone, and nobody has a seat for it"
    for visit, places in visits.items():
        seated = [each for each in places if each.status in ACTIVE and each.event not in cancelled]
        for each in seated:
            assert each.visit, "only those were chosen"
            if not any(each.visit.card in pass_ids(card) for card in passes[visit]):
                yield f"{each.id}: the seat has no visit of {each.visit.card}"
        if len(passes[visit]) > 1:
            yield f"{visit}: {len(passes[visit])} passes pay for one visit"
        if len(seated) > 1:
            yield f"{visit}: {len(seated)} seats for one visit"
