"""Extends the reference model in `naive.py` with orders: add-ons, access codes, guests and payments.

The model is a simple, slow reimplementation of the domain rules, with which tests compare the real ones. Each
handler returns the facts of a command, or the set of reasons for refusing it. An item is a ticket or an
add-on, and `needs` counts the seats required from each capacity pool.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from msgspec import UNSET

from tests.support.domain.naive import (
    ACTIVE,
    SEATED,
    SKIPPED_SHOWN,
    FactsOrRefusals,
    ModelEvent,
    ModelFact,
    ModelItem,
    ModelRegistration,
    ReferenceModel,
    allows_promotions,
    code_refusals,
    ended_refusals,
    find_for_change,
    form_refusals,
    person_refusals,
    record_change,
    ticket_type_refusals,
    window_refusals,
)
from veltrix.domain import commands
from veltrix.domain.commands import Actor, Envelope
from veltrix.domain.events.event import AccessCode, EventStatus, MembershipTerms
from veltrix.domain.facts import FactKind
from veltrix.domain.orders.registration import RegistrationStatus as Status
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace

ADDONS_PER_TICKET_MAX = 10


@dataclass
class Waiter:
    """A waitlist entry: a whole registration, or one of its add-ons."""

    registration: ModelRegistration
    addon: ModelItem | None
    arrival: int
    needs: Counter[str]


def waiters(event: ModelEvent) -> list[Waiter]:
    """Return all waitlist entries in arrival order."""
    waiting = []
    for registration in event.registrations:
        if registration.status is Status.WAITLISTED:
            waiting.append(Waiter(registration, None, registration.arrival, event.needs(registration)))
        elif registration.status in SEATED:
            waiting += [
                Waiter(registration, item, item.requested_offset, event.pool_demand([item.ticket_type]))
                for item in registration.active_items()
                if item.addon_status == "waiting"
            ]
    return sorted(
        waiting,
        key=lambda waiter: (waiter.arrival, waiter.registration.id, waiter.addon and waiter.addon.number),
    )


def waiters_ahead(event: ModelEvent, waiter: Waiter) -> list[Waiter]:
    """Return the earlier entries that lack seats in a pool that `waiter` also needs."""
    return [
        other
        for other in waiters(event)
        if other.arrival < waiter.arrival and lacks_shared_pool(event, other, waiter.needs)
    ]


def lacks_shared_pool(event: ModelEvent, other: Waiter, needs: Counter[str]) -> bool:
    """Return whether a pool in `needs` has too few free seats for the waitlist entry `other`."""
    return any(event.free(pool) < other.needs[pool] for pool in needs if other.needs[pool])


def must_queue(event: ModelEvent, needs: Counter[str], excluded: ModelRegistration | None = None) -> bool:
    """Return whether a new request must yield to a waitlist entry other than `excluded`."""
    if event.skips_queue:
        return False
    for other in waiters(event):
        if other.registration is excluded or not any(other.needs[pool] for pool in needs):
            continue
        if event.has_strict_waitlist() and lacks_shared_pool(event, other, needs):
            return True
        if event.has_room(other.needs) and not (event.has_strict_waitlist() and waiters_ahead(event, other)):
            return True
    return False


def add_missing_seats(event: ModelEvent, needs: Counter[str]) -> list[ModelFact]:
    """Raise each capacity just so far that these seats are free."""
    if event.has_room(needs):
        return []
    pools = tuple(
        replace(pool, capacity=event.taken(pool.key) + needs[pool.key])
        if event.free(pool.key) < needs[pool.key]
        else pool
        for pool in event.spec.pools
    )
    event.spec = replace(event.spec, pools=pools)
    event.version += 1
    return [ModelFact(FactKind.EVENT_CHANGED, event.id)]


def total_price(registration: ModelRegistration) -> int:
    """Return the total price of an admitted registration, or 0."""
    return sum(item.price for item in registration.capacity_items()) if registration.status in SEATED else 0


def price_to_confirm(registration: ModelRegistration) -> int:
    """Return the price without add-ons that are held until paid."""
    return sum(item.price for item in registration.capacity_items() if item.addon_status != "held")


def addons_of(registration: ModelRegistration, ticket: ModelItem) -> list[str]:
    """Return the keys of the add-ons that a ticket has or waits for."""
    return [item.ticket_type for item in registration.active_items() if item.ticket_number == ticket.number]


def is_addon_forbidden(event: ModelEvent, ticket_type_key: str, others: list[str], key: str) -> bool:
    """Return whether the add-on `key` is forbidden for a ticket type that has the add-ons `others`."""
    ticket_types = {ticket_type.key: ticket_type for ticket_type in event.spec.ticket_types}
    addon_type = ticket_types.get(key)
    # `addon_to` lists the ticket types that may have the add-on. Empty means all, and None "not an add-on".
    if (
        addon_type is None
        or addon_type.addon_to is None
        or (addon_type.addon_to and ticket_type_key not in addon_type.addon_to)
    ):
        return True
    # Add-ons of the same group exclude each other.
    groups = {ticket_types[other].group for other in others} - {None}
    return key in others or addon_type.group in groups or len(others) >= ADDONS_PER_TICKET_MAX


def codes_of(event: ModelEvent) -> dict[str, AccessCode]:
    """Return the event's access codes by name, including the single-use codes of batches."""
    codes = {code.hash: code for code in event.spec.access_codes}
    for batch in event.spec.code_batches:
        for number in range(batch.count):
            codes[f"{batch.batch}/{number}"] = replace(batch.effect, uses=1)
    return codes


def covers(code: AccessCode, key: str) -> bool:
    """Return whether the code applies to the ticket type `key`."""
    return not code.ticket_types or key in code.ticket_types


def unlocks(code: AccessCode, key: str) -> bool:
    """Return whether the code grants access to the locked ticket type `key`."""
    return key in code.ticket_types or (not code.ticket_types and code.locks)


def locked_ticket_types(event: ModelEvent) -> set[str]:
    """Return the keys of the ticket types that require an access code."""
    all_keys = {ticket_type.key for ticket_type in event.spec.ticket_types}
    return {key for code in codes_of(event).values() if code.locks for key in (code.ticket_types or all_keys)}


def use_count(event: ModelEvent, name: str) -> int:
    """Count the uses of a code, whether recorded per ticket or per registration."""
    active = [registration for registration in event.registrations if registration.status in ACTIVE]
    return sum(
        (registration.code == name) + sum(ticket.code == name for ticket in registration.tickets())
        for registration in active
    )


def required_lists(event: ModelEvent) -> dict[str, MembershipTerms]:
    return {each.key: each.membership for each in event.spec.ticket_types if each.membership}


def member_refusals(
    event: ModelEvent, person: str, memberships: dict[str, int], keys: list[str], own: object = None
) -> set[Refusal]:
    """Check tickets against a proof, beside those in the person's member orders other than `own`."""
    orders = [order for order in event.of_person(person) if order.memberships and order is not own]
    held = [item.ticket_type for order in orders for item in order.tickets()]
    refusals = set()
    for key, terms in required_lists(event).items():
        allowed = terms.per_member * memberships.get(terms.list_id, 0)
        if key in keys and not allowed:
            refusals.add(Refusal.MEMBERSHIP_REQUIRED)
        elif key in keys and (held + keys).count(key) > allowed:
            refusals.add(Refusal.TICKETS_PER_MEMBER)
    return refusals


class TicketingReferenceModel(ReferenceModel):
    """The reference model of a partition (a shard of events)."""

    def _apply_command(
        self, event: ModelEvent | None, envelope: Envelope, offset: int, new_id: str
    ) -> FactsOrRefusals:
        if event is not None:
            event.skips_queue = (
                envelope.actor is Actor.ORGANIZER
                and isinstance(envelope.body, commands.Register | commands.Move | commands.ChooseAddOn)
                and event.status is EventStatus.CLOSED
                and not allows_promotions(event)
            )
        return super()._apply_command(event, envelope, offset, new_id)

    def _handlers(self) -> dict[type[commands.Command], Any]:
        return super()._handlers() | {
            commands.Register: self._register,
            commands.ConfirmHold: self._confirm,
            commands.ExtendHold: self._extend,
            commands.CorrectHold: self._correct_hold,
            commands.Cancel: self._cancel,
            commands.Move: self._move,
            commands.Transfer: self._transfer,
            commands.Approve: self._admit_waiting,
            commands.ChooseAddOn: self._choose_addon,
            commands.RecordPayment: self._pay,
        }

    # -- waitlist --------------------------------------------------------------------------------

    def _next_waiter(self, event: ModelEvent, offering: bool) -> Waiter | None:
        if not allows_promotions(event) or self.now >= event.ends_ms():
            return None
        for waiter in waiters(event):
            if event.has_room(waiter.needs) and (
                offering or not event.has_strict_waitlist() or not waiters_ahead(event, waiter)
            ):
                return waiter
        return None

    def _next_to_promote(self, event: ModelEvent, offering: bool) -> ModelRegistration | None:
        waiter = self._next_waiter(event, offering)
        return waiter and waiter.registration

    def _promote(self, event: ModelEvent | None, limit: int, *, offering: bool) -> list[ModelFact]:
        facts: list[ModelFact] = []
        while event is not None and len(facts) < limit:
            waiter = self._next_waiter(event, offering)
            if waiter is None:
                break
            skipped: dict[tuple[tuple[str, int], ...], tuple[str, str, int, int]] = {}
            for other in waiters_ahead(event, waiter):
                pool = min(pool for pool, count in other.needs.items() if event.free(pool) < count)
                demand = tuple(sorted(other.needs.items()))
                skipped.setdefault(demand, (other.registration.id, pool, other.needs[pool], event.free(pool)))
            registration = waiter.registration
            kind = FactKind.REGISTRATION_PROMOTED
            if waiter.addon is None:
                self._give_free_addons(event, registration)
                self._lower_order_prices(event, registration)
                self._admit(event, registration)
            else:
                kind = FactKind.ADDON_PROMOTED
                self._lower_price(event, waiter.addon)
                self._grant_addon(event, registration, waiter.addon, waiter.addon.price)
                self._sync_deadline(registration)
                registration.version += 1
            facts.append(ModelFact(kind, registration.id, tuple(skipped.values())[:SKIPPED_SHOWN]))
        return facts

    def _admit_waiting(
        self, event: ModelEvent, envelope: Envelope, body: commands.Approve, *_: Any
    ) -> FactsOrRefusals:
        """Give a waitlisted order its seats out of turn. The model has no applications."""
        registration, refusals = self._find_for_change(event, envelope, body.registration)
        refusals |= ended_refusals(event) | ({Refusal.EVENT_ENDED} if self.now >= event.ends_ms() else set())
        if registration is None or refusals:
            return refusals
        if not body.ahead_of_waitlist or registration.status not in ACTIVE:
            return {Refusal.NOT_APPLIED}
        if envelope.actor is Actor.REGISTRANT:
            return {Refusal.ORGANIZER_MUST_CONFIRM}
        if registration.status in SEATED:
            return []
        raised = add_missing_seats(event, event.needs(registration))
        self._give_free_addons(event, registration)
        self._lower_order_prices(event, registration)
        self._admit(event, registration)
        return [*raised, ModelFact(FactKind.REGISTRATION_PROMOTED, registration.id)]

    def _lower_order_prices(self, event: ModelEvent, registration: ModelRegistration) -> None:
        if registration.paid < sum(item.price for item in registration.capacity_items()):
            for item in registration.active_items():
                self._lower_price(event, item)

    def _lower_price(self, event: ModelEvent, item: ModelItem) -> None:
        code = codes_of(event).get(item.code or "")
        item.price = min(item.price, self._price(event, item.ticket_type, code))

    def _give_free_addons(self, event: ModelEvent, registration: ModelRegistration) -> None:
        registration.status = Status.CONFIRMED
        earlier = [waiter for waiter in waiters(event) if waiter.arrival < registration.arrival]
        for waiter in waiters(event):
            if (
                waiter.addon
                and waiter.registration is registration
                and waiter.arrival == registration.arrival
                and event.has_room(waiter.needs)
                and not any(other.needs & waiter.needs for other in earlier)
            ):
                waiter.addon.addon_status = "given"

    # -- holds and money -------------------------------------------------------------------------

    def _hold_end(
        self, event: ModelEvent, registration: ModelRegistration, price_increase: int = 0
    ) -> int | None:
        """Return the hold deadline after the price increase, or None if no hold applies."""
        terms, holds = event.spec.payment, event.spec.holds
        if terms is None:
            return None if holds is None else min(self.now + holds.ttl_s * 1000, event.ends_ms())
        if (
            registration.method != "transfer"
            or terms.transfer is None
            or total_price(registration) + price_increase <= registration.paid
        ):
            return None
        return min(self.now + terms.transfer.days * 86_400_000, event.ends_ms())

    def _admit(self, event: ModelEvent, registration: ModelRegistration) -> None:
        registration.version += 1
        registration.status = Status.CONFIRMED
        registration.deadline = self._hold_end(event, registration)
        if registration.deadline is not None:
            registration.status = Status.HELD
            registration.hold_number += 1

    def _grant_addon(
        self, event: ModelEvent, registration: ModelRegistration, item: ModelItem, price_increase: int
    ) -> None:
        """Grant an add-on at once, or hold it until the price increase is paid."""
        until = (
            self._hold_end(event, registration, price_increase)
            if event.spec.payment is not None and price_increase > 0
            else None
        )
        item.addon_status, item.held_until_ms = ("given" if until is None else "held"), until

    def _sync_deadline(self, registration: ModelRegistration) -> None:
        """Set a confirmed registration's deadline to that of its earliest held add-on."""
        if registration.status is not Status.CONFIRMED:
            return
        ends = [item.held_until_ms for item in registration.active_items() if item.held_until_ms is not None]
        deadline = min(ends, default=None)
        registration.hold_number += deadline is not None and deadline != registration.deadline
        registration.deadline = deadline

    def _reprice(self, registration: ModelRegistration, kind: FactKind) -> list[ModelFact]:
        """Record a change of tickets or prices, and confirm whatever the payments now cover."""
        facts = record_change(registration, kind)
        self._apply_payments(registration)
        self._sync_deadline(registration)
        if (
            registration.status is Status.HELD
            and registration.method is not None
            and registration.paid >= price_to_confirm(registration)
        ):
            registration.status = Status.CONFIRMED
            self._apply_payments(registration)
            self._sync_deadline(registration)
            facts += record_change(registration, FactKind.REGISTRATION_CONFIRMED)
        return facts

    def _apply_payments(self, registration: ModelRegistration, event: ModelEvent | None = None) -> None:
        """Confirm the held add-ons that are paid. If `event` is given, also restore expired ones that fit."""
        if registration.method is None or registration.status is not Status.CONFIRMED:
            return
        remaining = registration.paid - price_to_confirm(registration)
        for item in registration.items:
            if item.ticket_number is None or item.price > remaining:
                continue
            if not item.active or item.held_until_ms is None:
                if event is None or item.addon_status != "expired":
                    continue
                needs = event.pool_demand([item.ticket_type])
                ticket = next(other for other in registration.items if other.number == item.ticket_number)
                if not ticket.active or is_addon_forbidden(
                    event, ticket.ticket_type, addons_of(registration, ticket), item.ticket_type
                ):
                    continue
                if not event.has_room(needs) or must_queue(event, needs):
                    continue
            item.active, item.addon_status, item.held_until_ms = True, "given", None
            remaining -= item.price

    # -- registering -----------------------------------------------------------------------------

    def _code_refusals(self, event: ModelEvent, body: commands.Register, is_buyer: bool) -> set[Refusal]:
        codes = codes_of(event)
        if not event.spec.codes_by_ticket_type or not codes:
            return code_refusals(event, body) if is_buyer else set()
        tickets = [{key} for key in body.ticket_types]
        for addon in body.addons or ():
            if addon.ticket_number in range(len(tickets)):
                tickets[addon.ticket_number].add(addon.ticket_type)
        locked_types = locked_ticket_types(event) if is_buyer else set()
        locked_choices = [type_keys & locked_types for type_keys in tickets if type_keys & locked_types]
        if is_buyer and any(code.locks and not code.ticket_types for code in codes.values()):
            locked_choices = tickets
        if body.access_code is None:
            return {Refusal.ACCESS_CODE_REQUIRED} if locked_choices else set()
        code = codes.get(body.access_code)
        if code is None:
            return {Refusal.ACCESS_CODE_INVALID}
        refusals: set[Refusal] = set()
        if code.valid is not None and not code.valid.contains(self.now):
            refusals.add(Refusal.ACCESS_CODE_INVALID)
        if not all(unlocks(code, key) for type_keys in locked_choices for key in type_keys):
            refusals.add(Refusal.ACCESS_CODE_INVALID)
        is_code_used = any(covers(code, key) for type_keys in tickets for key in type_keys)
        remaining = 10**9 if code.uses is None else code.uses - use_count(event, body.access_code)
        if is_code_used and remaining < max(1, len(locked_choices)):
            refusals.add(Refusal.ACCESS_CODE_USED_UP)
        return refusals

    def _choice_refusals(self, event: ModelEvent, body: commands.Register) -> set[Refusal]:
        ticket_types = {ticket_type.key: ticket_type for ticket_type in event.spec.ticket_types}
        chosen: dict[int, list[str]] = {}
        has_invalid_addon = any(
            key in ticket_types and ticket_types[key].addon_to is not None for key in body.ticket_types
        )
        for addon in body.addons or ():
            siblings = chosen.setdefault(addon.ticket_number, [])
            has_invalid_addon = (
                has_invalid_addon
                or addon.ticket_number not in range(len(body.ticket_types))
                or is_addon_forbidden(
                    event, body.ticket_types[addon.ticket_number], siblings, addon.ticket_type
                )
            )
            siblings.append(addon.ticket_type)
        refusals = {Refusal.ADDON_NOT_ALLOWED} if has_invalid_addon else set()
        terms = event.spec.payment
        if body.payment is not UNSET and (terms is None or not getattr(terms, body.payment.value)):
            refusals.add(Refusal.PAYMENT_REFUSED)
        return refusals

    def _register(
        self, event: ModelEvent, envelope: Envelope, body: commands.Register, offset: int, new_id: str
    ) -> FactsOrRefusals:
        is_buyer = envelope.actor is Actor.REGISTRANT
        spec = event.spec
        refusals = self._sales_refusals(event, is_buyer) | self._code_refusals(event, body, is_buyer)
        if body.while_closed and not is_buyer and event.status is EventStatus.CLOSED:
            refusals.discard(Refusal.NOT_OPEN)
        refusals |= form_refusals(spec, body.form_version) | self._choice_refusals(event, body)
        for key in (*body.ticket_types, *(addon.ticket_type for addon in body.addons or ())):
            refusals |= ticket_type_refusals(spec, key, is_buyer, self.now)
        if not 1 <= len(body.ticket_types) <= spec.tickets_per_registration:
            refusals.add(Refusal.PARTY_TOO_LARGE)
        refusals |= person_refusals(event, body.person, len(body.ticket_types))
        memberships = body.member.memberships if body.member else {}
        if is_buyer:
            refusals |= member_refusals(event, body.person, memberships, list(body.ticket_types))
        if refusals:
            return refusals
        needs = event.pool_demand(list(body.ticket_types))
        prices = {ticket_type.key: ticket_type.price_minor for ticket_type in spec.ticket_types}
        number = self._next_number(event)
        items = [ModelItem(number + index, key, prices[key]) for index, key in enumerate(body.ticket_types)]
        for item, guest in zip(items, body.guests or (), strict=False):
            if guest is not None:
                item.person, item.key_id = guest.person, guest.payload.key_id
        registration = ModelRegistration(
            new_id, offset, Status.WAITLISTED, body.person, items, body.access_code, body.payload.key_id
        )
        registration.method = self._payment_method(event, body)
        registration.memberships = memberships
        is_ahead = bool(body.ahead_of_waitlist) and not is_buyer
        if is_ahead or (event.has_room(needs) and not must_queue(event, needs)):
            registration.status = Status.CONFIRMED
        elif spec.waitlist is None or any(event.capacity(pool) < count for pool, count in needs.items()):
            return {Refusal.FULL}
        elif len(event.waitlist()) >= spec.waitlist.size:
            return {Refusal.WAITLIST_FULL}
        event.registrations.append(registration)
        for index, addon in enumerate(body.addons or (), number + len(items)):
            item = ModelItem(
                index,
                addon.ticket_type,
                prices[addon.ticket_type],
                ticket_number=number + addon.ticket_number,
                requested_offset=offset,
            )
            item.addon_status = self._addon_status(event, registration, addon.ticket_type, registration)
            item.active = item.addon_status != "full"
            registration.items.append(item)
        event.registrations.remove(registration)  # the add-ons were decided by the capacities as they were
        raised = add_missing_seats(event, needs) if is_ahead else []
        event.registrations.append(registration)
        if spec.codes_by_ticket_type:
            self._use_code(event, registration)
        if registration.status is Status.WAITLISTED:
            registration.version = 1
            return [ModelFact(FactKind.REGISTRATION_WAITLISTED, new_id)]
        self._admit(event, registration)
        held = registration.status is Status.HELD
        kind = FactKind.REGISTRATION_HELD if held else FactKind.REGISTRATION_CONFIRMED
        return [*raised, ModelFact(kind, new_id)]

    def _sales_refusals(self, event: ModelEvent, is_buyer: bool) -> set[Refusal]:
        refusals = ended_refusals(event) | (window_refusals(event.spec, self.now) if is_buyer else set())
        if event.status in (EventStatus.DRAFT, EventStatus.CLOSED):
            refusals.add(Refusal.NOT_OPEN)
        return refusals

    def _next_number(self, event: ModelEvent) -> int:
        return 1 + max(
            (item.number for registration in event.registrations for item in registration.items), default=0
        )

    def _payment_method(self, event: ModelEvent, body: commands.Register) -> str | None:
        terms = event.spec.payment
        if terms is None or body.payment is not UNSET:
            return None if terms is None else str(body.payment)
        if terms.transfer is not None:
            return "transfer"
        return "at_door" if terms.at_door else None

    def _addon_status(
        self, event: ModelEvent, registration: ModelRegistration, key: str, excluded: ModelRegistration | None
    ) -> str:
        """Return "given", "waiting" or "full" for an add-on, ignoring `excluded` on the waitlist."""
        needs = event.pool_demand([key])
        waitlist = event.spec.waitlist
        if registration.status in SEATED and event.has_room(needs) and not must_queue(event, needs, excluded):
            return "given"
        if waitlist is None or any(event.capacity(pool) < count for pool, count in needs.items()):
            return "full"
        competitors = [
            other
            for other in waiters(event)
            if other.addon and other.needs == needs and other.registration is not excluded
        ]
        return "waiting" if len(competitors) < waitlist.size else "full"

    def _use_code(self, event: ModelEvent, registration: ModelRegistration) -> None:
        """Apply the access code to each ticket that it covers, until its uses run out."""
        name, registration.code = registration.code, None
        code = codes_of(event).get(name or "")
        if code is None or name is None:
            return
        locked_types = locked_ticket_types(event)
        bundles = [
            [ticket, *(item for item in registration.active_items() if item.ticket_number == ticket.number)]
            for ticket in registration.tickets()
        ]
        bundles = [bundle for bundle in bundles if any(covers(code, item.ticket_type) for item in bundle)]
        locked_bundles = [
            bundle for bundle in bundles if any(item.ticket_type in locked_types for item in bundle)
        ]
        bundles = locked_bundles + [bundle for bundle in bundles if bundle not in locked_bundles]
        remaining = len(bundles) if code.uses is None else code.uses - use_count(event, name)
        for bundle in bundles[:remaining]:
            bundle[0].code = name
            for item in bundle:
                if covers(code, item.ticket_type) and code.discount is not None:
                    item.price, item.code = code.discount.applied(item.price), name

    # -- changes to a registration ----------------------------------------------------------------

    def _find_for_change(
        self, event: ModelEvent, envelope: Envelope, registration_id: str
    ) -> tuple[ModelRegistration | None, set[Refusal]]:
        """Like `find_for_change`, but also accept the link of a single ticket."""
        if envelope.ticket_number is None:
            return find_for_change(event, envelope, registration_id)
        registration, refusals = find_for_change(
            event, replace(envelope, actor=Actor.ORGANIZER, holder=None), registration_id
        )
        if registration is not None:
            holders = [
                item.holder for item in registration.active_items() if item.number == envelope.ticket_number
            ]
            if holders != [envelope.holder]:
                refusals.add(Refusal.LINK_REPLACED)
        return registration, refusals

    def _find_item(
        self, registration: ModelRegistration, envelope: Envelope, number: int | None
    ) -> ModelItem | None:
        """Return the active item with this number, if the sender's link gives access to it."""
        for item in registration.active_items():
            if item.number == number and envelope.ticket_number in (None, number, item.ticket_number):
                return item
        return None

    def _valid_code(self, event: ModelEvent, ticket: ModelItem) -> AccessCode | None:
        code = codes_of(event).get(ticket.code or "")
        return code if code is not None and (code.valid is None or code.valid.contains(self.now)) else None

    def _offer_refusals(
        self, event: ModelEvent, envelope: Envelope, key: str, code: AccessCode | None
    ) -> set[Refusal]:
        is_buyer = envelope.actor is Actor.REGISTRANT
        refusals = ticket_type_refusals(event.spec, key, is_buyer, self.now)
        if not refusals and is_buyer and self.now >= event.ends_ms():
            return {Refusal.TICKET_TYPE_NOT_ON_SALE}
        is_locked = event.spec.codes_by_ticket_type and any(
            key in other.ticket_types and other.locks for other in codes_of(event).values()
        )
        if not refusals and is_buyer and is_locked and (code is None or not unlocks(code, key)):
            return {Refusal.TICKET_TYPE_NOT_ON_SALE}
        return refusals

    def _price(self, event: ModelEvent, key: str, code: AccessCode | None) -> int:
        price = next(
            ticket_type.price_minor for ticket_type in event.spec.ticket_types if ticket_type.key == key
        )
        if code is None or code.discount is None or not covers(code, key):
            return price
        return code.discount.applied(price)

    def _choose_addon(
        self, event: ModelEvent, envelope: Envelope, body: commands.ChooseAddOn, offset: int, _: str
    ) -> FactsOrRefusals:
        registration, refusals = self._find_for_change(event, envelope, body.registration)
        if envelope.actor is Actor.REGISTRANT:
            refusals |= self._sales_refusals(event, is_buyer=True)
        if registration is None or refusals:
            return refusals
        if registration.status not in ACTIVE:
            refusals.add(Refusal.NOT_ACTIVE)
        if envelope.ticket_number is not None:
            refusals.add(Refusal.ORGANIZER_MUST_CHANGE)
        ticket = next((item for item in registration.tickets() if item.number == body.ticket_number), None)
        if ticket is None:
            return refusals | {Refusal.UNKNOWN_TICKET}
        code = self._valid_code(event, ticket)
        refusals |= self._offer_refusals(event, envelope, body.ticket_type, code)
        if is_addon_forbidden(event, ticket.ticket_type, addons_of(registration, ticket), body.ticket_type):
            refusals.add(Refusal.ADDON_NOT_ALLOWED)
        if refusals:
            return refusals
        status = self._addon_status(event, registration, body.ticket_type, None)
        if status == "full":
            return {Refusal.FULL}
        numbers = [
            item.number
            for item in registration.items
            if item.ticket_number == ticket.number and item.ticket_type == body.ticket_type
        ]
        number = min(numbers, default=self._next_number(event))
        price = self._price(event, body.ticket_type, code)
        item = ModelItem(
            number,
            body.ticket_type,
            price,
            ticket_number=ticket.number,
            requested_offset=offset,
            addon_status=status,
        )
        item.code = ticket.code if code is not None and covers(code, body.ticket_type) else None
        if status == "given":
            self._grant_addon(event, registration, item, price)
        registration.items = [*(other for other in registration.items if other.number != number), item]
        self._sync_deadline(registration)
        return record_change(registration, FactKind.ADDON_CHOSEN)

    def _cancel(
        self, event: ModelEvent, envelope: Envelope, body: commands.Cancel, *_: Any
    ) -> FactsOrRefusals:
        registration, refusals = self._find_for_change(event, envelope, body.registration)
        if registration is None or refusals:
            return refusals
        if registration.status is Status.CANCELLED and body.ticket_number is None:
            return []
        affected = (
            registration.active_items()
            if body.ticket_number is None and envelope.ticket_number is None
            else []
        )
        item = self._find_item(registration, envelope, body.ticket_number)
        if item is not None:
            affected = [
                item,
                *(other for other in registration.active_items() if other.ticket_number == item.number),
            ]
        if registration.status not in ACTIVE:
            refusals.add(Refusal.NOT_ACTIVE)
        if not affected:
            refusals.add(Refusal.UNKNOWN_TICKET)
        if envelope.actor is Actor.REGISTRANT:
            confirmed = [
                other
                for other in affected
                if other in registration.capacity_items() and other.held_until_ms is None
            ]
            if registration.status is Status.CONFIRMED and confirmed and not event.spec.returning:
                refusals.add(Refusal.ORGANIZER_MUST_CHANGE)
            if any(other.checked_in_ms is not None for other in affected):
                refusals.add(Refusal.TICKET_CHECKED_IN)
        if refusals:
            return refusals
        if all(ticket in affected for ticket in registration.tickets()):
            registration.status, registration.deadline = Status.CANCELLED, None
            return record_change(registration, FactKind.REGISTRATION_CANCELLED)
        for other in affected:
            other.active = False
        return self._reprice(registration, FactKind.REGISTRATION_TICKET_CANCELLED)

    def _move(
        self, event: ModelEvent, envelope: Envelope, body: commands.Move, offset: int, _: str
    ) -> FactsOrRefusals:
        registration, refusals = self._find_for_change(event, envelope, body.registration)
        if registration is None or refusals:
            return refusals
        is_buyer = envelope.actor is Actor.REGISTRANT
        key = body.ticket_type
        item = next((item for item in registration.active_items() if item.number == body.ticket_number), None)
        if registration.status not in ACTIVE:
            refusals.add(Refusal.NOT_ACTIVE)
        if envelope.ticket_number is not None:
            refusals.add(Refusal.ORGANIZER_MUST_CHANGE)
        if item is None:
            return refusals | {Refusal.UNKNOWN_TICKET}
        if is_buyer and item.checked_in_ms is not None:
            refusals.add(Refusal.TICKET_CHECKED_IN)
        number = item.number if item.ticket_number is None else item.ticket_number
        ticket = next(other for other in registration.items if other.number == number)
        code = self._valid_code(event, ticket)
        refusals |= self._offer_refusals(event, envelope, key, code)
        if refusals or item.ticket_type == key:
            return refusals or []
        if self._cannot_move(event, registration, ticket, item, key):
            return {Refusal.ADDON_NOT_ALLOWED}
        price = self._price(event, key, code)
        price_increase = price - item.price
        if registration.status in SEATED and item in registration.capacity_items():
            is_upgrade = (
                is_buyer
                and item.ticket_number is None
                and registration.status is Status.CONFIRMED
                and price_increase > 0
            )
            if (
                is_upgrade
                and event.spec.payment
                and self._hold_end(event, registration, price_increase) is not None
            ):
                return {Refusal.PAYMENT_REFUSED}
            needs = Counter(
                dict.fromkeys(event.pool_demand([key]) - event.pool_demand([item.ticket_type]), 1)
            )
            if not event.has_room(needs) or must_queue(event, needs):
                return {Refusal.FULL}
            if item.ticket_number is not None and item.held_until_ms is None:
                self._grant_addon(event, registration, item, price_increase)
        elif item.ticket_number is not None:
            item.requested_offset = offset
        if is_buyer:
            memberships = body.member.memberships if body.member else {}
            keys = [key, *(other.ticket_type for other in registration.tickets() if other.ticket_type == key)]
            if refusals := member_refusals(event, registration.person, memberships, keys, own=registration):
                return refusals
            registration.memberships = registration.memberships | memberships
        item.ticket_type, item.price = key, price
        return self._reprice(registration, FactKind.REGISTRATION_MOVED)

    def _cannot_move(
        self, event: ModelEvent, registration: ModelRegistration, ticket: ModelItem, item: ModelItem, key: str
    ) -> bool:
        addons = addons_of(registration, ticket)
        if item is not ticket:
            return is_addon_forbidden(
                event, ticket.ticket_type, [other for other in addons if other != item.ticket_type], key
            )
        ticket_types = {ticket_type.key: ticket_type for ticket_type in event.spec.ticket_types}
        return ticket_types[key].addon_to is not None or any(
            is_addon_forbidden(event, key, [], addon) for addon in addons
        )

    def _transfer(
        self, event: ModelEvent, envelope: Envelope, body: commands.Transfer, offset: int, new_id: str
    ) -> FactsOrRefusals:
        registration, refusals = self._find_for_change(event, envelope, body.registration)
        if registration is None or refusals:
            return refusals
        affected = (
            registration.tickets() if body.ticket_number is None and envelope.ticket_number is None else []
        )
        item = self._find_item(registration, envelope, body.ticket_number)
        if item is not None and item.ticket_number is None:
            affected = [item]
        splits = (
            body.ticket_number is not None
            and registration.status is Status.CONFIRMED
            and body.person != registration.person
        )
        if registration.status not in ACTIVE:
            refusals.add(Refusal.NOT_ACTIVE)
        if envelope.actor is Actor.REGISTRANT and not event.spec.passing_on:
            refusals.add(Refusal.ORGANIZER_MUST_CHANGE)
        keys = {
            each.ticket_type for each in registration.tickets() if body.ticket_number in (None, each.number)
        }
        if envelope.actor is Actor.REGISTRANT and keys & required_lists(event).keys():
            refusals.add(Refusal.ORGANIZER_MUST_CHANGE)
        if not affected:
            refusals.add(Refusal.UNKNOWN_TICKET)
        if any(other.checked_in_ms is not None for other in affected):
            refusals.add(Refusal.TICKET_CHECKED_IN)
        if body.person != registration.person and (splits or body.ticket_number is None):
            refusals |= person_refusals(event, body.person, len(affected))
        if refusals:
            return refusals
        if splits:
            return self._split_off(
                event,
                registration,
                affected[0],
                ModelRegistration(
                    new_id, offset, registration.status, body.person, [], None, body.payload.key_id
                ),
            )
        for other in affected:
            if body.ticket_number is not None:
                other.key_id, other.person = body.payload.key_id, body.person
                other.holder += 1
            elif other.key_id is None:
                other.holder += 1
        if body.ticket_number is None:
            if body.person != registration.person:
                registration.memberships = {}
            registration.person, registration.key_id = body.person, body.payload.key_id
            registration.holder += 1
        return record_change(registration, FactKind.REGISTRATION_TRANSFERRED)

    def _split_off(
        self,
        event: ModelEvent,
        registration: ModelRegistration,
        ticket: ModelItem,
        received: ModelRegistration,
    ) -> FactsOrRefusals:
        """Move a ticket, its add-ons and their payments to a new registration."""
        affected = [
            ticket,
            *(item for item in registration.active_items() if item.ticket_number == ticket.number),
        ]
        number = self._next_number(event)
        for index, item in enumerate(affected, number):
            parent = None if item is ticket else number
            received.items.append(
                replace(item, number=index, holder=1, key_id=None, person=None, ticket_number=parent)
            )
            item.active, item.transferred = False, True
        received.method = registration.method
        received.paid = max(0, min(total_price(received), registration.paid - total_price(registration)))
        registration.paid -= received.paid
        self._sync_deadline(registration)
        self._sync_deadline(received)
        if not registration.tickets():
            registration.status = Status.CANCELLED
        event.registrations.append(received)
        return [
            *record_change(registration, FactKind.REGISTRATION_TRANSFERRED),
            *record_change(received, FactKind.REGISTRATION_RECEIVED),
        ]

    def _change_answers(
        self, event: ModelEvent, envelope: Envelope, body: commands.ChangeAnswers, *rest: Any
    ) -> FactsOrRefusals:
        if envelope.ticket_number is None:
            return super()._change_answers(event, envelope, body, *rest)
        registration, refusals = self._find_for_change(event, envelope, body.registration)
        if registration is None or refusals:
            return refusals
        if registration.status not in ACTIVE:
            refusals.add(Refusal.NOT_ACTIVE)
        refusals |= form_refusals(event.spec, body.form_version)
        if refusals:
            return refusals
        for item in registration.items:
            if item.number == envelope.ticket_number:
                item.key_id = body.payload.key_id
        return record_change(registration, FactKind.REGISTRATION_CHANGED)

    def _check_in(
        self, event: ModelEvent, envelope: Envelope, body: commands.CheckIn, *rest: Any
    ) -> FactsOrRefusals:
        items = [
            item
            for registration in event.registrations
            for item in registration.items
            if item.number == body.ticket_number
        ]
        if items and event.status is not EventStatus.CANCELLED:
            if items[0].transferred:
                return {Refusal.TICKET_REPLACED}
            if items[0].ticket_number is not None:
                return {Refusal.UNKNOWN_TICKET}
        return super()._check_in(event, envelope, body, *rest)

    # -- holds and payments ----------------------------------------------------------------------

    def _confirm(
        self, event: ModelEvent, envelope: Envelope, body: commands.ConfirmHold, *_: Any
    ) -> FactsOrRefusals:
        registration, refusals = self._find_for_change(event, envelope, body.registration)
        if registration is None or refusals:
            return refusals
        if registration.deadline is None:
            return (
                []
                if registration.status is Status.CONFIRMED and registration.hold_number
                else {Refusal.NOT_HELD}
            )
        holds = event.spec.holds
        needs_no_payment = event.spec.payment is None and registration.method is None
        if envelope.actor is Actor.REGISTRANT and not (
            needs_no_payment and (holds is None or holds.registrant_may_confirm)
        ):
            return {Refusal.ORGANIZER_MUST_CONFIRM}
        if envelope.ticket_number is not None:
            return {Refusal.ORGANIZER_MUST_CHANGE}
        registration.status = Status.CONFIRMED
        for item in registration.active_items():
            if item.held_until_ms is not None:
                item.addon_status, item.held_until_ms = "given", None
        self._sync_deadline(registration)
        registration.external_ref = body.external_ref or registration.external_ref
        return record_change(registration, FactKind.REGISTRATION_CONFIRMED)

    def _release(
        self, event: ModelEvent, envelope: Envelope, body: commands.ReleaseHold, *rest: Any
    ) -> FactsOrRefusals:
        registration, refusals = self._find_for_change(event, envelope, body.registration)
        if envelope.ticket_number is None or registration is None or refusals:
            return refusals or super()._release(event, envelope, body, *rest)
        return {Refusal.ORGANIZER_MUST_CHANGE if registration.status is Status.HELD else Refusal.NOT_HELD}

    def _move_deadlines(
        self, registration: ModelRegistration, adjust: Callable[[int], int]
    ) -> list[ModelFact]:
        """Apply `adjust` to every hold deadline of the registration."""
        for item in registration.active_items():
            if item.held_until_ms is not None:
                item.held_until_ms = adjust(item.held_until_ms)
        if registration.status is Status.HELD and registration.deadline is not None:
            registration.deadline = adjust(registration.deadline)
            registration.hold_number += 1
        self._sync_deadline(registration)
        return record_change(registration, FactKind.REGISTRATION_HOLD_EXTENDED)

    def _extend(
        self, event: ModelEvent, envelope: Envelope, body: commands.ExtendHold, *_: Any
    ) -> FactsOrRefusals:
        registration, refusals = self._find_for_change(event, envelope, body.registration)
        if registration is None or refusals:
            return refusals
        if registration.deadline is None:
            return {Refusal.NOT_HELD}
        until = self.now + body.ttl_s * 1000
        return self._move_deadlines(registration, lambda end: min(max(end, until), event.ends_ms()))

    def _correct_hold(
        self, event: ModelEvent, _: Envelope, body: commands.CorrectHold, *__: Any
    ) -> FactsOrRefusals:
        registration = event.find(body.registration)
        if (
            registration is None
            or registration.deadline is None
            or registration.hold_number != body.hold_number
        ):
            return []
        if registration.changed_ms <= self.now:
            return []
        began = registration.changed_ms

        def corrected(end: int) -> int:
            duration_ms = end - began
            if end == event.ends_ms():
                duration_ms = max(duration_ms, self._default_hold_ms(event, registration))
            corrected_deadline = min(began - body.ahead_ms, self.now) + duration_ms
            return min(max(corrected_deadline, self.now), event.ends_ms())

        return self._move_deadlines(registration, corrected)

    def _default_hold_ms(self, event: ModelEvent, registration: ModelRegistration) -> int:
        terms, holds = event.spec.payment, event.spec.holds
        if terms is None:
            return 0 if holds is None else holds.ttl_s * 1000
        owes = registration.method == "transfer" and total_price(registration) > registration.paid
        return terms.transfer.days * 86_400_000 if owes and terms.transfer is not None else 0

    def _expire(
        self, event: ModelEvent, envelope: Envelope, body: commands.ExpireHold, *rest: Any
    ) -> FactsOrRefusals:
        registration = event.find(body.registration)
        if (
            registration is None
            or registration.status is not Status.CONFIRMED
            or registration.deadline is None
        ):
            return super()._expire(event, envelope, body, *rest)
        if registration.hold_number != body.hold_number:
            return []
        due = [
            item
            for item in registration.active_items()
            if item.held_until_ms is not None and min(item.held_until_ms, event.ends_ms()) <= self.now
        ]
        if not due:
            return {Refusal.HOLD_NOT_DUE}
        for item in due:
            item.active, item.addon_status, item.held_until_ms = False, "expired", None
        self._sync_deadline(registration)
        return record_change(registration, FactKind.ADDON_EXPIRED)

    def _pay(
        self, event: ModelEvent, envelope: Envelope, body: commands.RecordPayment, *_: Any
    ) -> FactsOrRefusals:
        registration = event.find(body.registration)
        if registration is None:
            return {Refusal.UNKNOWN_REGISTRATION}
        if envelope.actor is Actor.REGISTRANT:
            return {Refusal.ORGANIZER_MUST_CONFIRM}
        if registration.paid + body.amount_minor < 0:
            return {Refusal.PAYMENT_REFUSED}
        registration.paid += body.amount_minor
        registration.method = registration.method or "transfer"
        registration.external_ref = body.reference or registration.external_ref
        kind = FactKind.REGISTRATION_PAYMENT_RECORDED
        if registration.status is Status.HELD and registration.paid >= price_to_confirm(registration):
            kind, registration.status = FactKind.REGISTRATION_CONFIRMED, Status.CONFIRMED
        elif (
            registration.status is Status.EXPIRED
            and body.amount_minor > 0
            and self._can_reinstate(event, registration, body)
        ):
            kind, registration.status = FactKind.REGISTRATION_CONFIRMED, Status.CONFIRMED
            for item in registration.active_items():
                if item.ticket_number is not None:
                    item.active, item.addon_status, item.held_until_ms = False, "expired", None
        self._apply_payments(registration, event if body.amount_minor > 0 else None)
        self._sync_deadline(registration)
        return record_change(registration, kind)

    def _can_reinstate(
        self, event: ModelEvent, registration: ModelRegistration, body: commands.RecordPayment
    ) -> bool:
        """Return whether a late payment can still confirm an expired registration."""
        tickets = registration.tickets()
        needs = event.pool_demand([item.ticket_type for item in tickets])
        uses = Counter(item.code for item in tickets)
        codes = codes_of(event)
        keys = [item.ticket_type for item in tickets]
        as_member = member_refusals(event, registration.person, registration.memberships, keys)
        return (
            body.person == registration.person
            and Refusal.TICKETS_PER_MEMBER not in as_member
            and event.status in (EventStatus.OPEN, EventStatus.CLOSED)
            and self.now < event.ends_ms()
            and registration.paid >= sum(item.price for item in tickets)
            and not person_refusals(event, registration.person, len(tickets))
            and all(
                use_count(event, name) + count <= (codes[name].uses or 10**9)
                for name, count in (uses + Counter([registration.code])).items()
                if name in codes
            )
            and event.has_room(needs)
            and not must_queue(event, needs)
        )
