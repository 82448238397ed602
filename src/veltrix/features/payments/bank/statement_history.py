"""Stores the payments of imported bank statements, so that overlapping statements record nothing twice.

A row that is uploaded again has the same hash, its key. But if the organizer exports the same week first as
CSV and then as XML, one transfer can have two different rows. `SimilarPayments` finds such pairs, so that the
organizer can review them.

Names, accounts and texts are stored only as three-byte digests, which distinguish payers without identifying
them.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping
from datetime import date
from hashlib import blake2b
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.features.payments.bank.statements.reader import StatementPayment
from veltrix.formats.formatting.name_matching import name_key
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.schemas.payment_methods import is_sepa
from veltrix.foundation.web.problems import Problem
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy

_DIGEST_BYTES: Final = 3
_INSERT_BATCH_SIZE: Final = 200
_ANY_DAY: Final = "any"
_ANY_SENDER: Final = "any"


class SeenPayment(msgspec.Struct, omit_defaults=True):
    """A payment from a statement, stored under the hash of its row (its key) before it is processed.

    Its outcome is not stored, but derived from `command` and `questions`.
    """

    amount_minor: int
    currency: str
    day: str = ""
    """The ISO date of the payment; empty if unknown."""
    references: tuple[str, ...] = ()
    """The payment references in the transfer's text, each as `event/number`."""
    sender: str = ""
    """A digest of the payer's name, or of the transfer's text if there is no name."""
    name: str = ""
    """A digest of the payer's name; empty if unknown."""
    iban: str = ""
    """A digest of the payer's IBAN; empty if unknown."""
    command: str = ""
    """The id of the command that records the payment."""
    questions: tuple[str, ...] = ()
    """The ids of the unmatched-payment records created for the organizer's review."""

    @classmethod
    def from_payment(cls, payment: StatementPayment) -> SeenPayment:
        references = (
            f"{event}/{number}" for event, numbers in payment.references.items() for number in numbers
        )
        sender, name, iban = map(_digest, (payment.sender, name_key(payment.payer), iban_of(payment)))
        return cls(payment.amount_minor, payment.currency, payment.day, tuple(references), sender, name, iban)

    def has_other_payer(self, other: SeenPayment) -> bool:
        """Whether both name and account differ.

        A single difference is not enough: file formats shorten names, and some list the organizer's own
        account.
        """
        pairs = ((self.name, other.name), (self.iban, other.iban))
        return all(left and right and left != right for left, right in pairs)


def iban_of(payment: StatementPayment) -> str:
    """Return the payer's IBAN, or an empty string if the statement has no SEPA account number."""
    account = "".join(payment.account.split()).upper()
    return account if is_sepa(account) else ""


def day_comparison_key(day: str) -> tuple[int, ...]:
    """Return a key under which 4 May and 5 April are equal, because spreadsheets swap day and month."""
    if not day:
        return ()
    parsed = date.fromisoformat(day)
    return (parsed.year, *sorted((parsed.month, parsed.day)))


class SimilarPayments:
    """Finds payments that may be the same bank transfer, although their rows differ.

    Two payments are similar if they have the same amount and day, share a reference (or the sender, if either
    has no reference), and are not clearly from different payers. A missing day matches any day.
    """

    def __init__(self) -> None:
        # The index key is (amount, currency, day, match key). Each payment is listed under several keys:
        # - day: its own day, which is `()` if it is undated, and `_ANY_DAY`;
        # - match key: each of its references or else `_ANY_SENDER`, and the pair (sender, whether it has a
        #   reference).
        self._index: dict[tuple[object, ...], dict[str, SeenPayment]] = defaultdict(dict)

    def add(self, key: str, payment: SeenPayment) -> None:
        match_keys = [*(payment.references or [_ANY_SENDER]), (payment.sender, bool(payment.references))]
        for day in (day_comparison_key(payment.day), _ANY_DAY):
            for match_key in match_keys:
                self._index[payment.amount_minor, payment.currency, day, match_key][key] = payment

    def has_similar(
        self, payment: SeenPayment, same_file: Container[str], *, any_sender: bool = False
    ) -> bool:
        """Whether another file has a similar payment.

        The keys in `same_file` are ignored, because two rows of one file are always two transfers. With
        `any_sender`, two payments without a reference need not have the same sender.
        """
        return any(
            key not in same_file and not payment.has_other_payer(other)
            for key, other in self._candidates(payment, any_sender)
        )

    def _candidates(self, payment: SeenPayment, any_sender: bool) -> Iterator[tuple[str, SeenPayment]]:
        # The sender's payments without a reference (False) always match. Those with a reference (True) match
        # by sender only if this payment has none.
        match_keys = [*(payment.references or [(payment.sender, True)]), (payment.sender, False)]
        if any_sender and not payment.references:
            match_keys.append(_ANY_SENDER)
        # A dated payment matches its own day and undated payments. An undated payment matches all days.
        days = (day_comparison_key(payment.day), ()) if payment.day else (_ANY_DAY,)
        for day in days:
            for match_key in match_keys:
                index_key = payment.amount_minor, payment.currency, day, match_key
                yield from self._index.get(index_key, {}).items()


class SeenPaymentStore:
    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy) -> None:
        self._records = RecordStore(documents, signer, entropy, "bank-payment", SeenPayment)

    async def get(self, organizer: str, key: str) -> SeenPayment | None:
        record = await self._records.get(organizer, key)
        return None if record is None else record.value

    async def load_for_days(self, organizer: str, days: Iterable[str]) -> dict[str, Record[SeenPayment]]:
        """Load, by key, the stored payments that could duplicate a payment on one of these days."""
        index_keys = set(map(_day_index_key, days))
        undated_key = _day_index_key("")
        records: dict[str, Record[SeenPayment]] = {}
        # An undated payment can match any day, so it needs the unfiltered scan, `about=""`.
        keys_to_scan = [""] if undated_key in index_keys else sorted({*index_keys, undated_key})
        for index_key in keys_to_scan:
            records |= {record.id: record async for record in self._records.scan(organizer, about=index_key)}
        return records

    async def save(
        self,
        organizer: str,
        payments: Mapping[str, SeenPayment],
        stored: Mapping[str, Record[SeenPayment]],
        now_ms: int,
    ) -> None:
        """Store the payments that differ from `stored`. Raises `Problem` after a concurrent change."""
        expires_ms = now_ms + limits.PAYMENT_QUESTION_DAYS * limits.DAY_MS
        new_keys = [key for key in payments if key not in stored]
        written = list[bool]()
        for start in range(0, len(new_keys), _INSERT_BATCH_SIZE):
            records = (
                self._records.new(
                    organizer,
                    key,
                    payments[key],
                    now_ms,
                    about=_day_index_key(payments[key].day),
                    expires_ms=expires_ms,
                )
                for key in new_keys[start : start + _INSERT_BATCH_SIZE]
            )
            written += await self._records.add(*records)
        for key, payment in payments.items():
            if key in stored and stored[key].value != payment:
                written.append(
                    await self._records.change(stored[key], payment, expires_ms=expires_ms) is not None
                )
        if not all(written):
            raise Problem("unavailable").retry_after(1)


def _day_index_key(day: str) -> str:
    """Return the value of a record's indexed field `about`, by which one day's payments are loaded."""
    return "bank-day." + "-".join(map(str, day_comparison_key(day)))


def _digest(text: str) -> str:
    return blake2b(text.encode(), digest_size=_DIGEST_BYTES).hexdigest() if text else ""
