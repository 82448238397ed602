"""The unpaid online order of a buyer who comes back from the payment. A new order replaces it.

Only the browser that was sent to the payment may see or replace it, which a signed cookie proves. A form's
key proves nothing: somebody else may have prepared the form.
"""

from __future__ import annotations

import hashlib
import hmac
import re
from collections import Counter
from dataclasses import replace
from typing import Final, NamedTuple
from urllib.parse import urlencode

from msgspec import UNSET

from veltrix.commands.event_cache import CachedEvent
from veltrix.commands.gateway import DecidedCommand
from veltrix.commands.submitter import CommandSubmitter, RequestIdentity
from veltrix.domain import limits
from veltrix.domain.commands import Actor, ReleaseHold
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event, EventSpec, EventStatus
from veltrix.domain.money.pricing import first_step
from veltrix.domain.outcomes import Outcome
from veltrix.domain.registration import PaymentMethod, Registration
from veltrix.domain.rules.bookings import awaits_payment
from veltrix.payments.online.lifecycle import OnlinePayments
from veltrix.payments.online.records import Stage
from veltrix.ports.queries import EventView, Queries
from veltrix.ports.system import Clock
from veltrix.registrations.actions import RegistrationAccess
from veltrix.site.common.forms import QUANTITY_PREFIX
from veltrix.web.requests import HttpRequest

_TAG_CHARS: Final = 32
_COOKIE_VALUE: Final = re.compile(rf"([a-z0-9_]{{1,64}})\.([0-9]{{1,9}})\.([0-9a-f]{{{_TAG_CHARS}}})")


class ReservationNotice(NamedTuple):
    """`selection` is the query that chooses the same tickets and add-ons."""

    id: str
    link: str
    ticket_count: int
    selection: str


class Reservations:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        signer: Signer,
        submitter: CommandSubmitter,
        payments: OnlinePayments,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._signer = signer
        self._submitter = submitter
        self._payments = payments
        self._key = hmac.digest(signer.secret, b"reservations", "sha256")

    def set_cookie_header(self, order: Registration, *, secure: bool) -> tuple[bytes, bytes]:
        """The cookie is not the order's link: it opens nothing once the order is paid."""
        value = f"{order.id}.{order.holder}.{self._tag(order.event, order.id, order.holder)}"
        cookie = f"{_cookie_name(order.event)}={value}; Path=/; Max-Age={limits.RECENT_REGISTRATION_S}"
        return b"set-cookie", f"{cookie}; HttpOnly; SameSite=Lax{'; Secure' if secure else ''}".encode()

    async def last_order(self, request: HttpRequest, event: str) -> Registration | None:
        """The order with which this browser last went to the payment, whatever has become of it."""
        identity, holder = self._read_cookie(request, event)
        order = await self._queries.registration(identity) if identity else None
        return order if order is not None and order.holder == holder else None

    def notice(self, order: Registration | None, event: Event) -> ReservationNotice | None:
        if order is None or not is_reservation(order) or event.status is EventStatus.CANCELLED:
            return None
        link = self._signer.link(order.id, order.holder)
        return ReservationNotice(order.id, link, len(order.tickets()), _selection(order, event.spec))

    async def transfer_path(self, request: HttpRequest, subject: RegistrationAccess) -> str:
        """Where this browser can order the same by bank transfer instead; empty if it cannot."""
        order, event = subject.registration, subject.entry.event
        transfer = None if event.spec.payment is None else event.spec.payment.transfer
        if transfer is None or not transfer.offered(self._clock.now_ms(), event.spec.starts_ms()):
            return ""
        is_own = subject.seat is None and self._read_cookie(request, event.id) == (order.id, order.holder)
        if not (is_own and is_reservation(order) and event.status is EventStatus.OPEN):
            return ""
        query = f"step=details&{_selection(order, event.spec)}&payment={PaymentMethod.TRANSFER}"
        return f"/e/{event.organizer}/{event.spec.slug}?{query}"

    async def release(self, request: HttpRequest, order: Registration, entry: CachedEvent) -> bool:
        """End the order unless it is paid, and return whether it ended. The provider is asked first, and the
        decider refuses if the order has changed since it was read."""
        asked_ms = self._clock.now_ms()
        if (record := await self._payments.opened(entry.event.organizer, order)) is not None:
            was_open = record.value.stage is Stage.OPEN
            payment = (await self._payments.advance(record)).value
            is_unknown = was_open and payment.stage is Stage.OPEN and payment.looked_ms < asked_ms
            if payment.stage is Stage.PAID or is_unknown:
                return False
        key = f"{order.id} version {order.version}"
        link = self._signer.link(order.id, order.holder)
        identity = RequestIdentity("POST /e/{event} replace", link, key, False, Actor.REGISTRANT)
        envelope = self._submitter.envelope(identity, entry, ReleaseHold(order.id), key.encode())
        envelope.holder, envelope.version = order.holder, order.version
        gateway = self._submitter.gateway
        outcome = await gateway.append_and_wait(
            envelope, entry.partition, gateway.wait_default_s, request.trace
        )
        return isinstance(outcome, DecidedCommand) and outcome.decision.outcome is Outcome.ACCEPTED

    def _read_cookie(self, request: HttpRequest, event: str) -> tuple[str, int]:
        """The order's id and holder version; an empty id without a valid cookie."""
        for pair in request.headers.get(b"cookie", b"").decode("latin-1").split(";"):
            name, _, value = pair.strip().partition("=")
            match = _COOKIE_VALUE.fullmatch(value) if name == _cookie_name(event) else None
            if match and hmac.compare_digest(match[3], self._tag(event, match[1], int(match[2]))):
                return match[1], int(match[2])
        return "", 0

    def _tag(self, event: str, order: str, holder: int) -> str:
        content = f"{event}\0{order}\0{holder}".encode()
        return hmac.new(self._key, content, hashlib.sha256).hexdigest()[:_TAG_CHARS]


def is_reservation(order: Registration) -> bool:
    """Whether a new order may replace this one. Never a bank transfer, which may be on its way."""
    is_untouched = order.payment is not UNSET and not order.payment.paid_minor and not order.former_holders
    return is_untouched and awaits_payment(order) and order.booking is UNSET


def without_reservation(view: EventView, order: Registration | None) -> EventView:
    """The event as it is for whoever replaces this order. If others wait, the seats would go to them."""
    if order is None or not is_reservation(order) or view.waiting:
        return view
    categories = (view.event.spec.category(seat.category) for seat in order.active_seats() if seat.has_place)
    own = Counter(pool for category in categories if category is not None for pool in category.pools)
    pools = tuple(
        replace(pool, taken=taken, free=max(pool.free, min(pool.free + own[pool.key], pool.capacity - taken)))
        for pool in view.pools
        for taken in (pool.taken - own[pool.key],)
    )
    return replace(view, pools=pools)


def code_uses_of(order: Registration | None, code: str) -> int:
    """How many uses of the code with this hash become free when the order is replaced."""
    if order is None or not is_reservation(order):
        return 0
    return sum(ticket.code == code for ticket in order.tickets())


def _selection(order: Registration, spec: EventSpec) -> str:
    keys = (first_step(spec, seat.category) for seat in order.active_seats())
    return urlencode(Counter(QUANTITY_PREFIX + key for key in keys))


def _cookie_name(event: str) -> str:
    return f"unpaid_{event}"
