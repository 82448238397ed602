"""Lists the refunds that an organizer sends by bank transfer: one for each payer and account.

Suppose that Ada booked three occurrences of a series together at €20 each, and cancels. Each occurrence is an
event with a registration of its own, which gives three `RefundPart`s of €20. They form one `BankRefund` of
€60, which appears in the list of each of the three events.

The list covers refunds that are owed or already in an unsent refund file (a SEPA batch for the bank), but not
money that the organizer may still keep as a fee.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Container, Iterator, Mapping, Sequence
from contextlib import suppress
from enum import StrEnum
from typing import NamedTuple, Protocol

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import PaymentState, Registration, RegistrationStatus
from veltrix.features.payments.bank.organizer_accounts import organizer_iban
from veltrix.features.payments.bank.refund_account_store import BankAccount
from veltrix.features.payments.bank.refund_accounts import (
    Payer,
    RefundAccounts,
    RefundRoute,
    entries_with,
    is_other_account,
    other_accounts,
)
from veltrix.features.payments.bank.refund_file_records import PendingEntry, RefundFileStore
from veltrix.features.payments.bank.sepa import is_sepa_name, needs_address
from veltrix.features.payments.bank.unconfirmed_refunds import UnconfirmedRefunds
from veltrix.features.registrations.booked_occurrences import BookedOccurrence, BookingLookup
from veltrix.formats.formatting.postal_addresses import PostalAddress
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.ports.errors import Unavailable
from veltrix.ports.people_search import PeopleQuery, PeopleSearch
from veltrix.ports.queries import Filter, Queries


class OrganizerAddresses(Protocol):
    async def postal_address(self, organizer: str) -> PostalAddress | None:
        """Return the organizer's address, or None unless street, town and country are known."""
        ...


class RefundObstacle(StrEnum):
    """Why a refund cannot go into a file. `no_account` or `no_name`: the payer's account or its holder must
    be entered. `own_account`: it is the account that pays, so another one must be entered. `no_address`: a
    bank is outside the EEA, and your invoice details lack your address."""

    NO_ACCOUNT = "no_account"
    NO_NAME = "no_name"
    OWN_ACCOUNT = "own_account"
    NO_ADDRESS = "no_address"


def find_obstacle(
    event: Event, account: BankAccount | None, address: PostalAddress | None
) -> RefundObstacle | None:
    """Return the reason why a refund cannot go into a file, if any. `address` is the organizer's."""
    if account is None:
        return RefundObstacle.NO_ACCOUNT
    if account.iban == organizer_iban(event):
        return RefundObstacle.OWN_ACCOUNT
    if not is_sepa_name(account.holder):
        return RefundObstacle.NO_NAME
    if address is None and needs_address(organizer_iban(event), account.iban):
        return RefundObstacle.NO_ADDRESS
    return None


class RefundPart(NamedTuple):
    """One registration's share of a bank transfer."""

    occurrence: BookedOccurrence
    routes: list[RefundRoute]
    """The refunded payments, each with its payer and account."""
    amount_minor: int
    account: BankAccount | None
    pending: PendingEntry | None
    """The entry of the unsent refund file that contains this part, if any."""
    is_unconfirmed: bool
    """Whether the refund may already have been sent before a backup was restored."""

    @property
    def payer(self) -> Payer:
        return self.routes[0].payer

    @property
    def is_for_previous_holder(self) -> bool:
        return self.payer.contact.order != order_of(self.occurrence.registration)

    @property
    def transfer_key(self) -> tuple[str, str, str]:
        """The key that groups parts into one bank transfer: payer ("" for the current holder), IBAN and
        file.
        """
        return (
            self.payer.contact.order if self.is_for_previous_holder else "",
            "" if self.account is None else self.account.iban,
            "" if self.pending is None else self.pending.file.id,
        )


class BankRefund(NamedTuple):
    """One bank transfer, and the registration that it is listed with."""

    registration: Registration
    parts: list[RefundPart]
    obstacle: RefundObstacle | None

    @property
    def amount_minor(self) -> int:
        return sum(part.amount_minor for part in self.parts)

    @property
    def paid_from(self) -> list[BankAccount]:
        """The accounts that paid, if the refund goes to another one."""
        return other_accounts(self.parts[0].account, (route for part in self.parts for route in part.routes))

    @property
    def is_unconfirmed(self) -> bool:
        return any(part.is_unconfirmed for part in self.parts)

    @property
    def has_unknown_payer(self) -> bool:
        return any(route.has_unknown_payer for part in self.parts for route in part.routes)

    @property
    def is_to_other_account(self) -> bool:
        return is_other_account(
            self.parts[0].account, [route for part in self.parts for route in part.routes]
        )


class BankRefundList:
    def __init__(
        self,
        queries: Queries,
        series_reader: SeriesReader,
        bookings: BookingLookup,
        accounts: RefundAccounts,
        files: RefundFileStore,
        unconfirmed: UnconfirmedRefunds,
        addresses: OrganizerAddresses,
        people: PeopleSearch,
    ) -> None:
        self._queries = queries
        self._series_reader = series_reader
        self._bookings = bookings
        self._accounts = accounts
        self._files = files
        self._people = people
        self._unconfirmed = unconfirmed
        self.addresses = addresses

    async def refunds_not_in_files(
        self, event: Event, can_see: Callable[[str], bool]
    ) -> AsyncIterator[BankRefund]:
        """Yield all refunds of the event that are not in a refund file yet."""
        # Reload the cached IBANs of the organizer's own accounts.
        await self._accounts.organizer_accounts.refresh(event.organizer)
        after: int | None = -1
        while after is not None:
            page, after = await self.page(event, can_see, after, limits.PAGE_MAX_ROWS)
            for refund in page:
                if not refund.parts[0].pending:
                    yield refund

    async def page(
        self, event: Event, can_see: Callable[[str], bool], after: int, limit: int
    ) -> tuple[list[BankRefund], int | None]:
        """Return the refunds of up to `limit` registrations after the arrival number `after`, and the next
        page's cursor.

        A refund includes the booking's other occurrences if `can_see` accepts their event ids. If a booking
        has several registrations for this event, a part that they share is listed only with the first to
        arrive.
        """
        filters = [Filter(event.id, payments=frozenset({PaymentState.REFUND_OWED}))]
        if not await self._series_reader.is_sold_individually(event):
            # In a series that is sold as a whole, this occurrence may have kept all its money as the
            # cancellation fee while other occurrences still owe a refund.
            filters.append(Filter(event.id, frozenset({RegistrationStatus.CANCELLED})))
        by_arrival = {
            registration.arrival: registration
            for criteria in filters
            for registration in await self._registrations(criteria, after, limit)
        }
        page = [by_arrival[arrival] for arrival in sorted(by_arrival)[:limit]]
        bookings = {
            registration.id: await self._booking(event, registration, can_see) for registration in page
        }
        preceding_in_booking = {
            registration.id: [
                other
                for other, _ in bookings[registration.id]
                if other.event == event.id
                and other.arrival < registration.arrival
                and any(criteria.matches(other) for criteria in filters)
            ]
            for registration in page
        }
        for preceding in preceding_in_booking.values():
            for other in preceding:
                if other.id not in bookings:  # the registration is on an earlier page
                    bookings[other.id] = await self._booking(event, other, can_see)
        parts = await self._parts(
            {booked.registration.id: booked for booking in bookings.values() for booked in booking}
        )
        refunds = []
        address = await self.addresses.postal_address(event.organizer)
        for registration in page:
            already_listed = {
                (part.occurrence.registration.id, part.transfer_key)
                for other in preceding_in_booking[registration.id]
                for transfer in _group_into_transfers(bookings[other.id], parts)
                for part in transfer
            }
            for transfer in _group_into_transfers(bookings[registration.id], parts):
                unlisted_parts = [
                    part
                    for part in transfer
                    if (part.occurrence.registration.id, part.transfer_key) not in already_listed
                ]
                if unlisted_parts:
                    obstacle = find_obstacle(event, unlisted_parts[0].account, address)
                    refunds.append(BankRefund(registration, unlisted_parts, obstacle))
        return refunds, (page[-1].arrival if len(page) == limit else None)

    async def _registrations(self, criteria: Filter, after: int, limit: int) -> list[Registration]:
        """Load matching registrations.

        The order rows are tried first, because the fallback query has to decode every registration. The
        search ignores `after`, so its result is used only if it contains all matches.
        """
        with suppress(Unavailable):
            result = await self._people.find(PeopleQuery(criteria, limit=limit))
            if result.complete and result.total <= limit:
                loaded = [
                    await self._queries.registration(registration_id)
                    for registration_id in result.registrations
                ]
                return [
                    registration
                    for registration in loaded
                    if registration and registration.arrival > after and criteria.matches(registration)
                ]
        return await self._queries.registrations(criteria, after, limit)

    async def _booking(
        self, event: Event, registration: Registration, can_see: Callable[[str], bool]
    ) -> list[BookedOccurrence]:
        """Return the registration's occurrence, followed by those booked with it and paid to the same
        account.
        """
        others = [
            other
            for other in await self._bookings.occurrences_of(registration)
            if other.registration.id != registration.id
            and can_see(other.event.id)
            and organizer_iban(other.event) == organizer_iban(event)
        ]
        return [BookedOccurrence(registration, event), *others]

    async def _parts(self, occurrences: Mapping[str, BookedOccurrence]) -> dict[str, list[RefundPart]]:
        """Return the refund parts that are owed or in a file, by registration id."""
        routes = dict[str, list[RefundRoute]]()
        for route in await self._accounts.routes(list(occurrences.values())):
            if route.line.refundable_minor:
                routes.setdefault(route.line.registration, []).append(route)
        pending = await self._files.pending_entries(
            occurrences[registration_id] for registration_id in routes
        )
        # First the parts that are in files, with the account and amount stored there, then those still owed.
        entries = [pending_entry for pending_entries in pending.values() for pending_entry in pending_entries]
        parts: dict[str, list[RefundPart]] = {registration_id: [] for registration_id in occurrences}
        for pending_entry, account in zip(
            entries, await self._accounts.accounts_in_files(entries), strict=True
        ):
            registration_id = pending_entry.entry.registration
            if entry_routes := [
                route for route in routes[registration_id] if entries_with(route.line, [pending_entry])
            ]:
                occurrence = occurrences[registration_id]
                amount_minor = pending_entry.entry.amount_minor
                is_unconfirmed = await self._unconfirmed.is_file_unconfirmed(pending_entry.file)
                parts[registration_id].append(
                    RefundPart(
                        occurrence=occurrence,
                        routes=entry_routes,
                        amount_minor=amount_minor,
                        account=account,
                        pending=pending_entry,
                        is_unconfirmed=is_unconfirmed,
                    )
                )
        unconfirmed = await self._unconfirmed.payments(
            [occurrences[registration_id] for registration_id in routes]
        )
        for registration_id, registration_routes in routes.items():
            # The amount of an unreserved file entry still counts as owed, and would be listed twice.
            if all(pending_entry.entry.reserved for pending_entry in pending[registration_id]):
                parts[registration_id] += _owed_parts(
                    occurrences[registration_id], registration_routes, unconfirmed
                )
        return parts


def _owed_parts(
    occurrence: BookedOccurrence, routes: Sequence[RefundRoute], unconfirmed: Container[tuple[str, str]]
) -> Iterator[RefundPart]:
    """Yield a part per payer and account for the money that is owed and in no file.

    `unconfirmed` holds the (registration id, payment id) pairs that may have been refunded before a restore.
    """
    by_recipient = dict[tuple[str, str], list[RefundRoute]]()
    for route in routes:
        if route.line.owed_minor:
            iban = "" if route.account is None else route.account.iban
            by_recipient.setdefault((route.payer.contact.order, iban), []).append(route)
    for owed_routes in by_recipient.values():
        amount_minor = sum(route.line.owed_minor for route in owed_routes)
        is_unconfirmed = any(
            (route.line.registration, route.line.payment.id) in unconfirmed for route in owed_routes
        )
        yield RefundPart(
            occurrence=occurrence,
            routes=owed_routes,
            amount_minor=amount_minor,
            account=owed_routes[0].account,
            pending=None,
            is_unconfirmed=is_unconfirmed,
        )


def _group_into_transfers(
    booking: Sequence[BookedOccurrence], parts: Mapping[str, list[RefundPart]]
) -> list[list[RefundPart]]:
    """Group a booking's refund parts into bank transfers.

    If the first registration has parts of its own, only the transfers that include these parts are returned.
    """
    transfers = dict[tuple[str, str, str], list[RefundPart]]()
    for registration, _ in booking:
        for part in parts[registration.id]:
            transfers.setdefault(part.transfer_key, []).append(part)
    keys_of_first = {part.transfer_key for part in parts[booking[0].registration.id]}
    return [transfer for key, transfer in transfers.items() if key in keys_of_first or not keys_of_first]
