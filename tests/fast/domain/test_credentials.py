"""Tests of signed tokens: registration links, ticket codes and command receipts.

Links and ticket codes are signed for a holder version, which rises with each ticket transfer.

A token's `tag` is its truncated HMAC. A receipt identifies a submitted command by its id and its position
(partition and offset) in the command log.
"""

from __future__ import annotations

import base64
import hashlib
import hmac

from hypothesis import example, given
from hypothesis import strategies as st

from veltrix.domain.credentials import LINK_PREFIX, RECEIPT_PREFIX, TICKET_PREFIX, Link, Signer, TicketCode
from veltrix.domain.identifiers import COMMAND, EVENT, REGISTRATION, command_id, entity_id

secrets = st.binary(min_size=32, max_size=100)
registrations = st.binary(min_size=16, max_size=16).map(lambda raw: REGISTRATION + raw.hex())
events = st.binary(min_size=16, max_size=16).map(lambda raw: EVENT + raw.hex())
commands = st.text(max_size=5).map(lambda text: command_id([text]))
holders = st.integers(1, 2**32 - 1)
numbers = st.integers(1, 2**32 - 1)
SIGNER = Signer(b"s" * 32)
REGISTRATION_ID = entity_id(REGISTRATION, 1_800_000_000_000, 3, "cmd_1")
EVENT_ID = entity_id(EVENT, 1_800_000_000_000, 3, "cmd_1")
COMMAND_ID = command_id(["one"])


def verify_link(signer: Signer, text: str, holder: int) -> str | None:
    """Return the link's registration id, or None if the link is invalid for this holder version."""
    link = signer.read_link(text)
    return link.registration if link is not None and signer.verify_link(link, holder) else None


def verify_ticket(signer: Signer, text: str, event: str, holder: int) -> int | None:
    """Return the ticket's number, or None if the code is invalid for this event and holder version."""
    ticket = signer.read_ticket(text)
    return (
        ticket.ticket_number if ticket is not None and signer.verify_ticket(ticket, event, holder) else None
    )


@given(secrets, registrations, holders)
def test_signed_link_verifies_as_its_registration(secret: bytes, registration: str, holder: int):
    signer = Signer(secret)
    assert verify_link(signer, signer.link(registration, holder), holder) == registration


@given(secrets, events, numbers, holders)
def test_signed_ticket_code_verifies_as_its_ticket(
    secret: bytes, event: str, ticket_number: int, holder: int
):
    signer = Signer(secret)
    assert (
        verify_ticket(signer, signer.ticket_code(event, ticket_number, holder), event, holder)
        == ticket_number
    )


@given(secrets, commands, st.integers(0, 4_095), st.integers(0, 2**63 - 1))
def test_receipt_round_trips_command_partition_and_offset(
    secret: bytes, command: str, partition: int, offset: int
):
    signer = Signer(secret)
    assert signer.read_receipt(signer.receipt(command, partition, offset)) == (command, partition, offset)


@given(registrations, events, numbers, holders, holders)
def test_token_is_valid_only_for_its_holder_version(
    registration: str, event: str, ticket_number: int, old: int, new: int
):
    link = SIGNER.link(registration, old)
    ticket = SIGNER.ticket_code(event, ticket_number, old)
    assert (verify_link(SIGNER, link, new) is not None) == (old == new)
    assert (verify_ticket(SIGNER, ticket, event, new) is not None) == (old == new)


@given(registrations, registrations, events, events, numbers)
def test_tag_is_invalid_for_another_registration_event_or_ticket(
    registration: str, other: str, event: str, other_event: str, ticket_number: int
):
    link = SIGNER.read_link(SIGNER.link(registration, holder=1))
    ticket = SIGNER.read_ticket(SIGNER.ticket_code(event, ticket_number, holder=1))
    assert link is not None
    assert ticket is not None
    assert SIGNER.verify_link(Link(other, link.tag), holder=1) == (registration == other)
    assert SIGNER.verify_ticket(ticket, other_event, holder=1) == (event == other_event)
    assert not SIGNER.verify_ticket(TicketCode(ticket_number % (2**32 - 1) + 1, ticket.tag), event, holder=1)


@given(secrets, secrets)
def test_token_signed_with_another_secret_is_invalid(secret: bytes, other_secret: bytes):
    signer, forger = Signer(secret), Signer(other_secret)
    same = secret.ljust(64, b"\0") == other_secret.ljust(64, b"\0")  # HMAC pads a short key with zeros
    assert (verify_link(signer, forger.link(REGISTRATION_ID, holder=1), holder=1) is not None) == same
    assert (
        verify_ticket(signer, forger.ticket_code(EVENT_ID, ticket_number=1, holder=1), EVENT_ID, holder=1)
        is not None
    ) == same
    assert (signer.read_receipt(forger.receipt(COMMAND_ID, partition=0, offset=1)) is not None) == same


BASE32_ALPHABET = "abcdefghijklmnopqrstuvwxyz234567"
chars = st.characters(exclude_categories=["Cs"]) | st.sampled_from(BASE32_ALPHABET + "0189=-_ \n\0")


@given(st.integers(0, 200), chars)
@example(2, "ı")
@example(5, "ſ")
@example(5, "K")
def test_changing_any_character_invalidates_a_token_unless_only_its_case_differs(position: int, char: str):
    for text, check in (
        (
            SIGNER.link(REGISTRATION_ID, holder=1),
            lambda text: verify_link(SIGNER, text, holder=1) == REGISTRATION_ID,
        ),
        (
            SIGNER.ticket_code(EVENT_ID, ticket_number=7, holder=1),
            lambda text: verify_ticket(SIGNER, text, EVENT_ID, holder=1) == 7,
        ),
        (
            SIGNER.receipt(COMMAND_ID, partition=0, offset=7),
            lambda text: SIGNER.read_receipt(text) is not None,
        ),
    ):
        index = position % len(text)
        changed = text[:index] + char + text[index + 1 :]
        same = char.isascii() and char.lower() == text[index].lower()
        assert check(changed) == same, f"{changed!r}"


def unicode_case_variants(letter: str) -> list[str]:
    """Return the non-ASCII characters that a Unicode case mapping turns into this letter."""
    return [
        chr(code)
        for code in range(128, 0x1_0000)
        if letter in (chr(code).upper(), chr(code).lower(), chr(code).casefold())
    ]


def test_non_ascii_case_variants_are_rejected():
    """Unicode's case mappings turn a dotless i into I, and a long s into S."""
    links = [SIGNER.link(entity_id(REGISTRATION, 0, 0, str(n)), holder=1) for n in range(20)]
    variants = {letter: unicode_case_variants(letter) for letter in "iskISK"}
    assert {"ı", "ſ"} <= {char for spellings in variants.values() for char in spellings}
    tried = 0
    for text in links:
        for letter, spellings in variants.items():
            for char in spellings:
                if letter in text:
                    tried += 1
                    assert SIGNER.read_link(text.replace(letter, char, 1)) is None
    assert tried > 10


@given(registrations, events, numbers, holders)
def test_tokens_are_case_insensitive(registration: str, event: str, ticket_number: int, holder: int):
    """People read the codes aloud."""
    link = SIGNER.link(registration, holder)
    ticket = SIGNER.ticket_code(event, ticket_number, holder)
    for change in (str.upper, str.lower, str.swapcase):
        assert verify_link(SIGNER, change(link), holder) == registration
        assert verify_ticket(SIGNER, change(ticket), event, holder) == ticket_number


@given(registrations, holders)
def test_nonzero_padding_bits_in_the_last_character_are_rejected(registration: str, holder: int):
    link = SIGNER.link(registration, holder)
    accepted = [char for char in BASE32_ALPHABET if verify_link(SIGNER, link[:-1] + char, holder)]
    assert accepted == [link[-1]]


@given(st.text(max_size=80))
@example("r1")
@example("r1" + "a" * 41)
@example("r1" + "a" * 43)
@example("r1" + "=" * 42)
@example("r1" + "1" * 42)
@example("T1" + "a" * 23)
@example("d1" + "a" * 10_000)
def test_arbitrary_text_is_rejected_without_raising(text: str):
    """The examples have the prefixes of links (r1), ticket codes (T1) and receipts (d1)."""
    assert verify_link(SIGNER, text, holder=1) is None
    assert verify_ticket(SIGNER, text, EVENT_ID, holder=1) is None
    assert SIGNER.read_receipt(text) is None


def test_token_of_one_kind_cannot_be_read_as_another():
    link = SIGNER.link(REGISTRATION_ID, holder=1)
    ticket = SIGNER.ticket_code(EVENT_ID, ticket_number=1, holder=1)
    receipt = SIGNER.receipt(COMMAND_ID, partition=0, offset=1)
    assert link[:2] == LINK_PREFIX
    assert ticket[:2] == TICKET_PREFIX
    assert receipt[:2] == RECEIPT_PREFIX
    assert SIGNER.read_ticket(link) is None
    assert SIGNER.read_link(receipt) is None
    assert SIGNER.read_receipt(ticket) is None
    assert link[2:] == link[2:].lower()
    assert ticket[2:] == ticket[2:].upper()


@given(secrets, registrations, holders)
def test_the_tag_is_80_bits_of_hmac_sha256(secret: bytes, registration: str, holder: int):
    raw = bytes.fromhex(registration.removeprefix(REGISTRATION))
    message = b"link\0" + raw + holder.to_bytes(4, "big")
    tag = hmac.digest(secret, message, hashlib.sha256)[:10]
    encoded = base64.b32encode(raw + tag).decode().rstrip("=").lower()
    assert Signer(secret).link(registration, holder) == LINK_PREFIX + encoded


@given(commands)
def test_receipt_returns_the_command_id_with_its_prefix(command: str):
    receipt = SIGNER.read_receipt(SIGNER.receipt(command, partition=1, offset=2))
    assert receipt is not None
    assert receipt.command.startswith(COMMAND)
