"""Stores unmatched payments ("questions"): bank transfers that wait for the organizer's decision.

A statement import opens a question, such as for a transfer without a payment reference. When the organizer
assigns or dismisses it, a small `Answer` replaces it, so that the next import does not ask again. A dismissed
question is also kept for a while, so that it can be reopened.

Erasing a person destroys their encryption key. The payer's details are encrypted in layers, with the key of
each possible payer, so erasing any of them makes the details unreadable.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Outcome
from veltrix.domain.statement import statement_of_all
from veltrix.features.payments.operations import imported_reference
from veltrix.formats.encoding.encryption import NONCE_BYTES, encrypt_secret
from veltrix.foundation.records.personal import Ciphertext, PersonalRecords, Transform
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.problems import Problem
from veltrix.ports.documents import Documents
from veltrix.ports.paging import registration_pages
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.system import Entropy
from veltrix.ports.vault import Vault

PREFIX: Final = "pay_"
PAYMENTS_LOCK: Final = "bank payments"
"""The organizer's lock for importing a statement or answering a question."""
_OPEN_KIND: Final = "payment-question"
_ANSWERED_KIND: Final = "payment-answer"
_DISMISSED_KIND: Final = "payment-dismissed"


class Reason(StrEnum):
    """The reason why a payment was not recorded automatically.

    A returned refund is stored as `recorded_before`, with `UnmatchedPayment.refund` set.
    """

    NO_REFERENCE = "no_reference"
    SEVERAL_REFERENCES = "several_references"
    RECORDED_BEFORE = "recorded_before"  # possibly a duplicate
    TOO_MUCH = "too_much"
    TOO_LITTLE = "too_little"
    OTHER_CURRENCY = "other_currency"
    REVERSED = "reversed"  # recorded by mistake, and taken back by the organizer
    RETURNED_REFUND = "returned_refund"  # looks like a refund that the bank has sent back


class SentRefund(msgspec.Struct, frozen=True):
    """Identifies a sent refund by the id of its refund file and its `transfer` number in that file.

    `event` and `registration` are the ids under which the refund is listed.
    """

    file: str
    transfer: int
    event: str
    registration: str


class Part(msgspec.Struct, frozen=True):
    """An amount for one registration."""

    registration: str
    amount_minor: int


class BankPayerDetails(msgspec.Struct, frozen=True):
    """The payer's message, name and account, as given in the bank statement."""

    text: str
    name: str = ""
    account: str = ""


class UnmatchedPayment(msgspec.Struct, omit_defaults=True):
    """A payment that awaits review. Its record belongs to one event, or to none if the event is unknown."""

    reason: Reason
    amount_minor: int
    currency: str
    day: str = ""
    suggestion: list[Part] = []
    """The proposed split of the amount among registrations."""
    by: str = ""
    """How the suggestion was found: by reference, name or amount."""
    keys: list[str] = []
    """The ids of the keys that encrypt `payer`, in order."""
    payer: bytes = b""
    """The encrypted `BankPayerDetails`."""
    decided: list[Part] = []
    """The split that the organizer chose, kept while it is being recorded."""
    accept_less: bool = False
    """Whether the organizer waives the amount that remains unpaid."""
    elsewhere: bool = False
    """Whether the payment is also for another event, so that it may be recorded in part."""
    events: list[str] = []
    """The events that the payment's references point to."""
    payment_key: str = ""
    """The key of the payment's `SeenPayment`, or empty if it has none."""
    reversal: str = ""
    """The id of the command that removes this amount from the registration `taken_from`.

    The question is visible only once that command is accepted.
    """
    taken_from: str = ""
    orders: list[str] = []
    """The orders that the payment's references point to."""
    refund: SentRefund | None = None
    """The refund that this payment seems to return to the organizer."""

    @property
    def shown_reason(self) -> Reason:
        return self.reason if self.refund is None else Reason.RETURNED_REFUND


class Answer(msgspec.Struct, frozen=True):
    """The stored outcome of a question."""

    events: frozenset[str] | None
    """The events for which the payment is settled; None for all."""
    lacked_key: bool = msgspec.field(default=False, name="legacy")
    """Whether the question had no `payment_key`, or the answer was stored empty."""
    dismissed: bool = False
    """Whether the money is not recorded anywhere."""
    reversed_key: str = ""
    """The question's `payment_key`, if the payment had been reversed."""
    recorded: bool = False
    """Whether this answer recorded the money."""
    refund: SentRefund | None = None
    """The refund that the payment returned."""


@dataclass(frozen=True, slots=True)
class QuestionIndex:
    """All open and answered questions of an organizer, by id."""

    open: dict[str, Record[UnmatchedPayment]]
    answers: dict[str, Answer]
    events_without_keys: set[str]
    """The ids of the events that have, or had, questions without a `payment_key`."""
    reopened: dict[str, Record[UnmatchedPayment]]
    """The open questions about payments that the organizer reversed, by payment key."""
    dismissed_reversals: set[str]
    """The keys of the payments that were reversed and then dismissed."""

    def __contains__(self, question: str) -> bool:
        return question in self.open or question in self.answers

    def is_settled(self, questions: Iterable[str], event: str) -> bool:
        """Whether the answer to one of these questions applies to the event."""
        answers = (self.answers[question] for question in questions if question in self.answers)
        return any(answer.events is None or event in answer.events for answer in answers)

    def is_open_without_reference(self, questions: Iterable[str]) -> bool:
        """Whether one of these questions is open, and its payment was treated as having no reference."""
        payments = (self.open[question].value for question in questions if question in self.open)
        return any(not (payment.events or payment.reversal or lacks_key(payment)) for payment in payments)

    def is_dismissed(self, questions: Iterable[str]) -> bool:
        answers = [self.answers[question] for question in questions if question in self.answers]
        return bool(answers) and all(answer.dismissed for answer in answers)

    def is_recorded(self, questions: Iterable[str]) -> bool:
        return any(self.answers[question].recorded for question in questions if question in self.answers)

    def has_answer_without_key(self, questions: Iterable[str]) -> bool:
        return any(self.answers[question].lacked_key for question in questions if question in self.answers)


def question_id(event: str, key: str) -> str:
    return PREFIX + hashlib.blake2b(f"{event}\0{key}".encode(), digest_size=16).hexdigest()


def events_of(question: Record[UnmatchedPayment]) -> frozenset[str]:
    """Return the ids of the question's events. A question without an event has only the empty id."""
    return frozenset({question.document.event, *question.value.events})


def is_in_month(day: str, created_at: str, month: str) -> bool:
    """Whether a payment falls in the month, by its statement date or else its import date."""
    return (day or created_at).startswith(f"{month}-")


def deduplicate_by_payment(questions: list[Record[UnmatchedPayment]]) -> list[Record[UnmatchedPayment]]:
    """Keep one question per payment, preferring one with an interrupted answer, then one with a suggestion.

    A payment has several questions if its statement was imported for several events. Questions about only a
    part of a payment are all kept.
    """
    question_id_by_payment: dict[str, str] = {}
    for question in sorted(
        questions, key=lambda record: (not record.value.decided, not record.value.suggestion)
    ):
        payment = question.value
        covers_whole_payment = payment.payment_key and not payment.elsewhere and not payment.reversal
        question_id_by_payment.setdefault(
            payment.payment_key if covers_whole_payment else question.id, question.id
        )
    kept_ids = set(question_id_by_payment.values())
    return [question for question in questions if question.id in kept_ids]


class UnmatchedPaymentStore:
    def __init__(
        self, documents: Documents, queries: Queries, vault: Vault, signer: Signer, entropy: Entropy
    ) -> None:
        self._queries = queries
        self._open = RecordStore(documents, signer, entropy, _OPEN_KIND, UnmatchedPayment)
        # Answers are raw JSON bytes, because a stored record may be empty.
        self._answered = RecordStore(documents, signer, entropy, _ANSWERED_KIND, bytes)
        self._dismissed = RecordStore(documents, signer, entropy, _DISMISSED_KIND, UnmatchedPayment)
        self._vault = vault
        self._entropy = entropy
        # The records with encrypted personal data, for key rotation and the vault audit.
        self.personal = [PersonalRecords(store, _map_payer) for store in (self._open, self._dismissed)]

    async def index(self, organizer: str) -> QuestionIndex:
        open_questions = {record.id: record for record in await self.list_open(organizer)}
        answered = await self._answered.load_all(organizer)
        answers = {
            record.id: msgspec.json.decode(record.value, type=Answer) for record in answered if record.value
        }
        answers |= await self._complete_answers([record for record in answered if not record.value])
        events_without_keys = {
            record.document.event for record in open_questions.values() if lacks_key(record.value)
        }
        events_without_keys |= {record.document.event for record in answered if answers[record.id].lacked_key}
        reopened = {
            record.value.payment_key: record for record in open_questions.values() if record.value.reversal
        }
        dismissed_reversals = {answer.reversed_key for answer in answers.values() if answer.dismissed}
        return QuestionIndex(open_questions, answers, events_without_keys, reopened, dismissed_reversals)

    async def _complete_answers(self, records: Sequence[Record[bytes]]) -> dict[str, Answer]:
        """Fill in empty answers, once, with whether they recorded the payment."""
        if records:
            # Make the following reads current, because the result is stored permanently.
            await self._queries.sync_reads()
        references = {
            event: await self._payment_references(event)
            for event in {record.document.event for record in records}
        }
        answers = dict[str, Answer]()
        for record in records:
            event = record.document.event
            recorded = imported_reference(record.id.removeprefix(PREFIX)) in references[event]
            answers[record.id] = Answer(events=frozenset({event}), lacked_key=True, recorded=recorded)
            await self._answered.change(record, msgspec.json.encode(answers[record.id]))
        return answers

    async def _payment_references(self, event: str) -> set[str]:
        view = await self._queries.event(event)
        references = set[str]()
        if view is None:
            return references
        async for page in registration_pages(self._queries, Filter(event)):
            statement = statement_of_all((view.event, registration) for registration in page)
            references.update(payment.reference for payment in statement.arrivals)
        return references

    async def list_open(self, organizer: str, event: str = "") -> list[Record[UnmatchedPayment]]:
        """Return the open questions, newest first. An empty `event` means all events."""
        records = await self._open.load_all(organizer, event=event)
        return [record for record in records if await self._is_visible(record.value)]

    async def count_open_in_month(self, organizer: str, month: str) -> int:
        return sum(
            is_in_month(record.value.day, format_timestamp(record.document.created_ms), month)
            for record in deduplicate_by_payment(await self.list_open(organizer))
        )

    async def get(self, organizer: str, question: str) -> Record[UnmatchedPayment] | None:
        record = await self._open.get(organizer, question)
        return record if record is not None and await self._is_visible(record.value) else None

    async def _is_visible(self, question: UnmatchedPayment) -> bool:
        """Hide a reversed payment's question until the reversal is accepted, so that the money cannot be
        assigned twice.
        """
        if not question.reversal:
            return True
        decided = await self._queries.decision(question.reversal)
        return decided is not None and decided[0].outcome is Outcome.ACCEPTED

    async def remove(self, organizer: str, question: str) -> None:
        await self._open.remove(organizer, question)

    async def is_answered(self, organizer: str, question: str) -> bool:
        return await self._answered.get(organizer, question) is not None

    async def add(
        self,
        organizer: str,
        event: str,
        identity: str,
        question: UnmatchedPayment,
        payer: BankPayerDetails,
        people: Sequence[Registration],
        now_ms: int,
    ) -> None:
        """Store a question under the id `identity`. `people` are the registrations that it may be about."""
        keys = (
            await self._vault.keys([registration.payload.key_id for registration in people]) if people else {}
        )
        content = msgspec.json.encode(payer)
        for key_id, key in keys.items():
            content = encrypt_secret(content, key, self._entropy.token(NONCE_BYTES), event, identity)
            question.keys.append(key_id)
        question.payer = content
        expires_ms = now_ms + limits.PAYMENT_QUESTION_DAYS * limits.DAY_MS
        await self._open.add(
            self._open.new(organizer, identity, question, now_ms, event=event, expires_ms=expires_ms)
        )

    async def set_payment_key(self, question: Record[UnmatchedPayment], key: str) -> None:
        await self._open.change(question, msgspec.structs.replace(question.value, payment_key=key))

    async def payers(self, questions: Sequence[Record[UnmatchedPayment]]) -> list[BankPayerDetails | None]:
        """Decrypt each question's payer details. An item is None if a suggested person was erased."""
        key_ids = list({key_id for question in questions for key_id in question.value.keys})
        keys = await self._vault.keys(key_ids) if key_ids else {}
        return [_payer(question, keys) for question in questions]

    async def with_payers(self, organizer: str) -> list[tuple[Record[UnmatchedPayment], BankPayerDetails]]:
        """Return the open and dismissed questions with their payers, except those that were erased."""
        questions = [*await self._open.load_all(organizer), *await self.list_dismissed(organizer)]
        pairs = zip(questions, await self.payers(questions), strict=True)
        return [(question, payer) for question, payer in pairs if payer is not None]

    async def add_encryption_key(self, question: Record[UnmatchedPayment], key_ids: Sequence[str]) -> None:
        """Encrypt the payer's details under one of a person's keys too, so that an erasure covers them.

        Does nothing if one of the keys is already used. Raises `Problem` unavailable after a concurrent
        change.
        """
        value, document = question.value, question.document
        keys = await self._vault.keys(list(key_ids)) if set(key_ids).isdisjoint(value.keys) else {}
        if not keys:
            return
        key_id = min(keys)
        nonce = self._entropy.token(NONCE_BYTES)
        payer = encrypt_secret(value.payer, keys[key_id], nonce, document.event, question.id)
        store = self._open if document.kind == _OPEN_KIND else self._dismissed
        if not await store.change(
            question, msgspec.structs.replace(value, keys=[*value.keys, key_id], payer=payer)
        ):
            raise Problem("unavailable").retry_after(1)

    async def save_allocation(
        self, question: Record[UnmatchedPayment], parts: list[Part], *, accept_less: bool
    ) -> Record[UnmatchedPayment] | None:
        """Store the organizer's allocation before it is recorded, so that it cannot change halfway.

        Returns None after a concurrent change.
        """
        value = msgspec.structs.replace(question.value, decided=parts, accept_less=accept_less)
        return await self._open.change(question, value)

    async def close(
        self,
        question: Record[UnmatchedPayment],
        events: frozenset[str] | None,
        now_ms: int,
        *,
        dismissed: bool,
        refund: SentRefund | None = None,
    ) -> None:
        """Replace a question with an `Answer` for these events."""
        organizer, event = question.document.organizer, question.document.event
        expires_ms = now_ms + limits.PAYMENT_QUESTION_DAYS * limits.DAY_MS
        reversed_key = question.value.payment_key if question.value.reversal else ""
        recorded = bool(question.value.decided or refund)
        content = msgspec.json.encode(
            Answer(
                events=events,
                lacked_key=lacks_key(question.value),
                dismissed=dismissed,
                reversed_key=reversed_key,
                recorded=recorded,
                refund=refund,
            )
        )
        await self._answered.add(
            self._answered.new(organizer, question.id, content, now_ms, event=event, expires_ms=expires_ms)
        )
        await self._open.remove(organizer, question.id)

    async def keep_dismissed(self, question: Record[UnmatchedPayment], now_ms: int) -> None:
        """Store a copy of a dismissed question, from which it can be reopened until the copy expires."""
        expires_ms = now_ms + limits.DISMISSED_PAYMENT_DAYS * limits.DAY_MS
        await _copy(question, self._dismissed, question.value, now_ms, expires_ms)

    async def forget_dismissed(self, organizer: str, question: str) -> None:
        await self._dismissed.remove(organizer, question)

    async def list_dismissed(self, organizer: str, event: str = "") -> list[Record[UnmatchedPayment]]:
        """Return the dismissed questions, most recently dismissed first."""
        return await self._dismissed.load_all(organizer, event=event)

    async def get_dismissed(self, organizer: str, question: str) -> Record[UnmatchedPayment] | None:
        return await self._dismissed.get(organizer, question)

    async def reopen(
        self, dismissed: Record[UnmatchedPayment], value: UnmatchedPayment, now_ms: int
    ) -> Record[UnmatchedPayment]:
        organizer = dismissed.document.organizer
        expires_ms = now_ms + limits.PAYMENT_QUESTION_DAYS * limits.DAY_MS
        await self._answered.remove(organizer, dismissed.id)
        question = await _copy(dismissed, self._open, value, now_ms, expires_ms)
        await self.forget_dismissed(organizer, dismissed.id)
        return question


async def _copy(
    question: Record[UnmatchedPayment],
    store: RecordStore[UnmatchedPayment],
    value: UnmatchedPayment,
    now_ms: int,
    expires_ms: int,
) -> Record[UnmatchedPayment]:
    """Copy a question to another store. Id and event stay, because the encryption is bound to them."""
    organizer, event = question.document.organizer, question.document.event
    copy = store.new(organizer, question.id, value, now_ms, event=event, expires_ms=expires_ms)
    await store.add(copy)
    return copy


def lacks_key(question: UnmatchedPayment) -> bool:
    """Return whether the question was stored without a `SeenPayment`."""
    return not question.payment_key and not question.reversal


def _payer(question: Record[UnmatchedPayment], keys: dict[str, bytes]) -> BankPayerDetails | None:
    content = _ciphertext(question).decrypt(keys)
    return None if content is None else msgspec.json.decode(content, type=BankPayerDetails)


def _ciphertext(question: Record[UnmatchedPayment]) -> Ciphertext:
    return Ciphertext(question.value.keys, question.value.payer, question.document.event, question.id)


def _map_payer(question: Record[UnmatchedPayment], transform: Transform) -> UnmatchedPayment:
    new = transform(_ciphertext(question))
    return msgspec.structs.replace(question.value, keys=new.key_ids, payer=new.content)
