"""Computes, encrypts and decrypts an order's search text.

Each person's part is encrypted under the key of the payload that it comes from, so an erasure makes both
unreadable. Texts are stored, so a change of their content or of `search_key` needs a migration that removes
them.

Besides words, a text has "marks": lines that are matched exactly, such as an invoice number. Marks are in
capital letters, so they never match the words of a query, which are folded to lower case.

Names on invoices are left out, because an invoice's key outlives the erasure of its buyer. Choices appear by
their keys, so that rewording a choice changes no text.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from veltrix.domain.money.payment_reference import payment_references
from veltrix.domain.orders.registration import Registration
from veltrix.domain.seats.hall import TABLE_MARK
from veltrix.formats.encoding.encryption import (
    NONCE_BYTES,
    Answer,
    DecryptionError,
    Person,
    PersonalData,
    decrypt_secret,
    encrypt_secret,
)
from veltrix.formats.encoding.file_answers import file_name
from veltrix.formats.formatting.name_matching import fold_name, search_key
from veltrix.foundation.schemas.personal_data import decrypt_or_log, personal_payloads
from veltrix.ports.order_rows import SearchText, StoredText
from veltrix.ports.system import Entropy
from veltrix.ports.vault import Vault

_KEY: Final = re.compile(r"[\w.-]{1,64}", re.ASCII)
_PURPOSE: Final = "search"
"""The associated data of each encrypted part, which tells it from other records under the same key."""


def search_text(order: Registration, data: PersonalData | None = None) -> SearchText:
    """Build an order's search text. Without the decrypted `data`, the text has nothing personal."""
    # A search for a ticket code is rewritten to "#42#". The delimiters keep it from matching ticket 142.
    words = [f"#{number}#" for number in order.item_numbers()]
    if order.invoices:
        words += [invoice_mark(invoice.name) for invoice in order.invoices]
    if data:
        words += [_words_of(person) for person in (data.person, *data.tickets.values()) if person]
    codes = ["", order.id]
    for reference in map(str.lower, payment_references(order)) if order.item_numbers() else ():
        codes += reference, reference.replace("-", ""), *reference.split("-")
    seats = "".join(
        seat_line(seat) + seat_line(f"{seat.rpartition('/')[0]}/") for seat in order.reserved_seats().values()
    )
    return SearchText(order.id, order.arrival, "\n".join(words), "\n".join(codes), seats)


def seat_line(seat: str) -> str:
    """Normalize a seat, such as `E/9` or `Stalls/E/9`, or a row, such as `E/`."""
    return f"/{seat.replace(TABLE_MARK, '').casefold()}\n"


def invoice_mark(number: str) -> str:
    return f"\tINVOICE={''.join(filter(str.isalnum, number)).upper()}\t"


def answer_mark(question: str, answer: str) -> str:
    return f"\t{question}\t{answer}\t".upper()


def spellings(texts: Iterable[str]) -> str:
    """Return each text in its folded and its phonetic form, one per line so that no match spans two."""
    return "\n".join(dict.fromkeys(form for text in texts for form in (fold_name(text), search_key(text))))


async def encrypt_texts(vault: Vault, entropy: Entropy, orders: Sequence[Registration]) -> list[StoredText]:
    keys = await vault.keys([payload.key_id for order in orders for payload in personal_payloads(order)])

    def parts(order: Registration) -> Iterator[tuple[str, bytes]]:
        for payload in personal_payloads(order):
            encrypted = b""
            if person := decrypt_or_log(payload, order.event, keys):
                words, nonce = _words_of(person).encode(), entropy.token(NONCE_BYTES)
                encrypted = encrypt_secret(words, keys[payload.key_id], nonce, _PURPOSE, order.id)
            yield payload.key_id, encrypted

    return [StoredText(search_text(order), list(parts(order)), has_marks=True) for order in orders]


async def decrypt_texts(vault: Vault, stored: Sequence[StoredText]) -> dict[str, SearchText]:
    """Return the texts by registration, without the words of erased people.

    A text that cannot be decrypted is left out. That happens if its key was lost when the text was written,
    and has been recovered since.
    """
    keys = await vault.keys([key_id for text in stored for key_id, _ in text.parts])
    texts = {}
    for text in stored:
        order_id, words = text.public.registration, text.public.words
        try:
            for key_id, encrypted in text.parts:
                if key_id in keys:
                    words += "\n" + decrypt_secret(encrypted, keys[key_id], _PURPOSE, order_id).decode()
        except DecryptionError:
            continue
        texts[order_id] = msgspec.structs.replace(text.public, words=words)
    return texts


def _words_of(person: Person) -> str:
    texts = [person.name, person.email, *person.metadata.values()]
    for attendee in filter(None, person.attendees):
        texts += attendee.name, attendee.email or ""
    marks: list[str] = []
    for answers in filter(None, (person.answers, *person.ticket_answers)):
        texts += map(_answer_text, answers.values())
        marks += _answer_marks(answers)
    return "\n".join((spellings(texts), *marks))


def _answer_marks(answers: Mapping[str, Answer]) -> Iterator[str]:
    """Yield a mark for each answer that looks like the key of a choice or a country code."""
    for question, answer in answers.items():
        for value in answer if isinstance(answer, list) else (answer,):
            if isinstance(value, str) and _KEY.fullmatch(value):
                yield answer_mark(question, value)


def _answer_text(answer: Answer) -> str:
    if isinstance(answer, bool):
        return ""
    return " ".join(answer) if isinstance(answer, list) else file_name(answer) or str(answer)
