"""Protocols through which lower-level packages use features that they may not import, such as series."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sized
from contextlib import AbstractAsyncContextManager
from typing import NamedTuple, Protocol

from veltrix.domain.commands import Invited, MemberProof
from veltrix.domain.events.event import Event
from veltrix.domain.events.text import Text
from veltrix.domain.figures import Figures
from veltrix.domain.orders.registration import Registration
from veltrix.ports.access import ApiKey


class SeriesReader(Protocol):
    """Read access to series (repeating events). A course is a series that is sold only as a whole.

    Implemented by `series.records.SeriesStore`.
    """

    async def exists(self, organizer: str, series: str) -> bool:
        """Return whether the series exists. An event keeps its series id after the series is dissolved."""

    async def title_of(self, organizer: str, series: str) -> Text | None:
        """Return the series' own title, or None if the series does not exist."""

    async def events_of(self, organizer: str, series: str) -> list[str]:
        """Return the ids of a series' events, or none if the series does not exist."""

    async def series_ids_by_event(self, organizer: str) -> dict[str, str]:
        """Map event ids to series ids, for the organizer's events that belong to a series."""

    async def course_events(self, event: Event, *, limit: int = 0) -> Mapping[str, Event]:
        """Return the events of this event's course by id, or an empty mapping if it is not part of a course.

        A non-zero `limit` limits the result to that many of the earliest events.
        """

    async def first_of_course(self, event: Event) -> Event | None:
        """Return the first event of this event's course, or None if the event is sold individually."""

    async def is_sold_individually(self, event: Event) -> bool:
        """Whether the public can book or cancel the event individually, not only with its course."""


class OrderFigures(Protocol):
    """Implemented by `registrations.order_rows.reader.OrderRows`."""

    async def events_needing_attention(self, organizer: str) -> tuple[list[str], bool]:
        """Return the events whose orders may cause tasks, and whether the list is complete."""

    async def total_figures(self, event: str) -> Figures:
        """Return the figures of an event's orders, without those in test mode."""


class RefundMails(Protocol):
    """Implemented by `payments.online.announced_refunds.AnnouncedRefunds`."""

    async def suppress_refund_mail(self, organizer: str, registration: Registration) -> None:
        """Send no mail for the registration's next online refunds, because another mail announces them."""


class OtherRefundAccount(NamedTuple):
    """An account that was entered for an order's refunds, although the order was paid from other accounts."""

    entered_ms: int
    iban: str
    paid_from: tuple[str, ...]
    by_organizer: bool


class RefundAccounts(Protocol):
    """Implemented by `payments.bank.refund_account_store.RefundAccountStore`."""

    async def other_accounts(self, organizer: str, registration: Registration) -> list[OtherRefundAccount]:
        """Return the accounts entered for the current holder, or for a previous holder who is not erased."""


class RebookedRefundAccounts(Protocol):
    """Implemented by `upgrades.refund_accounts.AccountsByRegistration`."""

    async def copy_to_rebooking(
        self, organizer: str, original: Registration, rebooked: Registration, now_ms: int
    ) -> None:
        """Keep the refund accounts when tickets move to a registration for another date."""


class OnlineSales(Protocol):
    """Checks for online payment support. Implemented by `payments.online.accounts.AccountStore`."""

    async def sells_online(self, organizer: str) -> bool:
        """Whether the organizer has an account for online payments, even if only in test mode."""

    async def accepts_real_payments(self, event: Event) -> bool:
        """Whether buyers can pay for the event online with real money."""


class OrderInvoices(Protocol):
    """Looks up the invoices of orders. Implemented by `invoices.bills.Bills`."""

    async def is_invoiced_elsewhere(self, registration: Registration) -> bool:
        """Return whether the current holder's order has an open invoice that is stored in another
        registration.
        """


class InvitationVerifier(Protocol):
    """Implemented by `invitations.links.InvitationLinks`."""

    async def verify(self, event: Event, link: str, person: str) -> Invited:
        """Verify that the link invites this person, or raise `Problem`."""


class MembershipVerifier(Protocol):
    """Implemented by `memberships.checks.MembershipChecks`."""

    async def verify(self, event: Event, token: str, person: str, kinds: Iterable[str]) -> MemberProof:
        """Verify that the token proves this person's address, and look the address up. Raises `Problem`."""

    async def memberships(self, event: Event, email: str, kinds: Iterable[str]) -> dict[str, int]:
        """Count an address's memberships in each list that these tickets (`Ticket.kind`) require."""

    async def has_list(self, organizer: str, list_id: str) -> bool: ...


class InvitationNumbers(Protocol):
    """Implemented by `invitations.store.InvitationStore`."""

    async def last_number(self, organizer: str, event: str) -> int:
        """Return the event's highest invitation number so far; 0 if nobody was invited."""


class EventRecords(Protocol):
    """Deletes related records along with an event. Implemented by `invitations.removal.InvitationRemoval`."""

    def deleting(self, key: ApiKey, event: Event) -> AbstractAsyncContextManager[None]:
        """Return a context manager to wrap the event's deletion.

        It deletes the records if the deletion succeeds.
        """


class HelperLinks(Protocol):
    """Access to the check-in links of door helpers. Implemented by `door.access.DoorAccess`."""

    async def links_following_event(self, event: Event) -> Sized:
        """Return the helper links whose expiry depends on the event's end."""

    async def extend_link_retention(self, event: Event, ends_ms: int) -> None:
        """Keep the event's links stored until `ends_ms`. Call this before changing the event's end."""
