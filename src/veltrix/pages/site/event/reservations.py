"""Lets a buyer who returns from the payment page replace their reservation (an unpaid online order).

For example, Ada orders the last two tickets, goes back, and changes her order. Her reservation would make the
event look sold out, so the checkout counts its seats as free, and releases them when she submits.

Seeing or replacing a reservation takes two proofs. A signed cookie identifies the browser, which may be
shared. The tab sends the order form's idempotency key, or the `replaces` token from a page that had the
order's link. The tab's proof alone is not enough either, because somebody else may have prepared the form.
"""

from __future__ import annotations

import hashlib
import hmac
import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from typing import Final, NamedTuple
from urllib.parse import urlencode

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import Actor, ReleaseHold
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventSpec, EventStatus
from veltrix.domain.money.bookings import awaits_payment
from veltrix.domain.money.pricing import first_step
from veltrix.domain.money.transfer_calendar import offers_transfer
from veltrix.domain.orders.registration import PaymentMethod, Registration, RegistrationStatus
from veltrix.domain.outcomes import Outcome
from veltrix.features.payments.online.lifecycle import OnlinePayments
from veltrix.features.payments.online.records import Stage
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.booked_occurrences import decrypt_contact
from veltrix.formats.formatting.email_addresses import canonical_email, same_email
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.web.cookies import cookies_of
from veltrix.foundation.web.requests import HttpRequest
from veltrix.pages.site.common.event_view import event_view
from veltrix.pages.site.common.forms import QUANTITY_PREFIX
from veltrix.pages.site.common.slot_fields import slot_fields_of
from veltrix.ports.queries import EventView
from veltrix.ports.registration import Ports

KEY_ATTEMPTS_MAX: Final = 10
"""How many Idempotency-Keys one submission tries, skipping those of refused attempts and other orders."""
_KEY_MAX_CHARS: Final = 256
_TAG_CHARS: Final = 32
_COOKIE_VALUE: Final = re.compile(rf"([a-z0-9_]{{1,64}})\.([0-9]{{1,9}})\.([0-9a-f]{{{_TAG_CHARS}}})")
"""The order's id, its holder version (a counter of ticket transfers), and their signature ("tag")."""


class ReservationNotice(NamedTuple):
    """The banner that tells a returning buyer about their reservation."""

    token: str
    """The value of the `replaces` field."""
    link: str
    ticket_count: int
    selection: str
    """The query string that selects the same tickets, add-ons and access code.

    It is empty if the code's text is unknown, because the order stores only a hash.
    """


class Reservations:
    def __init__(
        self,
        ports: Ports,
        event_cache: EventCache,
        signer: Signer,
        submitter: CommandSubmitter,
        payments: OnlinePayments,
    ) -> None:
        self._queries = ports.queries
        self._clock = ports.clock
        self._vault = ports.vault
        self._event_cache = event_cache
        self._signer = signer
        self._submitter = submitter
        self._payments = payments
        self._key = hmac.digest(signer.secret, b"reservations", "sha256")

    def set_cookie_header(self, order: Registration, *, secure: bool) -> tuple[bytes, bytes]:
        """Return the header that ties the order to this browser.

        The cookie grants no access to a paid order.
        """
        value = f"{order.id}.{order.holder}.{self._tag(order.event, order.id, order.holder)}"
        cookie = f"{_cookie_name(order.event)}={value}; Path=/; Max-Age={limits.RECENT_REGISTRATION_S}"
        return b"set-cookie", f"{cookie}; HttpOnly; SameSite=Lax{'; Secure' if secure else ''}".encode()

    async def browser_order(self, request: HttpRequest, event: str) -> Registration | None:
        """Return the order for which this browser last went to the payment page, in any status.

        Return None if the order's holder version has changed since, which happens with a ticket transfer.
        """
        order_id, holder_version = self._read_cookie(request, event)
        order = await self._queries.registration(order_id) if order_id else None
        return order if order is not None and order.holder == holder_version else None

    async def own_reservation(
        self, request: HttpRequest, event: str, values: Mapping[str, str]
    ) -> Registration | None:
        """Return the browser's reservation if the form `values` come from the tab that placed it and do not
        name another person.
        """
        order = await self.browser_order(request, event)
        if order is None or not is_reservation(order):
            return None
        has_token = hmac.compare_digest(values.get("replaces", "").encode(), self._token(order).encode())
        if not (has_token or await self._was_made_with(order, values.get("key", ""))):
            return None
        return None if await self._names_another_person(values, order) else order

    async def member_address(self, reservation: Registration | None) -> str:
        """Return the proven address of a member's reservation, or an empty text."""
        if reservation is None or not reservation.memberships:
            return ""
        (decrypted,) = await decrypt_registrations(self._vault, [reservation])
        return "" if decrypted.person is None else canonical_email(decrypted.person.email) or ""

    async def is_key_spent(self, cached_event: CachedEvent, key: str, values: Mapping[str, str]) -> bool:
        """Whether the key belongs to an order that has ended unpaid, or is not for the form's person."""
        # `public_ids` derives the command id from the key.
        prior = await self._queries.decision(cached_event.public_ids.of(key[:_KEY_MAX_CHARS]))
        if prior is None:
            return False
        decision, _ = prior
        if decision.outcome is not Outcome.ACCEPTED:
            return False
        order = await self._queries.registration(decision.subject)
        return order is not None and (
            has_ended_unpaid(order) or await self._names_another_person(values, order)
        )

    def notice(self, order: Registration | None, event: Event, code: str) -> ReservationNotice | None:
        if order is None or event.status is EventStatus.CANCELLED:
            return None
        link = self._signer.link(order.id, order.holder)
        selection = self._selection(order, event.spec, code)
        return ReservationNotice(self._token(order), link, len(order.tickets()), selection)

    async def bank_transfer_checkout_path(self, request: HttpRequest, access: RegistrationAccess) -> str:
        """Return the path at which this browser can reorder the same tickets by bank transfer, or "" if
        that is not possible.
        """
        order = access.registration
        event = access.cached_event.event
        if not offers_transfer(event.spec, self._clock.now_ms()):
            return ""
        # `access.ticket_number` is set if the link covers only one ticket instead of the whole order.
        is_whole_order = access.ticket_number is None
        is_own = is_whole_order and self._read_cookie(request, event.id) == (order.id, order.holder)
        if not (is_own and is_reservation(order) and event.status is EventStatus.OPEN):
            return ""
        selection = self._selection(order, event.spec, "")
        view = await self._queries.event(event.id)
        # If people are waiting, the released seats would go to them instead of to the new order.
        if not selection or view is None or view.waiting:
            return ""
        pools = without_reservation(view, order).pools
        if event_view(event, "en", self._clock.now_ms(), pools, waiting=0, applied_code=None).closed:
            return ""
        query = f"step=details&{selection}&payment={PaymentMethod.TRANSFER}"
        return f"/e/{event.organizer}/{event.spec.slug}?{query}"

    async def release(self, request: HttpRequest, order: Registration, cached_event: CachedEvent) -> bool:
        """Release the order's seats unless it is paid, and return whether they were released.

        The payment status is fetched from the provider first. The release command is refused if the order has
        changed since it was read.
        """
        check_started_ms = self._clock.now_ms()
        record = await self._payments.find_open_checkout(cached_event.event.organizer, order)
        if record is not None:
            was_open = record.value.stage is Stage.OPEN
            payment = (await self._payments.advance(record) if was_open else record).value
            # `looked_ms` is when the status was last fetched. Without a fresh status, the order may be paid.
            is_unknown = was_open and payment.stage is Stage.OPEN and payment.looked_ms < check_started_ms
            if payment.stage is Stage.PAID or is_unknown:
                return False
        key = f"{order.id} version {order.version}"
        link = self._signer.link(order.id, order.holder)
        identity = RequestIdentity("POST /e/{event} replace", link, key, False, Actor.REGISTRANT)
        envelope = self._submitter.envelope(identity, cached_event, ReleaseHold(order.id), key.encode())
        envelope.holder, envelope.version = order.holder, order.version
        outcome = await self._submitter.submit_form(request, envelope, cached_event.partition)
        return isinstance(outcome, DecidedCommand) and outcome.decision.outcome is Outcome.ACCEPTED

    async def _was_made_with(self, order: Registration, key: str) -> bool:
        """Return whether the order was placed with this idempotency key or one derived from it."""
        cached_event = await self._event_cache.find(order.event)
        if not key:
            return False
        for _ in range(KEY_ATTEMPTS_MAX):
            prior = await self._queries.decision(cached_event.public_ids.of(key[:_KEY_MAX_CHARS]))
            if prior is None:
                return False
            decision, _ = prior
            if decision.outcome is Outcome.ACCEPTED and decision.subject == order.id:
                return True
            key = next_idempotency_key(key)
        return False

    async def _names_another_person(self, values: Mapping[str, str], order: Registration) -> bool:
        """Return whether both name and e-mail address differ from the order's.

        A single difference may be a correction.
        """
        name = values.get("name", "").casefold().split()
        email = values.get("email", "").strip()
        if not (name and email):
            return False
        contact = await decrypt_contact(self._vault, order)
        return contact is None or not (
            name == contact.name.casefold().split() or same_email(email, contact.email)
        )

    def _selection(self, order: Registration, spec: EventSpec, code: str) -> str:
        """Build the query string for `ReservationNotice.selection`."""
        if has_code(order) and not code:
            return ""
        counts = Counter(
            QUANTITY_PREFIX + first_step(spec, ticket.ticket_type) for ticket in order.priced_units()
        )
        codes = {"code": code} if has_code(order) else {}
        return urlencode({**counts, **codes, **slot_fields_of(order, spec), "replaces": self._token(order)})

    def _token(self, order: Registration) -> str:
        return self._tag("replaces", order.id, order.holder)

    def _read_cookie(self, request: HttpRequest, event: str) -> tuple[str, int]:
        """The order's id and holder version; an empty id without a valid cookie."""
        match = _COOKIE_VALUE.fullmatch(cookies_of(request.headers).get(_cookie_name(event), ""))
        if match and hmac.compare_digest(match[3], self._tag(event, match[1], int(match[2]))):
            return match[1], int(match[2])
        return "", 0

    def _tag(self, scope: str, order_id: str, holder_version: int) -> str:
        content = f"{scope}\0{order_id}\0{holder_version}".encode()
        return hmac.new(self._key, content, hashlib.sha256).hexdigest()[:_TAG_CHARS]


def is_reservation(order: Registration) -> bool:
    """Return whether this is an unpaid order that a new order may replace.

    Orders by bank transfer never qualify, because the money may already have been sent. Neither do orders
    that were transferred to another person, approved by the organizer, or placed in a `booking` of several
    dates.
    """
    is_untouched = order.payment is not UNSET and not order.payment.paid_minor and not order.former_holders
    return is_untouched and awaits_payment(order) and order.booking is UNSET and not order.approved


def without_reservation(view: EventView, order: Registration) -> EventView:
    """Return the event with the reservation's seats counted as free, unless the waitlist would get them."""
    if view.waiting:
        return view
    ticket_types = (
        view.event.spec.ticket_type(ticket.ticket_type) for ticket in order.places() if ticket.has_place
    )
    reserved = Counter(
        pool for ticket_type in ticket_types if ticket_type is not None for pool in ticket_type.pools
    )
    pools = []
    for pool in view.pools:
        taken = pool.taken - reserved[pool.key]
        # If the organizer has lowered the capacity, fewer seats become free than the reservation holds.
        free_after_release = min(pool.free + reserved[pool.key], pool.capacity - taken)
        pools.append(replace(pool, taken=taken, free=max(pool.free, free_after_release)))
    own_slots = Counter(ticket.slot for ticket in order.places() if ticket.slot and ticket.has_place)
    return replace(view, pools=tuple(pools), slots_taken=Counter(view.slots_taken) - own_slots)


def has_code(order: Registration) -> bool:
    return bool(order.access_code) or any(
        ticket.code is not UNSET for ticket in order.tickets_and_donations()
    )


def code_uses_of(reservation: Registration | None, code: str) -> int:
    """How many uses of the code with this hash become free when the reservation is replaced."""
    if reservation is None:
        return 0
    return sum(ticket.code == code for ticket in reservation.tickets_and_donations())


def has_ended_unpaid(order: Registration | None) -> bool:
    """Whether an online order has expired or was replaced, so that ordering again is no mistake."""
    if order is None or order.status not in (RegistrationStatus.CANCELLED, RegistrationStatus.EXPIRED):
        return False
    return order.payment is not UNSET and order.payment.method is PaymentMethod.ONLINE


def next_idempotency_key(key: str) -> str:
    """Return the idempotency key for another attempt after a refusal: "abc", then "abc~2", then "abc~3".

    It is computed from the previous key, so that repeating both attempts registers only once.
    """
    base, _, number = key[:200].partition("~")
    return f"{base}~{int(number) + 1 if re.fullmatch('[0-9]{1,6}', number) else 2}"


def _cookie_name(event: str) -> str:
    return f"unpaid_{event}"
