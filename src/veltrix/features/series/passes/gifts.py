"""Lets the buyer of a pass withdraw from the purchase after giving the pass away.

The pass is then another person's registration, which the giver may neither read nor change. So the system
submits the command, and the giver learns only whether it was accepted.
"""

from __future__ import annotations

from dataclasses import dataclass

from veltrix.domain import limits
from veltrix.domain.commands import Withdraw
from veltrix.domain.events.event import EventSpec
from veltrix.domain.money.orders import order_of, transferred_registration_ids
from veltrix.domain.orders.registration import ACTIVE, Registration
from veltrix.domain.outcomes import Refusal
from veltrix.domain.passes import giver_may_withdraw, pass_terms_of
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.web.problems import Problem
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock


@dataclass(frozen=True)
class Gifts:
    queries: Queries
    clock: Clock
    commands: SystemCommands

    async def withdrawable(self, access: RegistrationAccess) -> list[Registration]:
        """Return the passes that the caller has given away and may still withdraw from."""
        spec, now_ms = access.cached_event.event.spec, self.clock.now_ms()
        return [
            gift for gift in await self._passes_given_away(access) if giver_may_withdraw(spec, gift, now_ms)
        ]

    async def withdraw(self, access: RegistrationAccess) -> None:
        """Withdraw from the purchase of the unused gifts.

        Raises `Problem` if the caller has only gifts that cannot be withdrawn, and no pass of their own.
        """
        gifts = await self.withdrawable(access)
        # If there is nothing else to withdraw, try the other gifts, so that the caller gets their refusal.
        if not gifts and not holds_pass(access):
            gifts = await self._passes_given_away(access)
        for gift in gifts:
            command = Withdraw(gift.id, by_giver=True)
            name = f"withdraw/{gift.id}/{gift.version}"
            # The version makes sure that the gift has not been passed on again.
            decided = await self.commands.submit_named(
                access.cached_event, command, "card", name, gift.version
            )
            if decided is None or decided.decision.refusal is Refusal.VERSION_CONFLICT:
                raise Problem("unavailable").retry_after(1)
            if decided.decision.refusal:
                raise Problem(decided.decision.refusal)

    async def _passes_given_away(self, access: RegistrationAccess) -> list[Registration]:
        """Return the active passes that others hold, and that are charged to the caller's order."""
        spec, own = access.cached_event.event.spec, access.registration
        # The link of a single ticket belongs to a guest. Otherwise the caller must be a former holder, or
        # have no holder version (the organizer) or the current one.
        is_buyer = access.ticket_number is None and (
            access.former_holder or access.holder in (None, own.holder)
        )
        if not (spec.sells_passes and is_buyer):
            return []
        found = [own]
        for registration in found:  # the list grows, so that further transfers are followed too
            for received_id in transferred_registration_ids(registration):
                if len(found) >= limits.TRANSFERS_FOLLOWED_MAX:
                    break
                if received := await self.queries.registration(received_id):
                    found.append(received)
        return [registration for registration in found if _is_gift_from(access.order, spec, registration)]


def _is_gift_from(order: str, spec: EventSpec, registration: Registration) -> bool:
    """Whether the registration is an active pass that somebody else holds, charged only to this order."""
    if registration.status not in ACTIVE or order_of(registration) == order:
        return False
    if not (pass_terms_of(spec, registration) and registration.account):
        return False
    return {charge.order for charge in registration.account.charges} == {order}


def holds_pass(access: RegistrationAccess) -> bool:
    """Whether the caller still has an active registration of their own."""
    return access.former_holder is None and access.registration.status in ACTIVE
