"""The stored record of an online payment's state at the provider. `lifecycle.py` advances it.

A record begins with the checkout (the provider's payment page), and later collects refunds and any dispute.
The money is booked separately, in the account of each registration that it pays for.

Suppose a payment has a refund of 10 EUR that was paid out, one of 20 EUR that the provider holds back until
the organizer's balance suffices, and one of 5 EUR that we have yet to send. Then `sent_minor` is 1000,
`waiting_minor` 2000, `accepted_minor` 3000, and `refunded_minor` 3500.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from enum import StrEnum
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import Command
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import command_id
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import EncryptedPayload, Registration
from veltrix.features.payments.online.test_mode_provider import TEST_MODE_PROVIDER
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.jobs.system_commands import named_command_id
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.payment_provider import DisputeStatus, ProviderPayment, RefundState
from veltrix.ports.system import Entropy

PAYMENT_ID_PREFIX: Final = "pay_"
TEST_SUFFIX: Final = "-test"
"""Ends the id of a provider account that uses a test key."""
DISPUTE: Final = "dispute"
"""The name of the problem that a dispute awaits the organizer's response."""
LOST_DISPUTE: Final = "lost_dispute"
"""The name of the problem that a lost dispute has left tickets unpaid."""
PART_SEPARATOR: Final = "."
"""Separates the id of a combined refund from the number of a part.

The registrations store these ids, so the parts can be found again if the payment's record is lost.
"""
COMMAND_TOPIC: Final = "online payment"
"""A part of the id of every command that follows from a payment."""
ACCEPTED_REFUND_STATES: Final = frozenset({RefundState.ON_ITS_WAY, RefundState.DONE})
"""The states of refunds that the provider has accepted.

They may still fail: a bank can return money days later.
"""


class Stage(StrEnum):
    """The status of a payment. `waiting`: not yet created at the provider. `paid` and `closed` are final."""

    WAITING = "waiting"
    OPEN = "open"
    PAID = "paid"
    CLOSED = "closed"


class PaymentMode(StrEnum):
    """Whether real money was paid. It is `unknown` if the payment's record does not say."""

    LIVE = "live"
    TEST = "test"
    UNKNOWN = "unknown"


class RefundReason(StrEnum):
    """The reason for a refund: the organizer's decision, a late payment, an overpayment, or cancelled
    tickets."""

    DECIDED = "decided"
    TOO_LATE = "too_late"
    TOO_MUCH = "too_much"
    GIVEN_BACK = "given_back"


class OnlineRefund(msgspec.Struct):
    """A refund at the provider. The account of `registration` has it under the same id."""

    id: str
    amount_minor: int
    reason: RefundReason
    at_ms: int
    registration: str
    state: RefundState = RefundState.REQUESTED
    provider_id: str = ""
    attempt: int = 1
    """The number of the current attempt to request the refund from the provider."""
    detail: str = ""
    """Why the refund failed."""
    recorded: bool = True
    """False if booking the payment was refused, so that its money is in no registration's account."""
    seen: bool = False
    """Whether the refund's failure has been resolved."""
    key: str = ""
    """The idempotency key of the organizer's request."""
    accept_less: bool = False
    """Whether the price of the tickets that stay valid is lowered by the amount."""
    nothing_owed: bool = False
    """Whether the organizer's refund failed but left no debt, as when the money covers tickets again."""
    is_unbooked: bool = False
    """Whether the refund was found at the provider, and is not in the registration's account yet."""
    not_before_ms: int = 0
    """The earliest time at which the provider accepts the refund."""
    awaits_balance: bool = False
    """Whether the provider lacks the funds. The registration's account lists the refund as being sent."""
    is_unannounced: bool = False
    """Whether the refund failed without changing a registration, and our webhook is not queued yet."""
    lacked_balance: bool = False
    """Whether the refund failed while awaiting funds, or was refused for lack of funds."""
    is_external: bool = False
    """Whether the refund was made in the provider's dashboard."""
    ticket_number: int | UnsetType = msgspec.field(default=UNSET, name="seat")
    """The number of the refunded ticket."""

    @property
    def shown_state(self) -> RefundState:
        """The state shown to users: `requested` while it awaits balance, because no money has left."""
        return RefundState.REQUESTED if self.awaits_balance else self.state

    @property
    def order_id(self) -> str:
        """Our id of the refund at the provider, of which this may be one of several parts."""
        return self.id.partition(PART_SEPARATOR)[0]

    @property
    def is_unsettled(self) -> bool:
        """Whether the refund failed and was unresolved when this record was last updated.

        For the current state, use `FailedRefunds`, which also reads the registrations.
        """
        return self.state is RefundState.FAILED and not self.seen


class PaymentRecord(msgspec.Struct):
    """The state of one online payment, stored under our id."""

    registration: str
    provider: str
    language: str
    closes_ms: int
    """When the provider closes the checkout."""
    stage: Stage = Stage.WAITING
    amount_minor: int = 0
    currency: str = ""
    attempt: int = 1
    """Counts the requests to open the checkout."""
    provider_id: str = ""
    """The provider's id of the checkout."""
    url: str = ""
    reference: str = ""
    """The provider's id of the money that was paid."""
    fee_minor: int | None = None
    """The provider's fee, if known."""
    paid_ms: int = 0
    disputed: bool = False
    withdrawn_minor: int = 0
    """The amount that was charged back."""
    problem: str = ""
    """Why the checkout could not be opened."""
    versions: dict[str, int] = {}
    """The latest version at which each registration's money changed. Older reads are stale."""
    looked_ms: int = 0
    """The time of the last poll, or 0 after a webhook."""
    dismissed: list[str] = []
    """The problems that the organizer has dismissed."""
    listed: bool = False
    """Whether the payment is in the index of problems."""
    at_door: bool = False
    """Whether the payer returns to the page of the QR code at the door."""
    refunds: list[OnlineRefund] = []
    dates: dict[str, int] = {}
    """Each registration's share, if the payment is for several occurrences of a series."""
    payer: EncryptedPayload | None = None
    person: str = ""
    """The keyed hash of the payer's e-mail address."""
    told: list[str] = []
    """The registrations that need no refund mail, because one mail covers their whole booking."""
    on_page: bool = False
    """Whether the checkout was started on one of our pages, in `language`."""
    one_mail: bool = False
    """Whether the registrations in `dates` were already confirmed, and one mail reports the payment."""
    orders: dict[str, str] = {}
    """The payer's order id in each registration."""
    transferred: dict[str, int] = {}
    """The shares of other holders' registrations on the payer's invoice.

    These registrations get no checkout, so that their holders can pay too.
    """
    refunds_unread: bool = False
    """Whether the provider may have refunds that are not booked here."""
    is_abandoned: bool = False
    """Whether the checkout is unwanted but cannot be closed.

    It then holds no seats, has no `url`, and is polled until it expires or is paid.
    """
    return_url: str = ""
    """The shop to which the payer is redirected."""
    announced_dispute: tuple[bool, int] = (False, 0)
    """The values of `disputed` and `withdrawn_minor` in our last webhook."""
    dispute_changes: int = 0
    """The number of our webhooks about the dispute."""
    had_webhook: bool = False
    """Whether a provider's webhook about this payment was accepted."""
    respond_by_ms: int = 0
    """The deadline of an unanswered dispute."""
    reported_status: DisputeStatus | None = None
    """The dispute's status as the provider last reported it."""
    announced_status: DisputeStatus | None = None
    """The value of `reported_status` when the dispute was last checked for changes to announce."""
    is_old_dispute: bool = False
    """Whether the dispute predates recorded chargebacks, and may have been entered as a manual refund."""
    has_unpaid_tickets: bool = False
    """Whether a lost dispute left valid tickets, or past days of a cancelled course, unpaid."""
    account: str = ""
    """The id of the organizer's account at the provider, or empty if it was not stored."""
    needs_reversal: bool = False
    """Whether this is a test payment that may still be in the books as real money."""

    @property
    def account_id(self) -> str:
        return self.account or self.provider

    @property
    def is_test(self) -> bool:
        """Whether a real provider's test key was used. For the built-in simulation, see `in_test_mode`."""
        return self.account.endswith(TEST_SUFFIX)

    @property
    def mode(self) -> PaymentMode:
        if self.is_test or self.in_test_mode:
            return PaymentMode.TEST
        # Old records have no `account`, but the id prefix of a Stripe checkout reveals its mode.
        if self.account or self.provider_id.startswith("cs_live_"):
            return PaymentMode.LIVE
        return PaymentMode.UNKNOWN

    @property
    def has_test_id(self) -> bool:
        """Whether the checkout has the id prefix of Stripe's test mode."""
        return self.provider_id.startswith("cs_test_")

    def set_mode(self, *, is_test: bool | None) -> None:
        """Complete an old record that does not say whether it was a test. With None, that stays unknown.

        The mode is stored as a suffix of `account`. An old test was booked as real money, and needs reversal.
        """
        if is_test is not None and not self.account:
            self.account = self.provider + TEST_SUFFIX if is_test else self.provider
            self.needs_reversal = is_test

    @property
    def in_test_mode(self) -> bool | UnsetType:
        """True in the built-in test mode, and otherwise UNSET, as commands expect it."""
        return True if self.provider == TEST_MODE_PROVIDER else UNSET

    @property
    def has_unread_webhook(self) -> bool:
        """Whether a webhook about the open checkout arrived since the last poll, usually because it was
        paid.
        """
        return self.stage is Stage.OPEN and self.had_webhook and not self.looked_ms

    @property
    def is_settled(self) -> bool:
        """Whether the payment was polled after its last webhook, and has no refund, dispute or reversal."""
        has_dispute = self.dispute_status is not None or self.withdrawn_minor > 0
        return bool(self.looked_ms) and not (
            self.refunds or self.refunds_unread or has_dispute or self.needs_reversal
        )

    def belongs_to_current_holder(self, registration: Registration) -> bool:
        """Whether the checkout belongs to the current holder, i.e. there was no transfer since it began.

        Otherwise it has the previous holder's address and link, and its money counts as theirs.
        """
        order = order_of(registration)
        return self.orders.get(registration.id, order) == order

    def note_decision(self, command: DecidedCommand) -> Registration | None:
        """Remember the registration's version after a command of ours, and return the registration."""
        updated = command.registration
        if updated is not None:
            self.note_version(updated.id, updated.version)
        return updated

    def note_version(self, registration: str, version: int) -> None:
        """Remember that a registration's money changed with this version."""
        self.versions[registration] = max(self.versions.get(registration, 0), version)

    def is_awaited(self, now_ms: int) -> bool:
        """Whether somebody may be waiting for a refund, or for a ticket that they have paid."""
        if self.stage is Stage.PAID:
            return any(refund.state is RefundState.REQUESTED for refund in self.refunds)
        return now_ms < self.closes_ms + limits.DAY_MS

    def has_failed_refund(self, registration: str) -> bool:
        """Whether this registration has money that the provider could not refund."""
        return any(
            refund.registration == registration and refund.is_unsettled and not refund.nothing_owed
            for refund in self.refunds
        )

    @property
    def dispute(self) -> tuple[bool, int]:
        return self.disputed, self.withdrawn_minor

    @property
    def dispute_status(self) -> DisputeStatus | None:
        """The dispute's status. A record that lacks it has an inferred status until its next poll."""
        if self.reported_status or not self.disputed:
            return self.reported_status
        # The dispute has changed since it was opened and no money is withdrawn, so the money came back.
        is_reversed = not self.withdrawn_minor and self.dispute_changes > 1
        return DisputeStatus.WON if is_reversed else DisputeStatus.NEEDS_RESPONSE

    @property
    def has_open_dispute(self) -> bool:
        return self.dispute_status is not None and self.dispute_status.is_open

    @property
    def dispute_problems(self) -> list[str]:
        """The dispute's problems (`DISPUTE`, `LOST_DISPUTE`) that the organizer has not dismissed."""
        is_unanswered = self.has_open_dispute and self.dispute_status is not DisputeStatus.UNDER_REVIEW
        causes = {DISPUTE: is_unanswered, LOST_DISPUTE: self.has_unpaid_tickets}
        return [name for name, applies in causes.items() if applies and name not in self.dismissed]

    @property
    def blocks_automatic_refunds(self) -> bool:
        """Whether a chargeback or failed refund blocks automatic refunds, even if the problem was
        dismissed.
        """
        return self.withdrawn_minor > 0 or any(refund.is_unsettled for refund in self.refunds)

    def is_charged_back(self, amount_minor: int) -> bool:
        """Whether a chargeback leaves too little to refund this amount."""
        return self.withdrawn_minor > 0 and amount_minor > self.returnable_minor

    @property
    def is_overdrawn(self) -> bool:
        """Whether refunds and chargebacks together are more than was paid."""
        return self.withdrawn_minor > 0 and self.refunded_minor + self.withdrawn_minor > self.amount_minor

    @property
    def sent_minor(self) -> int:
        """The sum of the refunds whose money has left."""
        return self.accepted_minor - self.waiting_minor

    @property
    def refunded_minor(self) -> int:
        """The sum of the refunds that have not failed."""
        return sum(refund.amount_minor for refund in self.refunds if refund.state is not RefundState.FAILED)

    @property
    def accepted_minor(self) -> int:
        """The sum of the refunds that the provider is known to have."""
        return sum(refund.amount_minor for refund in self.refunds if refund.state in ACCEPTED_REFUND_STATES)

    def ordered_minor(self, order_id: str) -> int:
        """Return the total of the parts that form the provider refund `order_id`, excluding failed parts."""
        parts = (refund for refund in self.refunds if refund.order_id == order_id)
        return sum(refund.amount_minor for refund in parts if refund.state is not RefundState.FAILED)

    @property
    def waiting_minor(self) -> int:
        """The part of `accepted_minor` that waits for balance."""
        return sum(refund.amount_minor for refund in self.refunds if refund.awaits_balance)

    def update_from(self, status: ProviderPayment, now_ms: int) -> None:
        """Update the paid payment from the provider's status."""
        self.looked_ms = now_ms
        self.set_mode(is_test=status.is_test)
        if status.refunded_minor is not None:  # None means that the API key may not read the charge
            self._update_dispute(status)
        if status.fee_minor is not None:
            self.fee_minor = status.fee_minor
        # A different total means that the provider's list of refunds has to be read.
        self.refunds_unread = self.refunds_unread or status.refunded_minor != self.accepted_minor

    def _update_dispute(self, payment: ProviderPayment) -> None:
        previous_status = self.reported_status
        status = payment.dispute_status
        # A dispute that was stored without its status predates the recording of chargebacks.
        self.is_old_dispute |= self.disputed and previous_status is None
        self.disputed = payment.disputed
        if status is DisputeStatus.UNKNOWN:
            self.reported_status = previous_status or status
            return
        # The provider reports no status, but the withdrawn money is back.
        if status is None and self.withdrawn_minor and not payment.withdrawn_minor:
            status = DisputeStatus.WON
        # A dispute that needs a response again is shown again, even if the organizer had dismissed it.
        if previous_status and previous_status is not status and status is DisputeStatus.NEEDS_RESPONSE:
            self.dismissed = [name for name in self.dismissed if name != DISPUTE]
        self.reported_status = status or previous_status
        self.withdrawn_minor, self.respond_by_ms = payment.withdrawn_minor, payment.respond_by_ms

    @property
    def returnable_minor(self) -> int:
        """What the provider can still refund."""
        return max(0, self.amount_minor - self.refunded_minor - self.withdrawn_minor)


Submit = Callable[[Record[PaymentRecord], Command, str], Awaitable[DecidedCommand | None]]
"""Submits a command that follows from a payment. The string becomes part of the command's id. The result is
None while the decision is pending."""


def payment_command_id(event: Event, payment: str, name: str) -> str:
    """The id of the command that `Submit` submits under this name."""
    return named_command_id(event, COMMAND_TOPIC, f"{payment}/{name}")


def payment_id(registration: Registration) -> str:
    """Return the id of a registration's next payment. A double click or a second tab gets the same id."""
    return (
        PAYMENT_ID_PREFIX
        + command_id((registration.id, "pay online", str(registration.version))).partition("_")[2]
    )


def payment_records(documents: Documents, signer: Signer, entropy: Entropy) -> RecordStore[PaymentRecord]:
    return RecordStore(documents, signer, entropy, "online_payment", PaymentRecord)
