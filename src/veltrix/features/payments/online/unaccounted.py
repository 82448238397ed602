"""Stores online payments and refunds that the payment provider knows, but that match no registration.

Suppose that a buyer pays 50, and then a backup from before the purchase is restored. `takeover.py` compares
the provider's payments with ours, tracks its progress in a `Comparison`, and stores an `Unaccounted` item
with an entry of +50. The organizer settles the item, for example by a refund, which adds an entry of -50.
Settled items are archived for the accounting export.
"""

from __future__ import annotations

from collections import defaultdict
from enum import StrEnum
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.identifiers import command_id
from veltrix.domain.orders.registration import SEATED, Registration
from veltrix.domain.statement import statement_of
from veltrix.features.payments.online.records import PAYMENT_ID_PREFIX, TEST_SUFFIX, PaymentRecord, Stage
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.payment_books import KnownPayment
from veltrix.ports.queries import Queries
from veltrix.ports.system import Entropy

# Only the query for due records spans all organizers. With this time, it returns every scheduled record.
_END_OF_TIME_MS: Final = 2**62
_UNACCOUNTED_LISTED_MAX: Final = 100_000  # in the operators' list, which covers all organizers


class UnaccountedKind(StrEnum):
    """`unknown_payment`: the provider has a payment that is recorded with no registration. `refunded_ticket`:
    the provider has refunded a ticket that is still valid. `excess_refund`: it has refunded money that no
    registration had."""

    UNKNOWN_PAYMENT = "unknown_payment"
    REFUNDED_TICKET = "refunded_ticket"
    EXCESS_REFUND = "excess_refund"


class UnaccountedState(StrEnum):
    """Only `open` waits for the organizer. `refunding` and `assigning` wait for the provider."""

    OPEN = "open"
    REFUNDING = "refunding"
    REFUNDED = "refunded"
    ASSIGNING = "assigning"
    ASSIGNED = "assigned"
    HANDLED = "handled"


class BookEntry(msgspec.Struct, frozen=True):
    """A change in the amount that belongs to no registration.

    `kind` is `payment`, `refund`, `dispute` or `assigned`. `at_ms` is when the change was detected rather
    than when it happened, so that closed accounting months stay unchanged.
    """

    kind: str
    amount_minor: int
    at_ms: int


class Unaccounted(msgspec.Struct):
    """A payment or refund at the provider that does not match our registrations."""

    kind: UnaccountedKind
    payment: str
    """Our id of the payment."""
    provider: str
    provider_id: str
    amount_minor: int
    currency: str
    at_ms: int
    registration: str = ""
    """The id of the registration that the money was for, if known."""
    listed: KnownPayment | None = None
    """The provider's description of an unknown payment."""
    state: UnaccountedState = UnaccountedState.OPEN
    entries: list[BookEntry] = []
    """The history of the money: positive when it arrived, negative when it left."""
    target: str = ""
    """The id of the registration to which the organizer is assigning the payment."""
    refund: str = ""
    """Our id of the refund that the organizer requested. `attempt` counts the requests for it."""
    attempt: int = 1
    detail: str = ""
    """Why that refund failed."""
    reference: str = ""
    """The provider's id of the charge, if `provider_id` identifies only the checkout."""
    account: str = ""
    """The id of the organizer's account at the provider, if known."""

    @property
    def shown_id(self) -> str:
        """The provider's id that is shown to the organizer."""
        return self.reference or self.provider_id

    @property
    def left_minor(self) -> int:
        """The amount that has not been refunded, charged back or assigned."""
        return sum(entry.amount_minor for entry in self.entries)

    def book(self, kind: str, total_minor: int, now_ms: int) -> None:
        """Add an entry, if needed, so that the entries of this kind sum to `total_minor`.

        If refunds of -20 are booked and the total is now -30, this adds -10. Repeating the call adds nothing.
        """
        booked_minor = sum(entry.amount_minor for entry in self.entries if entry.kind == kind)
        if total_minor != booked_minor:
            self.entries.append(BookEntry(kind, total_minor - booked_minor, now_ms))


class Comparison(msgspec.Struct):
    """The progress of comparing the provider's payments from `since_ms` to `until_ms` with our records.

    `after` is the cursor of the next page, and `problem` the last error. A complete comparison is repeated
    for checkouts that may have been open at `until_ms`.
    """

    since_ms: int
    until_ms: int
    after: str = ""
    is_complete: bool = False
    problem: str = ""


def derived_id(provider_id: str) -> str:
    """Derive a payment id from the provider's id, for use when our own id is missing or taken."""
    # `command_id` serves only as a hash here, so its own prefix is replaced.
    return PAYMENT_ID_PREFIX + command_id((provider_id, "taken over")).partition("_")[2]


async def find_payment_record(
    payments: RecordStore[PaymentRecord], organizer: str, provider_payment: KnownPayment
) -> Record[PaymentRecord] | None:
    """Return our record of a provider's payment, if any.

    After a restore, a new checkout can reuse a lost payment's id. The lost one then has a `derived_id`.
    """
    for record_id in (provider_payment.payment, derived_id(provider_payment.id)):
        record = await payments.get(organizer, record_id)
        if (
            record
            and record.value.provider_id == provider_payment.id
            and record.value.stage is not Stage.CLOSED
        ):
            return record
    return None


def has_refunded_ticket(event: Event, registration: Registration) -> bool:
    """Whether a refund made at the provider has lowered a valid ticket's price, or left it unpaid."""
    is_valid = registration.status in SEATED and event.status is not EventStatus.CANCELLED
    is_lowered = is_valid and any(ticket.refunded_minor for ticket in registration.priced_units())
    return is_lowered or statement_of(event, registration).due_minor > 0


class UnaccountedStore:
    """Stores the current items, the archive of settled items, and a comparison for each provider account.

    Current items and comparisons always have a due time, at which a background worker looks at them.
    """

    def __init__(self, documents: Documents, queries: Queries, signer: Signer, entropy: Entropy) -> None:
        self._queries = queries
        self.current = RecordStore(documents, signer, entropy, "unaccounted_payment", Unaccounted)
        self._settled = RecordStore(documents, signer, entropy, "settled_payment", Unaccounted)
        self.comparisons = RecordStore(documents, signer, entropy, "provider_comparison", Comparison)

    async def add(
        self, organizer: str, name: str, value: Unaccounted, now_ms: int, event: str, *, is_due: bool = False
    ) -> None:
        """Store an item under an id derived from `name`, unless it exists.

        A worker looks at the item at once if `is_due`, and otherwise after a day.
        """
        record_id = derived_id(name)
        due_ms = now_ms if is_due else now_ms + limits.DAY_MS
        if await self.get(organizer, record_id) is None:
            await self.current.add(
                self.current.new(organizer, record_id, value, now_ms, event=event, due_ms=due_ms)
            )

    async def get(self, organizer: str, record_id: str) -> Record[Unaccounted] | None:
        return await self.current.get(organizer, record_id) or await self._settled.get(organizer, record_id)

    async def all_current(self, organizer: str) -> list[Record[Unaccounted]]:
        return await self.current.load_all(organizer)

    async def archive(self, record: Record[Unaccounted]) -> None:
        """Move an item to the archive, without the provider's description, which names the payer."""
        value = msgspec.structs.replace(record.value, listed=None)
        document = record.document
        await self._settled.add(self._settled.new(document.organizer, record.id, value, document.created_ms))
        await self.current.remove(document.organizer, record.id)

    async def is_unsettled(self, value: Unaccounted) -> bool:
        """Return whether the item still needs action. Cancelling or repaying a refunded ticket settles it."""
        if value.kind is not UnaccountedKind.REFUNDED_TICKET or value.state is not UnaccountedState.OPEN:
            return value.state in (
                UnaccountedState.OPEN,
                UnaccountedState.REFUNDING,
                UnaccountedState.ASSIGNING,
            )
        registration = await self._queries.registration(value.registration)
        if registration is None or registration.status not in SEATED:
            return False
        view = await self._queries.event(registration.event)
        return view is not None and has_refunded_ticket(view.event, registration)

    async def unsettled(self, organizer: str | None) -> list[list[Record[Unaccounted]]]:
        """Return the unsettled items of an organizer (None: of all organizers) in groups, oldest first.

        The refunded tickets of one payment form a group, which is settled together. Other items stand alone.
        """
        if organizer is None:
            records = list(await self.current.due(_END_OF_TIME_MS, _UNACCOUNTED_LISTED_MAX))
        else:
            records = await self.all_current(organizer)
        records.sort(key=lambda record: (record.value.at_ms, record.id))
        groups = defaultdict[tuple[str, UnaccountedKind, str], list[Record[Unaccounted]]](list)
        for record in records:
            value = record.value
            if await self.is_unsettled(value):
                group_key = value.payment if value.kind is UnaccountedKind.REFUNDED_TICKET else record.id
                groups[record.document.organizer, value.kind, group_key].append(record)
        return list(groups.values())

    async def incomplete_comparisons(self) -> list[Record[Comparison]]:
        records = await self.comparisons.due(_END_OF_TIME_MS, limits.ORGANIZERS_CHECKED_MAX)
        return [record for record in records if not record.value.is_complete]

    async def list_for_accounting(self, organizer: str) -> list[Unaccounted]:
        """Return all items, settled or not, except those of test accounts."""
        records = [*await self.all_current(organizer), *await self._settled.load_all(organizer)]
        # An item is in both stores while it is being archived.
        items = {record.id: record.value for record in records}.values()
        return [item for item in items if not item.account.endswith(TEST_SUFFIX)]

    async def are_comparisons_finished(self, organizer: str, now_ms: int) -> bool:
        """Whether no comparison is due, half done or failing."""
        return all(
            record.value.is_complete
            and not (record.value.after or record.value.problem)
            and record.document.due_ms > now_ms
            for record in await self.comparisons.load_all(organizer)
        )

    async def compare_again(self, organizer: str, now_ms: int) -> None:
        """Repeat completed comparisons now, as a checkout lost in a restore may have been paid since."""
        for record in await self.comparisons.load_all(organizer):
            if record.value.is_complete and not record.value.after:
                await self.comparisons.make_due(record, now_ms)
