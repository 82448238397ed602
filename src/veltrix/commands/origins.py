"""Computes an order's `Origin` (hashes of network and mailbox), by which unpaid tickets are limited."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping

from msgspec import UNSET, UnsetType
from starlette.types import Scope

from veltrix.commands.event_cache import CachedEvent
from veltrix.domain.commands import Envelope, Register
from veltrix.domain.orders.registration import Origin, Registration
from veltrix.formatting.email_addresses import mailbox_of
from veltrix.ports.notification.accounts import MailState
from veltrix.ports.vault import Vault
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.web.problems import Problem
from veltrix.web.rate_limits import site_network
from veltrix.web.requests import HttpRequest


class Origins:
    def __init__(
        self,
        vault: Vault,
        client_address: Callable[[Scope, Mapping[bytes, bytes]], str],
        mail_state: Callable[[str], Awaitable[MailState]],
    ) -> None:
        self._mail_state = mail_state
        self._vault = vault
        self._address = client_address

    def network(self, request: HttpRequest, entry: CachedEvent) -> str | UnsetType:
        """The hash of the client's network; unset for organizers, and if the event has no limit."""
        spec = entry.event.spec
        if spec.unpaid_limit is None or spec.payment is None or request.key is not None:
            return UNSET
        return entry.hashes.origin(site_network(self._address(request.scope, request.headers)))

    async def add_to(self, envelope: Envelope, request: HttpRequest, entry: CachedEvent, email: str) -> None:
        """Give a new registration its origin, unless it is free."""
        register, spec = envelope.body, entry.event.spec
        assert isinstance(register, Register)
        if spec.unpaid_limit is not None and any(
            ticket_type.may_cost and ticket_type.key in register.categories for ticket_type in spec.categories
        ):
            register.origin = origin_of(entry, self.network(request, entry), email)
            if register.origin and await self.can_verify(entry):
                register.verifiable = True

    async def can_verify(self, entry: CachedEvent) -> bool:
        """Return whether the organizer's mail works, so that a verification mail can be sent."""
        return await self._mail_state(entry.event.organizer) is MailState.WORKING

    async def for_move(
        self, request: HttpRequest, entry: CachedEvent, registration: Registration
    ) -> Origin | UnsetType:
        """Return an origin for a free registration without one, because a move may give it a price."""
        network = self.network(request, entry)
        if network is UNSET or registration.origin is not UNSET or registration.has_price():
            return UNSET
        (data,) = await decrypt_registrations(self._vault, [registration])
        return origin_of(entry, network, "" if data.person is None else data.person.email)

    async def mailbox(self, entry: CachedEvent, registration: Registration) -> str:
        """The hash of the present contact's mailbox. Raises `Problem` if they were erased."""
        (data,) = await decrypt_registrations(self._vault, [registration])
        if data.person is None:
            raise Problem("person_erased")
        return entry.hashes.origin(mailbox_of(data.person.email))


def origin_of(entry: CachedEvent, network: str | UnsetType, email: str) -> Origin | UnsetType:
    return UNSET if network is UNSET else Origin(network, entry.hashes.origin(mailbox_of(email)))
