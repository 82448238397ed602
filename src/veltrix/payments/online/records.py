"""The stored record of an online payment: its stage and its refunds. The personal data in it is encrypted
with the payer's own key."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from enum import StrEnum
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.commands.gateway import DecidedCommand
from veltrix.domain.commands import Command
from veltrix.domain.credentials import Signer
from veltrix.domain.identifiers import command_id
from veltrix.domain.registration import EncryptedPayload, Registration
from veltrix.payments.online.practice_provider import PRACTICE
from veltrix.ports.documents import Documents
from veltrix.ports.payment_provider import RefundState
from veltrix.ports.system import Entropy
from veltrix.records.store import Record, RecordStore

PAYMENT: Final = "pay_"
_DISPUTE: Final = "dispute"


class Stage(StrEnum):
    """Where a payment is. `waiting`: the provider does not know it yet. `paid` and `closed` are final."""

    WAITING = "waiting"
    OPEN = "open"
    PAID = "paid"
    CLOSED = "closed"


class RefundReason(StrEnum):
    """Why money goes back: somebody decided it, it paid for nothing, or it was promised for tickets that were
    given back."""

    DECIDED = "decided"
    TOO_LATE = "too_late"
    TOO_MUCH = "too_much"
    GIVEN_BACK = "given_back"


class OnlineRefund(msgspec.Struct):
    """Money that goes back. `provider_id` is the provider's. `attempt` counts orders to the provider, and
    `detail` says why it failed. `registration` had the money, unless it was never `recorded`. `seen`: the
    money of a failed one was sent again, or in another way. `key` is that of the request, which may come
    again. With `accept_less`, tickets that stay cost that much less."""

    id: str
    amount_minor: int
    reason: RefundReason
    at_ms: int
    registration: str
    state: RefundState = RefundState.REQUESTED
    provider_id: str = ""
    attempt: int = 1
    detail: str = ""
    recorded: bool = True
    seen: bool = False
    key: str = ""
    accept_less: bool = False

    @property
    def is_owed(self) -> bool:
        """Whether it failed, and its money stays here until the organizer sends it."""
        return self.state is RefundState.FAILED and not self.seen


class PaymentRecord(msgspec.Struct):
    """An online payment, by our id.

    `closes_ms` is when the provider ends it by itself, and `attempt` counts orders to open it. `provider_id`
    and `reference` are the provider's ids of its page and of the money. `fee_minor` is what the provider
    keeps, if it says so. `withdrawn_minor` is what banks took back after disputes. `problem`: why it could
    not be opened. `versions` are those of registrations, by id, since which they have its money or gave it
    back: older ones do not know that. `looked_ms` is when the provider last told of the payment; 0 after a
    notice. Of its problems, somebody has dealt with those that are `dismissed`, and `listed` says that there
    are others, or that it `is_stuck`.
    `at_door`: the provider's page leads back to that of the QR code at the door. If it pays for
    `dates` that were booked together, these are their registrations, by id, with the part of each. `payer` is
    the personal data of whoever began it, and `person` the hash of their address. `told` are registrations
    that were given back with other dates: one mail tells of all their refunds. `on_page`: it was begun on one
    of our pages, so its `language` is the one that somebody read there. `one_mail`: its dates were confirmed
    before, and one mail tells that they are paid.
    """

    registration: str
    provider: str
    language: str
    closes_ms: int
    stage: Stage = Stage.WAITING
    amount_minor: int = 0
    currency: str = ""
    attempt: int = 1
    provider_id: str = ""
    url: str = ""
    reference: str = ""
    fee_minor: int | None = None
    paid_ms: int = 0
    disputed: bool = False
    withdrawn_minor: int = 0
    problem: str = ""
    versions: dict[str, int] = {}
    looked_ms: int = 0
    dismissed: list[str] = []
    listed: bool = False
    at_door: bool = False
    refunds: list[OnlineRefund] = []
    dates: dict[str, int] = {}
    payer: EncryptedPayload | None = None
    person: str = ""
    told: list[str] = []
    on_page: bool = False
    one_mail: bool = False

    @property
    def practice(self) -> bool | UnsetType:
        """Whether no money moves, as commands say it."""
        return True if self.provider == PRACTICE else UNSET

    def decided(self, settled: DecidedCommand) -> Registration | None:
        """Remember the registration's version after a command of ours, and return the registration."""
        after = None if settled.own is None else settled.own.fact.registration
        if after is not None:
            self.saw(after.id, after.version)
        return after

    def saw(self, registration: str, version: int) -> None:
        """Remember that a registration's money changed with this version."""
        self.versions[registration] = max(self.versions.get(registration, 0), version)

    def waits(self, refund: OnlineRefund) -> bool:
        """Whether a refund failed, and nobody has dealt with that."""
        return refund.is_owed and refund.id not in self.dismissed

    def has_failed(self, registration: str) -> bool:
        """Whether this registration has money that the provider could not return."""
        return any(each.registration == registration and each.is_owed for each in self.refunds)

    @property
    def problems(self) -> list[str]:
        """What somebody has to deal with: a dispute, and refunds that failed, by their ids."""
        found = [each.id for each in self.refunds if self.waits(each)]
        if self.disputed and _DISPUTE not in self.dismissed:
            found.append(_DISPUTE)
        return found

    @property
    def is_stuck(self) -> bool:
        """Whether some of its money does not go back by itself, also if somebody has dealt with that."""
        return self.withdrawn_minor > 0 or any(each.is_owed for each in self.refunds)

    def is_taken(self, amount_minor: int) -> bool:
        """Whether so much cannot go back, because a bank has taken money after a dispute."""
        return self.withdrawn_minor > 0 and amount_minor > self.returnable_minor

    @property
    def refunded_minor(self) -> int:
        """What goes back or went back."""
        return sum(each.amount_minor for each in self.refunds if each.state is not RefundState.FAILED)

    @property
    def returnable_minor(self) -> int:
        """What can still go back: not what a bank has taken after a dispute."""
        return max(0, self.amount_minor - self.refunded_minor - self.withdrawn_minor)


Submit = Callable[[Record[PaymentRecord], Command, str], Awaitable[DecidedCommand | None]]
"""Sends a command that follows from a payment, with its part of the id; None if it is not decided yet."""


def payment_id(registration: Registration) -> str:
    """The id of the next payment for a registration. Whoever presses the button twice, or in two tabs, gets
    the same one."""
    return PAYMENT + command_id((registration.id, "pay online", str(registration.version))).partition("_")[2]


def payment_records(documents: Documents, signer: Signer, entropy: Entropy) -> RecordStore[PaymentRecord]:
    """The stored online payments."""
    return RecordStore(documents, signer, entropy, "online_payment", PaymentRecord)
