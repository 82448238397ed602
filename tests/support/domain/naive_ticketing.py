"""The slow and simple model of rules version 4: what `naive.py` says, and what add-ons, codes, guests and
payments change about it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from msgspec import UNSET

from tests.support.domain.naive import (
    ACTIVE,
    SEATED,
    SKIPPED_SHOWN,
    Claim,
    Happening,
    Naive,
    Own,
    Place,
    Said,
    category_trouble,
    changed,
    code_trouble,
    form_trouble,
    out_of_window,
    over,
    person_trouble,
    promotes,
    touch,
)
from veltrix.domain import commands as ask
from veltrix.domain.commands import Actor, Envelope
from veltrix.domain.event import AccessCode, EventStatus
from veltrix.domain.facts import FactKind
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import RegistrationStatus as Status


@dataclass
class Waiter:
    """Who waits: a party, or a ticket for one of its add-ons."""

    claim: Claim
    place: Place | None
    arrival: int
    needs: Counter[str]


def waiters(event: Happening) -> list[Waiter]:
    """Everybody who waits, first come first."""
    found = []
    for claim in event.claims:
        if claim.status is Status.WAITLISTED:
            found.append(Waiter(claim, None, claim.arrival, event.needs(claim)))
        elif claim.status in SEATED:
            found += [
                Waiter(claim, place, place.asked, event.draws([place.category]))
                for place in claim.going()
                if place.addon == "waiting"
            ]
    return sorted(found, key=lambda each: (each.arrival, each.claim.id, each.place and each.place.number))


def ahead(event: Happening, waiter: Waiter) -> list[Waiter]:
    """Who came before and waits for a pool that both need, because it is short."""
    return [
        other
        for other in waiters(event)
        if other.arrival < waiter.arrival and short(event, other, waiter.needs)
    ]


def short(event: Happening, other: Waiter, needs: Counter[str]) -> bool:
    """Whether a pool that both need has too few seats for the other one."""
    return any(event.free(pool) < other.needs[pool] for pool in needs if other.needs[pool])


def behind(event: Happening, needs: Counter[str], but: Claim | None = None) -> bool:
    """Whether a newcomer must let somebody go first, other than themselves."""
    for other in waiters(event):
        if other.claim is but or not any(other.needs[pool] for pool in needs):
            continue
        if event.strict() and short(event, other, needs):
            return True
        if event.has_room(other.needs) and not (event.strict() and ahead(event, other)):
            return True
    return False


def total(claim: Claim) -> int:
    """What its places cost."""
    return sum(place.price for place in claim.placed()) if claim.status in SEATED else 0


def first_owed(claim: Claim) -> int:
    """The same without add-ons that are held until they are paid."""
    return sum(place.price for place in claim.placed() if place.addon != "held")


def addons_of(claim: Claim, ticket: Place) -> list[str]:
    """The add-ons that a ticket has or waits for."""
    return [place.category for place in claim.going() if place.ticket == ticket.number]


def clashes(event: Happening, ticket: str, others: list[str], key: str) -> bool:
    """Whether a ticket with these other add-ons cannot have this one."""
    kinds = {kind.key: kind for kind in event.spec.categories}
    kind = kinds.get(key)
    if kind is None or kind.addon_to is None or (kind.addon_to and ticket not in kind.addon_to):
        return True
    groups = {kinds[other].group for other in others} - {None}
    return key in others or kind.group in groups or len(others) >= 10


def codes_of(event: Happening) -> dict[str, AccessCode]:
    """All codes by name, also those of batches."""
    codes = {code.hash: code for code in event.spec.access_codes}
    for batch in event.spec.code_batches:
        for number in range(batch.count):
            codes[f"{batch.batch}/{number}"] = replace(batch.effect, uses=1)
    return codes


def covers(code: AccessCode, key: str) -> bool:
    """Whether the code is for this category."""
    return not code.categories or key in code.categories


def unlocks(code: AccessCode, key: str) -> bool:
    """Whether people with the code may have this category, if it needs one."""
    return key in code.categories or (not code.categories and code.locks)


def locked(event: Happening) -> set[str]:
    """The categories that need a code."""
    everything = {kind.key for kind in event.spec.categories}
    return {key for code in codes_of(event).values() if code.locks for key in (code.categories or everything)}


def used(event: Happening, name: str) -> int:
    """How many tickets have used a code, and registrations of the time when those did."""
    there = [claim for claim in event.claims if claim.status in ACTIVE]
    return sum((claim.code == name) + sum(each.code == name for each in claim.tickets()) for claim in there)


class NaiveTicketing(Naive):
    """The model of a partition under version 4."""

    sells_after_the_end = True
    """Before rules 13, buyers could still change their ticket type after the event."""

    def _handlers(self) -> dict[type[ask.Command], Any]:
        return super()._handlers() | {ask.ChooseAddOn: self._choose, ask.RecordPayment: self._pay}

    # -- the line --------------------------------------------------------------------------------

    def _next(self, event: Happening, offering: bool) -> Waiter | None:
        if not promotes(event) or self.now >= event.ends_ms():
            return None
        for waiter in waiters(event):
            if event.has_room(waiter.needs) and (offering or not event.strict() or not ahead(event, waiter)):
                return waiter
        return None

    def _lucky(self, event: Happening, offering: bool) -> Claim | None:
        waiter = self._next(event, offering)
        return waiter and waiter.claim

    def _promote(self, event: Happening | None, most: int, *, offering: bool) -> list[Said]:
        facts: list[Said] = []
        while event is not None and len(facts) < most:
            waiter = self._next(event, offering)
            if waiter is None:
                break
            skipped: dict[tuple[tuple[str, int], ...], tuple[str, str, int, int]] = {}
            for other in ahead(event, waiter):
                pool = min(pool for pool, count in other.needs.items() if event.free(pool) < count)
                alike = tuple(sorted(other.needs.items()))
                skipped.setdefault(alike, (other.claim.id, pool, other.needs[pool], event.free(pool)))
            claim, kind = waiter.claim, FactKind.REGISTRATION_PROMOTED
            if waiter.place is None:
                self._seat(event, claim)
            else:
                kind = FactKind.ADDON_PROMOTED
                self._give(event, claim, waiter.place, waiter.place.price)
                self._follow(claim)
                claim.version += 1
            facts.append(Said(kind, claim.id, tuple(skipped.values())[:SKIPPED_SHOWN]))
        return facts

    # -- holds and money -------------------------------------------------------------------------

    def _hold_end(self, event: Happening, claim: Claim, more: int = 0) -> int | None:
        """When places that cost so much more are released; None if they are not held."""
        terms, holds = event.spec.payment, event.spec.holds
        if terms is None:
            return None if holds is None else min(self.now + holds.ttl_s * 1000, event.ends_ms())
        if claim.method != "transfer" or terms.transfer is None or total(claim) + more <= claim.paid:
            return None
        return min(self.now + terms.transfer.days * 86_400_000, event.ends_ms())

    def _seat(self, event: Happening, claim: Claim) -> None:
        claim.version += 1
        claim.status = Status.CONFIRMED
        claim.deadline = self._hold_end(event, claim)
        if claim.deadline is not None:
            claim.status = Status.HELD
            claim.holds += 1

    def _give(self, event: Happening, claim: Claim, place: Place, more: int) -> None:
        """Give an add-on its place: at once, or once so much more is paid."""
        until = self._hold_end(event, claim, more) if event.spec.payment is not None and more > 0 else None
        place.addon, place.until = ("given" if until is None else "held"), until

    def _follow(self, claim: Claim) -> None:
        """A confirmed registration has the deadline of the add-on that is released first."""
        if claim.status is not Status.CONFIRMED:
            return
        ends = [place.until for place in claim.going() if place.until is not None]
        deadline = min(ends, default=None)
        claim.holds += deadline is not None and deadline != claim.deadline
        claim.deadline = deadline

    def _reprice(self, claim: Claim, kind: FactKind) -> list[Said]:
        """Seats or prices changed, and the money may be enough now."""
        said = changed(claim, kind)
        self._use_money(claim)
        self._follow(claim)
        if claim.status is Status.HELD and claim.method is not None and claim.paid >= first_owed(claim):
            claim.status = Status.CONFIRMED
            self._use_money(claim)
            self._follow(claim)
            said += changed(claim, FactKind.REGISTRATION_CONFIRMED)
        return said

    def _use_money(self, claim: Claim, event: Happening | None = None) -> None:
        """What is paid is theirs: held add-ons, and in `event` also released ones that are still free."""
        if claim.method is None or claim.status is not Status.CONFIRMED:
            return
        left = claim.paid - first_owed(claim)
        for place in claim.places:
            if place.ticket is None or place.price > left:
                continue
            if not place.active or place.until is None:
                if event is None or place.addon != "expired":
                    continue
                needs = event.draws([place.category])
                ticket = next(each for each in claim.places if each.number == place.ticket)
                if not ticket.active or clashes(
                    event, ticket.category, addons_of(claim, ticket), place.category
                ):
                    continue
                if not event.has_room(needs) or behind(event, needs):
                    continue
            place.active, place.addon, place.until = True, "given", None
            left -= place.price

    # -- registering -----------------------------------------------------------------------------

    def _code_trouble(self, event: Happening, body: ask.Register, public: bool) -> set[Refusal]:
        codes = codes_of(event)
        if not event.spec.codes_by_category or not codes:
            return code_trouble(event, body) if public else set()
        tickets = [{key} for key in body.categories]
        for addon in body.addons or ():
            if addon.seat in range(len(tickets)):
                tickets[addon.seat].add(addon.category)
        closed = locked(event) if public else set()
        needing = [wanted & closed for wanted in tickets if wanted & closed]
        if public and any(code.locks and not code.categories for code in codes.values()):
            needing = tickets
        if body.access_code is None:
            return {Refusal.ACCESS_CODE_REQUIRED} if needing else set()
        code = codes.get(body.access_code)
        if code is None:
            return {Refusal.ACCESS_CODE_INVALID}
        reasons: set[Refusal] = set()
        if code.valid is not None and not code.valid.contains(self.now):
            reasons.add(Refusal.ACCESS_CODE_INVALID)
        if not all(unlocks(code, key) for wanted in needing for key in wanted):
            reasons.add(Refusal.ACCESS_CODE_INVALID)
        counts = any(covers(code, key) for wanted in tickets for key in wanted)
        left = 10**9 if code.uses is None else code.uses - used(event, body.access_code)
        if counts and left < max(1, len(needing)):
            reasons.add(Refusal.ACCESS_CODE_USED_UP)
        return reasons

    def _choice_trouble(self, event: Happening, body: ask.Register) -> set[Refusal]:
        kinds = {kind.key: kind for kind in event.spec.categories}
        chosen: dict[int, list[str]] = {}
        bad = any(key in kinds and kinds[key].addon_to is not None for key in body.categories)
        for addon in body.addons or ():
            theirs = chosen.setdefault(addon.seat, [])
            bad = (
                bad
                or addon.seat not in range(len(body.categories))
                or clashes(event, body.categories[addon.seat], theirs, addon.category)
            )
            theirs.append(addon.category)
        reasons = {Refusal.ADDON_NOT_ALLOWED} if bad else set()
        terms = event.spec.payment
        if body.payment is not UNSET and (terms is None or not getattr(terms, body.payment.value)):
            reasons.add(Refusal.PAYMENT_REFUSED)
        return reasons

    def _register(
        self, event: Happening, envelope: Envelope, body: ask.Register, offset: int, made: str
    ) -> Own:
        public, spec = envelope.actor is Actor.REGISTRANT, event.spec
        reasons = self._closed(event, public) | self._code_trouble(event, body, public)
        reasons |= form_trouble(spec, body.form_version) | self._choice_trouble(event, body)
        for key in (*body.categories, *(addon.category for addon in body.addons or ())):
            reasons |= category_trouble(spec, key, public, self.now)
        if not 1 <= len(body.categories) <= spec.seats_per_registration:
            reasons.add(Refusal.PARTY_TOO_LARGE)
        reasons |= person_trouble(event, body.person, len(body.categories))
        if reasons:
            return reasons
        needs = event.draws(list(body.categories))
        prices = {kind.key: kind.price_minor for kind in spec.categories}
        number = self._next_number(event)
        places = [Place(number + at, key, prices[key]) for at, key in enumerate(body.categories)]
        for place, guest in zip(places, body.guests or (), strict=False):
            if guest is not None:
                place.person, place.key_id = guest.person, guest.box.key_id
        claim = Claim(made, offset, Status.WAITLISTED, body.person, places, body.access_code, body.box.key_id)
        claim.method = self._method(event, body)
        if event.has_room(needs) and not behind(event, needs):
            claim.status = Status.CONFIRMED
        elif spec.waitlist is None or any(event.capacity(pool) < count for pool, count in needs.items()):
            return {Refusal.FULL}
        elif len(event.line()) >= spec.waitlist.size:
            return {Refusal.WAITLIST_FULL}
        event.claims.append(claim)
        for at, addon in enumerate(body.addons or (), number + len(places)):
            place = Place(
                at, addon.category, prices[addon.category], ticket=number + addon.seat, asked=offset
            )
            place.addon = self._standing(event, claim, addon.category, claim)
            place.active = place.addon != "full"
            claim.places.append(place)
        if spec.codes_by_category:
            self._use_code(event, claim)
        if claim.status is Status.WAITLISTED:
            claim.version = 1
            return [Said(FactKind.REGISTRATION_WAITLISTED, made)]
        self._seat(event, claim)
        held = claim.status is Status.HELD
        return [Said(FactKind.REGISTRATION_HELD if held else FactKind.REGISTRATION_CONFIRMED, made)]

    def _closed(self, event: Happening, public: bool) -> set[Refusal]:
        reasons = over(event) | (out_of_window(event.spec, self.now) if public else set())
        if event.status in (EventStatus.DRAFT, EventStatus.CLOSED):
            reasons.add(Refusal.NOT_OPEN)
        return reasons

    def _next_number(self, event: Happening) -> int:
        return 1 + max((place.number for claim in event.claims for place in claim.places), default=0)

    def _method(self, event: Happening, body: ask.Register) -> str | None:
        terms = event.spec.payment
        if terms is None or body.payment is not UNSET:
            return None if terms is None else str(body.payment)
        if terms.transfer is not None:
            return "transfer"
        return "at_door" if terms.at_door else None

    def _standing(self, event: Happening, claim: Claim, key: str, but: Claim | None) -> str:
        """Whether an add-on is given, waits or is full. `but` is not counted in the line."""
        needs, waitlist = event.draws([key]), event.spec.waitlist
        if claim.status in SEATED and event.has_room(needs) and not behind(event, needs, but):
            return "given"
        if waitlist is None or any(event.capacity(pool) < count for pool, count in needs.items()):
            return "full"
        alike = [
            each for each in waiters(event) if each.place and each.needs == needs and each.claim is not but
        ]
        return "waiting" if len(alike) < waitlist.size else "full"

    def _use_code(self, event: Happening, claim: Claim) -> None:
        """Count the code for each ticket that it is for, as often as it may be used."""
        name, claim.code = claim.code, None
        code = codes_of(event).get(name or "")
        if code is None or name is None:
            return
        closed = locked(event)
        parties = [
            [ticket, *(place for place in claim.going() if place.ticket == ticket.number)]
            for ticket in claim.tickets()
        ]
        parties = [party for party in parties if any(covers(code, place.category) for place in party)]
        first = [party for party in parties if any(place.category in closed for place in party)]
        parties = first + [party for party in parties if party not in first]
        left = len(parties) if code.uses is None else code.uses - used(event, name)
        for party in parties[:left]:
            party[0].code = name
            for place in party:
                if covers(code, place.category) and code.discount is not None:
                    place.price = code.discount.applied(place.price)

    # -- what becomes of a registration ----------------------------------------------------------

    def _touch(
        self, event: Happening, envelope: Envelope, claim_id: str
    ) -> tuple[Claim | None, set[Refusal]]:
        """Like `touch`, also by the link of a single ticket."""
        if envelope.seat is None:
            return touch(event, envelope, claim_id)
        claim, reasons = touch(event, replace(envelope, actor=Actor.ORGANIZER, holder=None), claim_id)
        if claim is not None:
            holders = [place.holder for place in claim.going() if place.number == envelope.seat]
            if holders != [envelope.holder]:
                reasons.add(Refusal.LINK_REPLACED)
        return claim, reasons

    def _place(self, claim: Claim, envelope: Envelope, number: int | None) -> Place | None:
        """The active seat with that number, if the sender's link is for it."""
        for place in claim.going():
            if place.number == number and envelope.seat in (None, number, place.ticket):
                return place
        return None

    def _code(self, event: Happening, ticket: Place) -> AccessCode | None:
        code = codes_of(event).get(ticket.code or "")
        return code if code is not None and (code.valid is None or code.valid.contains(self.now)) else None

    def _offer_trouble(
        self, event: Happening, envelope: Envelope, key: str, code: AccessCode | None
    ) -> set[Refusal]:
        public = envelope.actor is Actor.REGISTRANT
        reasons = category_trouble(event.spec, key, public, self.now)
        if not reasons and public and not self.sells_after_the_end and self.now >= event.ends_ms():
            return {Refusal.CATEGORY_NOT_ON_SALE}
        shut = event.spec.codes_by_category and any(
            key in each.categories and each.locks for each in codes_of(event).values()
        )
        if not reasons and public and shut and (code is None or not unlocks(code, key)):
            return {Refusal.CATEGORY_NOT_ON_SALE}
        return reasons

    def _price(self, event: Happening, key: str, code: AccessCode | None) -> int:
        price = next(kind.price_minor for kind in event.spec.categories if kind.key == key)
        if code is None or code.discount is None or not covers(code, key):
            return price
        return code.discount.applied(price)

    def _choose(
        self, event: Happening, envelope: Envelope, body: ask.ChooseAddOn, offset: int, _: str
    ) -> Own:
        claim, reasons = self._touch(event, envelope, body.registration)
        if envelope.actor is Actor.REGISTRANT:
            reasons |= self._closed(event, public=True)
        if claim is None or reasons:
            return reasons
        if claim.status not in ACTIVE:
            reasons.add(Refusal.NOT_ACTIVE)
        if envelope.seat is not None:
            reasons.add(Refusal.ORGANIZER_MUST_CHANGE)
        ticket = next((place for place in claim.tickets() if place.number == body.seat), None)
        if ticket is None:
            return reasons | {Refusal.UNKNOWN_SEAT}
        code = self._code(event, ticket)
        reasons |= self._offer_trouble(event, envelope, body.category, code)
        if clashes(event, ticket.category, addons_of(claim, ticket), body.category):
            reasons.add(Refusal.ADDON_NOT_ALLOWED)
        if reasons:
            return reasons
        standing = self._standing(event, claim, body.category, None)
        if standing == "full":
            return {Refusal.FULL}
        numbers = [
            place.number
            for place in claim.places
            if place.ticket == ticket.number and place.category == body.category
        ]
        number = min(numbers, default=self._next_number(event))
        price = self._price(event, body.category, code)
        place = Place(number, body.category, price, ticket=ticket.number, asked=offset, addon=standing)
        if standing == "given":
            self._give(event, claim, place, price)
        claim.places = [*(each for each in claim.places if each.number != number), place]
        self._follow(claim)
        return changed(claim, FactKind.ADDON_CHOSEN)

    def _cancel(self, event: Happening, envelope: Envelope, body: ask.Cancel, *_: Any) -> Own:
        claim, reasons = self._touch(event, envelope, body.registration)
        if claim is None or reasons:
            return reasons
        if claim.status is Status.CANCELLED and body.seat is None:
            return []
        going = claim.going() if body.seat is None and envelope.seat is None else []
        place = self._place(claim, envelope, body.seat)
        if place is not None:
            going = [place, *(each for each in claim.going() if each.ticket == place.number)]
        if claim.status not in ACTIVE:
            reasons.add(Refusal.NOT_ACTIVE)
        if not going:
            reasons.add(Refusal.UNKNOWN_SEAT)
        if envelope.actor is Actor.REGISTRANT:
            theirs = [each for each in going if each in claim.placed() and each.until is None]
            if claim.status is Status.CONFIRMED and theirs and not event.spec.returning:
                reasons.add(Refusal.ORGANIZER_MUST_CHANGE)
            if any(each.in_ms is not None for each in going):
                reasons.add(Refusal.SEAT_CHECKED_IN)
        if reasons:
            return reasons
        if all(ticket in going for ticket in claim.tickets()):
            claim.status, claim.deadline = Status.CANCELLED, None
            return changed(claim, FactKind.REGISTRATION_CANCELLED)
        for each in going:
            each.active = False
        return self._reprice(claim, FactKind.REGISTRATION_SEAT_CANCELLED)

    def _move(self, event: Happening, envelope: Envelope, body: ask.Move, offset: int, _: str) -> Own:
        claim, reasons = self._touch(event, envelope, body.registration)
        if claim is None or reasons:
            return reasons
        public, key = envelope.actor is Actor.REGISTRANT, body.category
        place = next((place for place in claim.going() if place.number == body.seat), None)
        if claim.status not in ACTIVE:
            reasons.add(Refusal.NOT_ACTIVE)
        if envelope.seat is not None:
            reasons.add(Refusal.ORGANIZER_MUST_CHANGE)
        if place is None:
            return reasons | {Refusal.UNKNOWN_SEAT}
        if public and place.in_ms is not None:
            reasons.add(Refusal.SEAT_CHECKED_IN)
        number = place.number if place.ticket is None else place.ticket
        ticket = next(each for each in claim.places if each.number == number)
        code = self._code(event, ticket)
        reasons |= self._offer_trouble(event, envelope, key, code)
        if reasons or place.category == key:
            return reasons or []
        if self._cannot_move(event, claim, ticket, place, key):
            return {Refusal.ADDON_NOT_ALLOWED}
        price = self._price(event, key, code)
        more = price - place.price
        if claim.status in SEATED and place in claim.placed():
            dearer = public and place.ticket is None and claim.status is Status.CONFIRMED and more > 0
            if dearer and event.spec.payment and self._hold_end(event, claim, more) is not None:
                return {Refusal.PAYMENT_REFUSED}
            needs = Counter(dict.fromkeys(event.draws([key]) - event.draws([place.category]), 1))
            if not event.has_room(needs) or behind(event, needs):
                return {Refusal.FULL}
            if place.ticket is not None and place.until is None:
                self._give(event, claim, place, more)
        elif place.ticket is not None:
            place.asked = offset
        place.category, place.price = key, price
        return self._reprice(claim, FactKind.REGISTRATION_MOVED)

    def _cannot_move(self, event: Happening, claim: Claim, ticket: Place, place: Place, key: str) -> bool:
        addons = addons_of(claim, ticket)
        if place is not ticket:
            return clashes(event, ticket.category, [each for each in addons if each != place.category], key)
        kinds = {kind.key: kind for kind in event.spec.categories}
        return kinds[key].addon_to is not None or any(clashes(event, key, [], addon) for addon in addons)

    def _transfer(
        self, event: Happening, envelope: Envelope, body: ask.Transfer, offset: int, made: str
    ) -> Own:
        claim, reasons = self._touch(event, envelope, body.registration)
        if claim is None or reasons:
            return reasons
        going = claim.tickets() if body.seat is None and envelope.seat is None else []
        place = self._place(claim, envelope, body.seat)
        if place is not None and place.ticket is None:
            going = [place]
        apart = body.seat is not None and claim.status is Status.CONFIRMED and body.person != claim.person
        if claim.status not in ACTIVE:
            reasons.add(Refusal.NOT_ACTIVE)
        if envelope.actor is Actor.REGISTRANT and not event.spec.passing_on:
            reasons.add(Refusal.ORGANIZER_MUST_CHANGE)
        if not going:
            reasons.add(Refusal.UNKNOWN_SEAT)
        if any(each.in_ms is not None for each in going):
            reasons.add(Refusal.SEAT_CHECKED_IN)
        if body.person != claim.person and (apart or body.seat is None):
            reasons |= person_trouble(event, body.person, len(going))
        if reasons:
            return reasons
        if apart:
            return self._part(
                event,
                claim,
                going[0],
                Claim(made, offset, claim.status, body.person, [], None, body.box.key_id),
            )
        for each in going:
            if body.seat is not None:
                each.key_id, each.person = body.box.key_id, body.person
                each.holder += 1
            elif each.key_id is None:
                each.holder += 1
        if body.seat is None:
            claim.person, claim.key_id = body.person, body.box.key_id
            claim.holder += 1
        return changed(claim, FactKind.REGISTRATION_TRANSFERRED)

    def _part(self, event: Happening, claim: Claim, ticket: Place, theirs: Claim) -> Own:
        """A ticket and its add-ons become a registration of their own, with what was paid for them."""
        going = [ticket, *(place for place in claim.going() if place.ticket == ticket.number)]
        number = self._next_number(event)
        for at, place in enumerate(going, number):
            home = None if place is ticket else number
            theirs.places.append(replace(place, number=at, holder=1, key_id=None, person=None, ticket=home))
            place.active, place.gone = False, True
        theirs.method = claim.method
        theirs.paid = max(0, min(total(theirs), claim.paid - total(claim)))
        claim.paid -= theirs.paid
        self._follow(claim)
        self._follow(theirs)
        if not claim.tickets():
            claim.status = Status.CANCELLED
        event.claims.append(theirs)
        return [
            *changed(claim, FactKind.REGISTRATION_TRANSFERRED),
            *changed(theirs, FactKind.REGISTRATION_RECEIVED),
        ]

    def _answers(self, event: Happening, envelope: Envelope, body: ask.ChangeAnswers, *rest: Any) -> Own:
        if envelope.seat is None:
            return super()._answers(event, envelope, body, *rest)
        claim, reasons = self._touch(event, envelope, body.registration)
        if claim is None or reasons:
            return reasons
        if claim.status not in ACTIVE:
            reasons.add(Refusal.NOT_ACTIVE)
        reasons |= form_trouble(event.spec, body.form_version)
        if reasons:
            return reasons
        for place in claim.places:
            if place.number == envelope.seat:
                place.key_id = body.box.key_id
        return changed(claim, FactKind.REGISTRATION_CHANGED)

    def _check_in(self, event: Happening, envelope: Envelope, body: ask.CheckIn, *rest: Any) -> Own:
        places = [place for claim in event.claims for place in claim.places if place.number == body.seat]
        if places and event.status is not EventStatus.CANCELLED:
            if places[0].gone:
                return {Refusal.TICKET_REPLACED}
            if places[0].ticket is not None:
                return {Refusal.UNKNOWN_SEAT}
        return super()._check_in(event, envelope, body, *rest)

    # -- holds and payments ----------------------------------------------------------------------

    def _confirm(self, event: Happening, envelope: Envelope, body: ask.ConfirmHold, *_: Any) -> Own:
        claim, reasons = self._touch(event, envelope, body.registration)
        if claim is None or reasons:
            return reasons
        if claim.deadline is None:
            return [] if claim.status is Status.CONFIRMED and claim.holds else {Refusal.NOT_HELD}
        holds = event.spec.holds
        theirs = event.spec.payment is None and claim.method is None
        if envelope.actor is Actor.REGISTRANT and not (
            theirs and (holds is None or holds.registrant_may_confirm)
        ):
            return {Refusal.ORGANIZER_MUST_CONFIRM}
        if envelope.seat is not None:
            return {Refusal.ORGANIZER_MUST_CHANGE}
        claim.status = Status.CONFIRMED
        for place in claim.going():
            if place.until is not None:
                place.addon, place.until = "given", None
        self._follow(claim)
        claim.ref = body.external_ref or claim.ref
        return changed(claim, FactKind.REGISTRATION_CONFIRMED)

    def _release(self, event: Happening, envelope: Envelope, body: ask.ReleaseHold, *rest: Any) -> Own:
        claim, reasons = self._touch(event, envelope, body.registration)
        if envelope.seat is None or claim is None or reasons:
            return reasons or super()._release(event, envelope, body, *rest)
        return {Refusal.ORGANIZER_MUST_CHANGE if claim.status is Status.HELD else Refusal.NOT_HELD}

    def _end_anew(self, claim: Claim, end: Callable[[int], int]) -> list[Said]:
        """Its holds end at another time."""
        for place in claim.going():
            if place.until is not None:
                place.until = end(place.until)
        if claim.status is Status.HELD and claim.deadline is not None:
            claim.deadline = end(claim.deadline)
            claim.holds += 1
        self._follow(claim)
        return changed(claim, FactKind.REGISTRATION_HOLD_EXTENDED)

    def _extend(self, event: Happening, envelope: Envelope, body: ask.ExtendHold, *_: Any) -> Own:
        claim, reasons = self._touch(event, envelope, body.registration)
        if claim is None or reasons:
            return reasons
        if claim.deadline is None:
            return {Refusal.NOT_HELD}
        until = self.now + body.ttl_s * 1000
        return self._end_anew(claim, lambda end: min(max(end, until), event.ends_ms()))

    def _correct(self, event: Happening, _: Envelope, body: ask.CorrectHold, *__: Any) -> Own:
        claim = event.find(body.registration)
        if claim is None or claim.deadline is None or claim.holds != body.hold_number:
            return []
        if claim.changed <= self.now:
            return []
        began = claim.changed

        def corrected(end: int) -> int:
            length = end - began
            if end == event.ends_ms():
                length = max(length, self._usual(event, claim))
            earlier = min(began - body.ahead_ms, self.now) + length
            return min(max(earlier, self.now), event.ends_ms())

        return self._end_anew(claim, corrected)

    def _usual(self, event: Happening, claim: Claim) -> int:
        terms, holds = event.spec.payment, event.spec.holds
        if terms is None:
            return 0 if holds is None else holds.ttl_s * 1000
        owes = claim.method == "transfer" and total(claim) > claim.paid
        return terms.transfer.days * 86_400_000 if owes and terms.transfer is not None else 0

    def _expire(self, event: Happening, envelope: Envelope, body: ask.ExpireHold, *rest: Any) -> Own:
        claim = event.find(body.registration)
        if claim is None or claim.status is not Status.CONFIRMED or claim.deadline is None:
            return super()._expire(event, envelope, body, *rest)
        if claim.holds != body.hold_number:
            return []
        due = [
            place
            for place in claim.going()
            if place.until is not None and min(place.until, event.ends_ms()) <= self.now
        ]
        if not due:
            return {Refusal.HOLD_NOT_DUE}
        for place in due:
            place.active, place.addon, place.until = False, "expired", None
        self._follow(claim)
        return changed(claim, FactKind.ADDON_EXPIRED)

    def _pay(self, event: Happening, envelope: Envelope, body: ask.RecordPayment, *_: Any) -> Own:
        claim = event.find(body.registration)
        if claim is None:
            return {Refusal.UNKNOWN_REGISTRATION}
        if envelope.actor is Actor.REGISTRANT:
            return {Refusal.ORGANIZER_MUST_CONFIRM}
        if claim.paid + body.amount_minor < 0:
            return {Refusal.PAYMENT_REFUSED}
        claim.paid += body.amount_minor
        claim.method = claim.method or "transfer"
        claim.ref = body.reference or claim.ref
        kind = FactKind.REGISTRATION_PAYMENT_RECORDED
        if claim.status is Status.HELD and claim.paid >= first_owed(claim):
            kind, claim.status = FactKind.REGISTRATION_CONFIRMED, Status.CONFIRMED
        elif claim.status is Status.EXPIRED and body.amount_minor > 0 and self._returns(event, claim, body):
            kind, claim.status = FactKind.REGISTRATION_CONFIRMED, Status.CONFIRMED
            for place in claim.going():
                if place.ticket is not None:
                    place.active, place.addon, place.until = False, "expired", None
        self._use_money(claim, event if body.amount_minor > 0 else None)
        self._follow(claim)
        return changed(claim, kind)

    def _returns(self, event: Happening, claim: Claim, body: ask.RecordPayment) -> bool:
        """Whether money that came too late still buys the tickets."""
        tickets = claim.tickets()
        needs = event.draws([place.category for place in tickets])
        uses = Counter(place.code for place in tickets)
        codes = codes_of(event)
        return (
            body.person == claim.person
            and event.status in (EventStatus.OPEN, EventStatus.CLOSED)
            and self.now < event.ends_ms()
            and claim.paid >= sum(place.price for place in tickets)
            and not person_trouble(event, claim.person, len(tickets))
            and all(
                used(event, name) + count <= (codes[name].uses or 10**9)
                for name, count in (uses + Counter([claim.code])).items()
                if name in codes
            )
            and event.has_room(needs)
            and not behind(event, needs)
        )
