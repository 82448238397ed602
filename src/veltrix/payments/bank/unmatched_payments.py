"""Stores unmatched payments: bank transfers that wait for the organizer's decision.

The payer's details are encrypted with the keys of every person who may be the payer, so erasing any of them
erases the details. Of a resolved payment only the id remains, to recognize it in a later bank statement.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.registration import Registration
from veltrix.encoding.encryption import NONCE_BYTES, decrypt_secret, encrypt_secret
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy
from veltrix.ports.vault import Vault
from veltrix.records.store import Record, RecordStore

PREFIX: Final = "pay_"
_OPEN: Final = "payment-question"
_ANSWERED: Final = "payment-answer"


class Reason(StrEnum):
    """Why a payment was not simply recorded."""

    NO_REFERENCE = "no_reference"
    SEVERAL_REFERENCES = "several_references"
    RECORDED_BEFORE = "recorded_before"
    TOO_MUCH = "too_much"
    TOO_LITTLE = "too_little"
    OTHER_CURRENCY = "other_currency"


class Part(msgspec.Struct, frozen=True):
    """An amount for one registration."""

    registration: str
    amount_minor: int


class BankPayerDetails(msgspec.Struct, frozen=True):
    """What the bank says about a payment and who sent it."""

    text: str
    name: str = ""
    account: str = ""


class UnmatchedPayment(msgspec.Struct, omit_defaults=True):
    """A payment in question. `suggestion` is for whom it probably is, found `by` reference, name or amount.

    `elsewhere`: it is for another event too, so only a part of it may be recorded here.
    `keys` encrypt `payer`, in this order. `decided` has the organizer's answer while it is being recorded.
    """

    reason: Reason
    amount_minor: int
    currency: str
    day: str = ""
    suggestion: list[Part] = []
    by: str = ""
    keys: list[str] = []
    payer: bytes = b""
    decided: list[Part] = []
    accept_less: bool = False
    elsewhere: bool = False


@dataclass(frozen=True, slots=True)
class UnmatchedPaymentIds:
    """The ids of an event's payments in question: those that are open, and those that were answered."""

    open: frozenset[str]
    answered: frozenset[str]


def question_id(event: str, key: str) -> str:
    """The id of the question about a bank's payment, which `key` identifies."""
    return PREFIX + hashlib.blake2b(f"{event}\0{key}".encode(), digest_size=16).hexdigest()


class UnmatchedPaymentStore:
    """The payments in question of all events."""

    def __init__(self, documents: Documents, vault: Vault, signer: Signer, entropy: Entropy) -> None:
        self._open = RecordStore(documents, signer, entropy, _OPEN, UnmatchedPayment)
        self._answered = RecordStore(documents, signer, entropy, _ANSWERED, bytes)
        self._vault = vault
        self._entropy = entropy

    async def known(self, organizer: str, event: str) -> UnmatchedPaymentIds:
        """The ids of all questions of an event."""
        found = [await _ids(records, organizer, event) for records in (self._open, self._answered)]
        return UnmatchedPaymentIds(*found)

    async def all(self, organizer: str, event: str) -> list[Record[UnmatchedPayment]]:
        """The open questions of an event, the newest first."""
        return await self._open.page(organizer, limits.PAYMENT_QUESTIONS_MAX, event=event)

    async def get(self, organizer: str, event: str, question: str) -> Record[UnmatchedPayment] | None:
        """An open question of this event."""
        found = await self._open.get(organizer, question)
        return found if found is not None and found.document.event == event else None

    async def is_answered(self, organizer: str, question: str) -> bool:
        """Whether a question was answered."""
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
        """Store a question. `people` are the registrations that it may be about."""
        keys = await self._vault.keys([each.box.key_id for each in people]) if people else {}
        content = msgspec.json.encode(payer)
        for key_id, key in keys.items():
            content = encrypt_secret(content, key, self._entropy.token(NONCE_BYTES), event, identity)
            question.keys.append(key_id)
        question.payer = content
        expires_ms = now_ms + limits.PAYMENT_QUESTION_DAYS * limits.DAY_MS
        await self._open.add(
            self._open.new(organizer, identity, question, now_ms, event=event, expires_ms=expires_ms)
        )

    async def payers(self, questions: Sequence[Record[UnmatchedPayment]]) -> list[BankPayerDetails | None]:
        """Who sent these payments; None where somebody was erased."""
        wanted = list({key for each in questions for key in each.value.keys})
        keys = await self._vault.keys(wanted) if wanted else {}
        return [_payer(each, keys) for each in questions]

    async def decide(
        self, question: Record[UnmatchedPayment], parts: list[Part], *, accept_less: bool
    ) -> Record[UnmatchedPayment] | None:
        """Store the organizer's answer before it is recorded, so that nobody else gives another one. None if
        somebody was faster."""
        value = msgspec.structs.replace(question.value, decided=parts, accept_less=accept_less)
        return await self._open.change(question, value)

    async def close(self, question: Record[UnmatchedPayment], now_ms: int) -> None:
        """Remove a question that is answered. Only its id is kept."""
        document = question.document
        expires_ms = now_ms + limits.PAYMENT_QUESTION_DAYS * limits.DAY_MS
        await self._answered.add(
            self._answered.new(
                document.organizer, question.id, b"", now_ms, event=document.event, expires_ms=expires_ms
            )
        )
        await self._open.remove(document.organizer, question.id)


async def _ids(
    records: RecordStore[UnmatchedPayment] | RecordStore[bytes], organizer: str, event: str
) -> frozenset[str]:
    found: set[str] = set()
    before = None
    while page := await records.page(organizer, limits.PAGE_MAX_ROWS, event=event, before=before):
        found.update(each.id for each in page)
        before = (page[-1].document.created_ms, page[-1].id)
    return frozenset(found)


def _payer(question: Record[UnmatchedPayment], keys: dict[str, bytes]) -> BankPayerDetails | None:
    content = question.value.payer
    for key_id in reversed(question.value.keys):
        if key_id not in keys:
            return None
        content = decrypt_secret(content, keys[key_id], question.document.event, question.id)
    return msgspec.json.decode(content, type=BankPayerDetails)
