"""Decides who gets a refund by bank transfer, and to which account.

If Ada pays for a ticket and passes it on to Bob, Bob is its holder, but a refund goes to Ada, the payer. Each
of them has an `order` id of their own within the one registration. Ada's refund goes to the account that she
entered, else the account that paid, else another account that she has paid from. Once the refund is in a
"file" (a SEPA batch for the bank), its account can no longer be changed.

An account that was derived from history does not record previous holders such as Ada. Their money goes to the
bank account that paid, or to the current holder if that bank account is unknown.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.events.event import Event
from veltrix.domain.history.accounts import is_first_buyer
from veltrix.domain.money.currencies import SEPA_CURRENCY
from veltrix.domain.money.orders import buyer_orders, order_of
from veltrix.domain.orders.registration import Registration
from veltrix.domain.statement import PaymentLine, statement_of
from veltrix.features.payments.bank.organizer_accounts import OrganizerAccounts, organizer_iban
from veltrix.features.payments.bank.refund_account_store import (
    BankAccount,
    EnteredAccount,
    ImportedTransfer,
    RefundAccountStore,
    RegistrationAccountReader,
)
from veltrix.features.payments.bank.refund_file_records import PendingEntry, RefundFileEntry, RefundFileStore
from veltrix.features.payments.bank.sepa import is_sepa_name
from veltrix.features.payments.operations import is_imported_reference
from veltrix.features.registrations.booked_occurrences import BookedOccurrence, BookingLookup
from veltrix.formats.encoding.encryption import Person
from veltrix.formats.formatting.email_addresses import same_email
from veltrix.formats.formatting.name_matching import contains_name
from veltrix.foundation.commands.buyers import BuyerContact, find_buyer, version_when_held
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault

_TransferId = tuple[str, tuple[str, int]]
"""Identifies a bank transfer by its file's id and its entries' `transfer_key`."""


class Payer(NamedTuple):
    """A payer and their known bank accounts. If they were erased, `person` and the accounts are None."""

    contact: BuyerContact
    person: Person | None
    entered_account: BankAccount | None
    """The account that was entered for refunds."""
    paid_from: BankAccount | None
    """The paying account stored with the registration, which is not tied to a particular payment."""
    returned_ibans: frozenset[str] = frozenset()
    """The IBANs from which the bank has returned refunds. They are ignored until they are entered again."""

    def account_for(self, paid_from: BankAccount | None) -> BankAccount | None:
        """The account for the refund of money that came from `paid_from`."""
        account = self.entered_account or paid_from
        return None if account is None or account.iban in self.returned_ibans else account


class RefundRoute(NamedTuple):
    """Where the money of one payment in one registration is refunded to."""

    line: PaymentLine
    """The payment's amounts.

    Of its unrefunded part (`held_minor`), `refundable_minor` no longer pays for a ticket. Of that,
    `sending_minor` is already reserved for a refund.
    """
    payer: Payer
    paid_from: BankAccount | None

    @property
    def has_unknown_payer(self) -> bool:
        """Whether the payment came from a previous holder who was not recorded.

        `payer` is then the current holder.
        """
        return self.payer.contact.order != self.line.payment.payer

    @property
    def bypasses_holder(self) -> bool:
        """Whether the refund goes to an unrecorded previous holder's account, not to the current holder."""
        return (
            self.has_unknown_payer
            and self.paid_from is not None
            and self.paid_from.iban not in self.payer.returned_ibans
        )

    @property
    def account(self) -> BankAccount | None:
        if self.bypasses_holder:
            return self.paid_from
        if self.has_unknown_payer:
            return self.payer.account_for(self.paid_from or self.payer.paid_from)
        return self.payer.account_for(self.paid_from)


class RefundDestination(NamedTuple):
    """The part of a refund that goes to one account."""

    account: BankAccount | None
    amount_minor: int
    paid_from: list[BankAccount]
    """The accounts, other than `account`, that the money came from."""
    is_other_account: bool
    """Whether `account` is not known to have paid all of this money."""
    file: str = ""
    """The id of the refund file that contains this part, if any."""
    is_outdated: bool = False
    """Whether the account in that refund file no longer applies."""


class RefundAccountView(NamedTuple):
    """The destinations of a payer's refunds. Refunds that are already in a file come first."""

    account: BankAccount | None
    """The account of the first destination, or the payer's known account if nothing was paid."""
    destinations: list[RefundDestination]
    is_needed: bool
    """Whether a refund is due. If so, the destinations cover only the amount due."""
    is_fixed: bool
    """Whether the whole refund is in a file, so that the account cannot be changed."""
    refunds_others: bool = False
    """Whether further money, omitted here, goes to a previous holder's account."""


class RefundAccounts:
    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        clock: Clock,
        event_cache: EventCache,
        bookings: BookingLookup,
        accounts: RefundAccountStore,
        by_registration: RegistrationAccountReader,
        files: RefundFileStore,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._event_cache = event_cache
        self._bookings = bookings
        self._accounts = accounts
        self._by_registration = by_registration
        self._files = files
        self.organizer_accounts = OrganizerAccounts(queries, clock)

    async def view(self, registration: Registration, order: str = "") -> RefundAccountView:
        """Return the refund destinations for the buyer of `order` (default: the current holder).

        Covers all occurrences whose refunds are shown as one sum. Raises `Problem` for an unknown order.
        """
        contact = await self._buyer(registration, order)
        occurrences = await self._occurrences_refunded_together(registration, contact)
        routes = await self._routes_of(contact, registration, occurrences)
        view = await self._view(
            contact, occurrences, [route for route in routes if not route.bypasses_holder]
        )
        return view._replace(
            refunds_others=any(route.bypasses_holder and route.line.refundable_minor for route in routes)
        )

    async def _view(
        self, contact: BuyerContact, occurrences: Sequence[BookedOccurrence], routes: Sequence[RefundRoute]
    ) -> RefundAccountView:
        if not routes:
            (payer,) = await self._payers(occurrences[0].event, [contact])
            return RefundAccountView(
                payer.account_for(payer.paid_from), destinations=[], is_needed=False, is_fixed=False
            )
        refundable = [route for route in routes if route.line.refundable_minor]
        if not refundable:
            paid_destinations = _destinations_by_account((route, route.line.held_minor) for route in routes)
            return RefundAccountView(
                paid_destinations[0].account, paid_destinations, is_needed=False, is_fixed=False
            )
        pending = await self._files.pending_entries(occurrences)
        unfiled_destinations = _destinations_by_account(
            (route, route.line.refundable_minor - route.line.sending_minor)
            for route in refundable
            if not _is_in_file(route, pending[route.line.registration])
        )
        destinations = [*await self._destinations_in_files(refundable, pending), *unfiled_destinations]
        return RefundAccountView(
            destinations[0].account if destinations else None,
            destinations,
            is_needed=True,
            is_fixed=not unfiled_destinations,
        )

    async def _destinations_in_files(
        self, routes: Sequence[RefundRoute], pending: Mapping[str, list[PendingEntry]]
    ) -> list[RefundDestination]:
        """Return a destination for each bank transfer in an unsent file that refunds these payments.

        A transfer has one entry per registration. All its entries have the same account, so the first is
        used.
        """
        entries_by_transfer = dict[_TransferId, list[PendingEntry]]()
        routes_by_transfer = dict[_TransferId, list[RefundRoute]]()
        for registration_id, pending_entries in pending.items():
            registration_routes = [route for route in routes if route.line.registration == registration_id]
            for pending_entry in pending_entries:
                entry_routes = [
                    route for route in registration_routes if entries_with(route.line, [pending_entry])
                ]
                if entry_routes:
                    transfer_id = pending_entry.file.id, pending_entry.entry.transfer_key
                    entries_by_transfer.setdefault(transfer_id, []).append(pending_entry)
                    routes_by_transfer.setdefault(transfer_id, []).extend(entry_routes)
        accounts = await self.accounts_in_files([entries[0] for entries in entries_by_transfer.values()])
        destinations = []
        for (transfer_id, entries), account in zip(entries_by_transfer.items(), accounts, strict=True):
            first_entry = entries[0]
            transfer_routes = routes_by_transfer[transfer_id]
            destination = RefundDestination(
                account=account,
                amount_minor=sum(pending_entry.entry.amount_minor for pending_entry in entries),
                paid_from=other_accounts(account, transfer_routes),
                is_other_account=is_other_account(account, transfer_routes),
                file=first_entry.file.id,
                is_outdated=account is None or await self.is_account_outdated(first_entry.entry),
            )
            destinations.append(destination)
        return destinations

    async def is_account_outdated(self, entry: RefundFileEntry) -> bool:
        """Whether the entry's account was entered before an address correction, perhaps by a stranger."""
        if not entry.account.entered:
            return False
        registration = await self._queries.registration(entry.registration, deleted=True)
        assert registration is not None, "registrations are never removed"
        payer = await self.payer_of(registration, entry.payer)
        if not payer.is_holder:
            return payer.person != entry.person
        # `corrected` lists the holder versions that began with an address correction.
        return any(holder > entry.account.holder for holder in payer.registration.corrected or ())

    async def enter(
        self, registration: Registration, account: BankAccount, order: str = "", *, by_organizer: bool = False
    ) -> None:
        """Store the account of the buyer of `order`, by default of the present holder. Raises `Problem`
        not_found, person_erased, refund_in_file or invalid_body."""
        if (await self.view(registration, order)).is_fixed:
            raise Problem("refund_in_file")
        contact = await self._buyer(registration, order)
        now_ms = self._clock.now_ms()
        occurrences = await self._occurrences_refunded_together(registration, contact)
        organizer = occurrences[0].event.organizer
        if any(account.iban == organizer_iban(occurrence.event) for occurrence in occurrences):
            raise invalid_body(FieldFault("/iban", "organizers_iban"))
        (person,) = await decrypt_payloads(self._vault, contact.registration.event, [contact.payload])
        if person is None:
            raise Problem("person_erased")
        routes = await self._routes_of(contact, registration, occurrences)
        paid_from = other_accounts(account, (route for route in routes if not route.bypasses_holder))
        entered = EnteredAccount(
            account,
            person.email,
            tuple(other.iban for other in paid_from),
            by_organizer,
            in_registrations=False,
        )
        if not await self._accounts.save_entered(
            organizer, contact.order, contact.payload.key_id, entered, now_ms
        ):
            raise Problem("person_erased")
        await self._accounts.forget_returned(organizer, contact.order, account.iban)
        view = await self.view(registration, order)  # a file may have been made meanwhile
        if view.is_fixed and view.account != account:
            raise Problem("refund_in_file")

    async def owner_of(self, registration: Registration, account: BankAccount) -> str | None:
        """Identify the payer of a bank transfer by its account, when the payment reference identifies no
        holder.

        Returns the order id of the ticket holder who has paid from the account before, or else whose name
        matches the account holder. The earliest holder wins, because a later holder can enter any name.
        Returns None without a match, or if the registration has had only one holder.
        """
        if registration.account is UNSET or not registration.account.buyers:
            return None
        orders = buyer_orders(registration)
        event = (await self._event_cache.find(registration.event)).event
        payer_by_reference = {payment.reference: payment.payer for payment in registration.account.payments}
        account_by_reference = await self._paying_accounts(event, payer_by_reference.keys() - {""})
        matching_orders = {
            payer_by_reference[reference]
            for reference, other in account_by_reference.items()
            if other.iban == account.iban
        }
        if not matching_orders:
            contacts = [await find_buyer(self._queries, registration, order) for order in orders]
            matching_orders = {
                payer.contact.order
                for payer in await self._payers(event, [contact for contact in contacts if contact])
                if payer.person is not None and contains_name(account.holder, payer.person.name)
            }
        return next((order for order in orders if order in matching_orders), None)

    async def references_without_transfer(self, organizer: str, references: Collection[str]) -> list[str]:
        """The references of payments whose bank transfer is not stored."""
        stored = await self._accounts.transfers(organizer, references)
        return [reference for reference in references if reference not in stored]

    async def save_incoming_transfer(
        self, registration: Registration, reference: str, transfer: ImportedTransfer
    ) -> None:
        """Store the bank transfer behind the registration's payment with this reference."""
        event = (await self._event_cache.find(registration.event)).event
        now_ms = self._clock.now_ms()
        payments = statement_of(event, registration).arrivals
        order = next((payment.payer for payment in payments if payment.reference == reference), "")
        contact = await self.payer_of(registration, order)
        await self._accounts.save_paying(event.organizer, reference, contact.payload.key_id, transfer, now_ms)

    async def routes(self, occurrences: Sequence[BookedOccurrence]) -> list[RefundRoute]:
        """Return a route for each payment of these registrations that would be refunded by bank transfer.

        All registrations must belong to one organizer.
        """
        lines_with_payer = [
            (line, await self.payer_of(occurrence.registration, line.payment.payer))
            for occurrence in occurrences
            for line in transfer_lines(occurrence)
        ]
        if not lines_with_payer:
            return []
        event = occurrences[0].event
        payers = await self._payers(event, [contact for _, contact in lines_with_payer])
        account_by_reference = await self._paying_accounts(
            event, {line.payment.reference for line, _ in lines_with_payer} - {""}
        )
        paying_account_by_order = {
            contact.order: account_by_reference[line.payment.reference]
            for line, contact in lines_with_payer
            if line.payment.reference in account_by_reference and contact.order == line.payment.payer
        }
        routes = []
        for (line, contact), payer in zip(lines_with_payer, payers, strict=True):
            paid_from = account_by_reference.get(line.payment.reference)
            is_payer_known = contact.order == line.payment.payer  # otherwise `contact` is the current holder
            if is_payer_known:
                paid_from = paid_from or payer.paid_from or paying_account_by_order.get(contact.order)
                if paid_from and payer.person and not is_sepa_name(paid_from.holder):
                    # The bank statement gave no usable name for the account's holder.
                    paid_from = BankAccount(payer.person.name, paid_from.iban)
            elif paid_from is None:  # and the payer is an unrecorded previous holder
                paid_from = await self._first_buyers_account(event, contact.registration, line)
            routes.append(RefundRoute(line, payer, None if payer.person is None else paid_from))
        return routes

    async def _paying_accounts(self, event: Event, references: Collection[str]) -> dict[str, BankAccount]:
        paying = await self._accounts.paying(event.organizer, references)
        return {
            reference: account
            for reference, account in paying.items()
            if await self._exclude_organizer_account(event, account)
        }

    async def _exclude_organizer_account(
        self, event: Event, paid_from: BankAccount | None
    ) -> BankAccount | None:
        """Return `paid_from`, or None if the organizer's own account was stored as the payer's."""
        if paid_from is None or paid_from.iban in await self.organizer_accounts.ibans(event):
            return None
        return paid_from

    async def _first_buyers_account(
        self, event: Event, registration: Registration, line: PaymentLine
    ) -> BankAccount | None:
        """Return the paying account of the first holder's imported payment, as stored by registration.

        Returns None for any other payment, or if the account is unknown.
        """
        payment = line.payment
        if not is_imported_reference(payment.reference) or not is_first_buyer(registration, payment.payer):
            return None
        # Holder version 1 is the original buyer.
        (stored,) = await self._by_registration.of_holders(event.organizer, [(registration, 1)])
        return await self._exclude_organizer_account(event, stored.paid_from)

    async def payer_of(self, registration: Registration, order: str) -> BuyerContact:
        """Return the buyer of an order, or the current holder if the buyer is unknown."""
        contact = await find_buyer(self._queries, registration, order)
        return contact or await self._buyer(registration, order="")

    async def accounts_in_files(self, entries: Sequence[PendingEntry]) -> list[BankAccount | None]:
        """The account of each entry; None if its payer was erased."""
        accounts = await self._accounts.decrypt(
            {
                index: (entry.event or file.document.event, entry.registration, entry.account)
                for index, (file, entry) in enumerate(entries)
            }
        )
        return [accounts.get(index) for index in range(len(entries))]

    async def _buyer(self, registration: Registration, order: str) -> BuyerContact:
        contact = await find_buyer(self._queries, registration, order or order_of(registration))
        if contact is None:
            raise Problem("not_found")
        return contact

    async def _occurrences_refunded_together(
        self, registration: Registration, contact: BuyerContact
    ) -> list[BookedOccurrence]:
        """Return the registrations of a series that share one refund.

        A previous holder's refund is not shared.
        """
        if contact.order == order_of(registration):
            return await self._bookings.refund_group(registration)
        return [BookedOccurrence(registration, (await self._event_cache.find(registration.event)).event)]

    async def _routes_of(
        self, contact: BuyerContact, registration: Registration, occurrences: Sequence[BookedOccurrence]
    ) -> list[RefundRoute]:
        """The routes of one buyer's money in these registrations."""
        is_current_holder = contact.order == order_of(registration)
        order_by_registration = {
            other.id: order_of(other) if is_current_holder else contact.order for other, _ in occurrences
        }
        routes = await self.routes(occurrences)
        if any(route.account is None for route in routes):  # another occurrence's payment may have one
            booking = await self._bookings.occurrences_of(registration)
            if others := [other for other in booking if other.registration.id not in order_by_registration]:
                routes = await self.routes([*occurrences, *others])
        return [
            route
            for route in routes
            if route.payer.contact.order == order_by_registration.get(route.line.registration)
        ]

    async def _payers(self, event: Event, contacts: Sequence[BuyerContact]) -> list[Payer]:
        """Load each contact's personal data and bank accounts."""
        organizer = event.organizer
        person_by_key = dict[str, Person | None]()
        for event_id in dict.fromkeys(contact.registration.event for contact in contacts):
            payloads = {
                contact.payload.key_id: contact.payload
                for contact in contacts
                if contact.registration.event == event_id
            }
            people = await decrypt_payloads(self._vault, event_id, [*payloads.values()])
            person_by_key.update(zip(payloads, people, strict=True))
        entered_by_order = await self._accounts.entered(organizer, {contact.order for contact in contacts})
        holders = [(contact.registration, version_when_held(contact)) for contact in contacts]
        payers = []
        stored_accounts = await self._by_registration.of_holders(organizer, holders)
        for contact, stored in zip(contacts, stored_accounts, strict=True):
            person = person_by_key[contact.payload.key_id]
            entered = entered_by_order.get(contact.order)
            paid_from = await self._exclude_organizer_account(event, stored.paid_from)
            if person is None:
                payers.append(Payer(contact, person=None, entered_account=None, paid_from=None))
            elif entered is not None and not entered.in_registrations:
                # An account that was entered under another e-mail address may be a stranger's.
                account = entered.account if same_email(entered.email, person.email) else None
                payers.append(Payer(contact, person, account, paid_from))
            else:
                # Correcting an address raises the holder version, and invalidates the entered account.
                is_corrected = contact.holder != version_when_held(contact)
                payers.append(Payer(contact, person, None if is_corrected else stored.entered, paid_from))
        returned_by_order = await self._accounts.returned(organizer, {contact.order for contact in contacts})
        return [
            payer._replace(returned_ibans=returned_by_order.get(payer.contact.order, frozenset()))
            for payer in payers
        ]


def transfer_lines(occurrence: BookedOccurrence) -> list[PaymentLine]:
    """The payments of a registration that would be refunded by bank transfer."""
    account = occurrence.registration.account
    if (
        occurrence.registration.payment is UNSET
        or (account is not UNSET and not account.payments)
        or (statement := occurrence.statement).currency != SEPA_CURRENCY
    ):
        return []
    return [
        line for line in statement.payments if line.refund_source is MoneySource.TRANSFER and line.held_minor
    ]


def entries_with(line: PaymentLine, pending: Iterable[PendingEntry]) -> list[PendingEntry]:
    """Return the file entries that include this payment. An entry that names none includes all."""
    return [
        pending_entry
        for pending_entry in pending
        if not pending_entry.entry.payments or line.payment.id in pending_entry.entry.payments
    ]


def other_accounts(account: BankAccount | None, routes: Iterable[RefundRoute]) -> list[BankAccount]:
    """The accounts that paid, except the one that the refund goes to."""
    paying = {route.paid_from.iban: route.paid_from for route in routes if route.paid_from is not None}
    return [other for iban, other in paying.items() if account is not None and iban != account.iban]


def is_other_account(account: BankAccount | None, routes: Sequence[RefundRoute]) -> bool:
    """Whether some of the money came from an account other than `account`, or from an unknown payer's
    unknown account.
    """
    is_unverified = any(route.has_unknown_payer and route.paid_from is None for route in routes)
    return account is not None and (is_unverified or bool(other_accounts(account, routes)))


def _destinations_by_account(amounts: Iterable[tuple[RefundRoute, int]]) -> list[RefundDestination]:
    by_iban = dict[str, list[tuple[RefundRoute, int]]]()
    for route, amount_minor in amounts:
        iban = "" if route.account is None else route.account.iban
        by_iban.setdefault(iban, []).append((route, amount_minor))
    destinations = []
    for parts in by_iban.values():
        routes = [route for route, _ in parts]
        account = routes[0].account
        destination = RefundDestination(
            account=account,
            amount_minor=sum(amount_minor for _, amount_minor in parts),
            paid_from=other_accounts(account, routes),
            is_other_account=is_other_account(account, routes),
        )
        destinations.append(destination)
    return destinations


def _is_in_file(route: RefundRoute, pending: Iterable[PendingEntry]) -> bool:
    """Whether the payment's whole refund is in a file.

    `sending_minor` does not count entries whose money is not reserved yet, so these are checked separately.
    """
    line = route.line
    return line.sending_minor == line.refundable_minor or any(
        not item.entry.reserved for item in entries_with(line, pending)
    )
