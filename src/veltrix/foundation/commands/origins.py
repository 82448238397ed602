"""Computes an order's `Origin`: keyed hashes of the client's IP network and of the buyer's mailbox.

An event can limit the unpaid tickets per origin (`unpaid_limit`), so that one visitor cannot reserve all
seats without paying.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping

from msgspec import UNSET, UnsetType
from starlette.types import Scope

from veltrix.domain.commands import Envelope, Register
from veltrix.domain.orders.registration import Origin, Registration
from veltrix.formats.formatting.email_addresses import mailbox_of
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.rate_limits import site_network
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.notification.accounts import MailState
from veltrix.ports.vault import Vault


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

    def network(self, request: HttpRequest, cached_event: CachedEvent) -> str | UnsetType:
        """Return the hash of the client's network, or UNSET if the request has an API key or no limit
        applies.
        """
        spec = cached_event.event.spec
        if spec.unpaid_limit is None or spec.payment is None or request.key is not None:
            return UNSET
        return cached_event.hashes.origin(site_network(self._address(request.scope, request.headers)))

    async def add_to(
        self, envelope: Envelope, request: HttpRequest, cached_event: CachedEvent, email: str
    ) -> None:
        """Set the origin on a `Register` command, if the event has a limit and the tickets may cost money."""
        register = envelope.body
        spec = cached_event.event.spec
        assert isinstance(register, Register)
        if spec.unpaid_limit is not None and any(
            ticket_type.may_cost and ticket_type.key in register.ticket_types
            for ticket_type in spec.ticket_types
        ):
            register.origin = origin_of(cached_event, self.network(request, cached_event), email)
            if register.origin and await self.can_verify(cached_event):
                register.verifiable = True

    async def can_verify(self, cached_event: CachedEvent) -> bool:
        """Return whether the organizer's mail works, so that a verification mail can be sent."""
        return await self._mail_state(cached_event.event.organizer) is MailState.WORKING

    async def for_move(
        self, request: HttpRequest, cached_event: CachedEvent, registration: Registration
    ) -> Origin | UnsetType:
        """Return the origin for a change of ticket type (a move), which may give a free registration a price.

        Return UNSET if no limit applies, or if the registration already has an origin or a price.
        """
        network = self.network(request, cached_event)
        if network is UNSET or registration.origin is not UNSET or registration.has_price():
            return UNSET
        (personal_data,) = await decrypt_registrations(self._vault, [registration])
        return origin_of(
            cached_event, network, "" if personal_data.person is None else personal_data.person.email
        )

    async def mailbox(self, cached_event: CachedEvent, registration: Registration) -> str:
        """Return the hash of the current contact's mailbox. Raises `Problem` if the contact was erased."""
        (personal_data,) = await decrypt_registrations(self._vault, [registration])
        if personal_data.person is None:
            raise Problem("person_erased")
        return cached_event.hashes.origin(mailbox_of(personal_data.person.email))


def origin_of(cached_event: CachedEvent, network: str | UnsetType, email: str) -> Origin | UnsetType:
    return UNSET if network is UNSET else Origin(network, cached_event.hashes.origin(mailbox_of(email)))
