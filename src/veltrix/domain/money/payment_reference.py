"""Encodes and parses the short reference that people write on a bank transfer, such as `K7WMX-3FA9T`.

A reference has four characters of the event's hash, the number of the registration's first ticket, and a
check character. The alphabet has 23 characters that cannot be confused. Because 23 is prime, the check
detects every single wrong character and every swap of neighbours.

If Ada transfers her registration to Ben, a refund must still go to whoever paid. So each holder has their own
order id and reference. Ada's reference has 10 characters, or 12 for a very high ticket number. Ben's has 13,
and also encodes that he is the second holder.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Final

from msgspec import UNSET

from veltrix.domain.events.event import BankTransfer
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import Registration

_ALPHABET: Final = "ACDEFHJKMNPRTUWXY346789"
_BASE: Final = len(_ALPHABET)
_EVENT_CHARS: Final = 4
_NUMBER_CHARS: Final = (5, 7)  # the longer one for ticket numbers from 6,436,343 on
_SCRAMBLE_FACTOR: Final = 1_618_033  # neighbouring numbers get references that look different
_SHORT_LENGTH, _LONG_LENGTH = (_EVENT_CHARS + chars + 1 for chars in _NUMBER_CHARS)
_LENGTHS: Final = (_SHORT_LENGTH, _LONG_LENGTH + 1, _LONG_LENGTH)
"""The lengths to try when parsing, in order: 10, 13 and 12.

A later holder's reference has 13 characters. Its first 12 may happen to pass as a first holder's long
reference, so 13 is tried before 12. Its first 10 never pass (see `_encode`).
"""
# Numbers below this are ticket numbers. The others combine a ticket number with a later holder's index.
_LATER_HOLDER_BASE: Final = _BASE ** _NUMBER_CHARS[-1]
_HOLDERS_PER_TICKET: Final = 64
_LOOKALIKES: Final = str.maketrans({"B": "8", "G": "6", "V": "U"})
_SEPARATORS: Final = re.compile(r"[^0-9A-Za-z]+")
_TEXT_MAX_CHARS: Final = 1_000
# The limits on the amount and the name in a bank transfer's QR code.
_QR_MAX_MINOR: Final = 10**11
_QR_NAME_CHARS: Final = 70


def payment_reference(registration: Registration, order: str | None = None) -> str:
    """Return the permanent reference of the current holder, or of the holder with the order id `order`.

    For an order that never held the registration, return the first holder's reference.
    """
    former_holders = registration.former_holders or ()
    index = len(former_holders)
    if order is not None:
        orders = _holder_orders(registration)
        index = orders.index(order) if order in orders else 0
    text = _encode(registration.event, _reference_number(registration, index))
    return f"{text[: len(text) // 2]}-{text[len(text) // 2 :]}"


def payment_references(registration: Registration) -> list[str]:
    """Return the references of all holders of the registration, oldest first."""
    return [payment_reference(registration, order) for order in _holder_orders(registration)]


def payers_by_number(registration: Registration) -> dict[int, str]:
    """Map the number in each of the registration's references to the order id of the holder who saw it.

    The id is "" if several people saw it, because a transfer left no record in `former_holders`.
    """
    orders = _holder_orders(registration)
    buyers = () if registration.account is UNSET else registration.account.buyers
    first_recorded_holder_version = next(
        (buyer.holder for buyer in buyers if buyer.order == orders[0]), registration.holder
    )
    # `held_since` returns the holder version at which a person began, which is 1 for the original buyer.
    begins_with_original_buyer = registration.held_since(first_recorded_holder_version) == 1
    if not begins_with_original_buyer:
        # An unrecorded transfer came before the first recorded order, so two people saw the first reference.
        orders[0] = ""
    return {_reference_number(registration, index): order for index, order in enumerate(orders)}


def payer_named_in(text: str, registration: Registration) -> str:
    """Return the order whose reference appears in the text, or "" unless there is exactly one."""
    payers = payers_by_number(registration)
    named = [
        payers[number] for number in find_payment_references(text, registration.event) if number in payers
    ]
    return named[0] if len(named) == 1 else ""


def read_payment_reference(text: str, event: str) -> int | None:
    """Return the number encoded in a typed reference; None if it is invalid or for another event.

    Letter case, spaces, dashes and look-alike characters do not matter.
    """
    normalized = _normalize(text)
    return _decode(normalized, event) if len(normalized) in _LENGTHS else None


def find_payment_references(text: str, event: str) -> list[int]:
    """The numbers of all references to this event in a bank's text, such as `Ticket K7WMX3FA9T Ada`.

    Banks break such texts anywhere, so spaces and dashes do not matter here either.
    """
    normalized = _normalize(text[:_TEXT_MAX_CHARS])
    prefix = _event_part(event)
    numbers: dict[int, None] = {}
    position = normalized.find(prefix)
    while position >= 0:
        for length in _LENGTHS:
            number = _decode(normalized[position : position + length], event)
            if number is not None:
                numbers[number] = None
                break
        position = normalized.find(prefix, position + 1)
    return list(numbers)


def named_event(text: str, events: Mapping[str, str]) -> str:
    """Return the event that a reference in the text belongs to, or "". `events` is keyed by `event_key`."""
    normalized = _normalize(text[:_TEXT_MAX_CHARS])
    for position in range(len(normalized) - _SHORT_LENGTH + 1):
        event = events.get(normalized[position : position + _EVENT_CHARS])
        if event is not None and any(
            _decode(normalized[position : position + length], event) is not None for length in _LENGTHS
        ):
            return event
    return ""


def event_key(event: str) -> str:
    """Return the prefix of all payment references of an event."""
    return _event_part(event)


def transfer_code(account: BankTransfer, due_minor: int, reference: str) -> str:
    """The text of a QR code that fills in a transfer in euros (EPC069-12, "GiroCode"). Empty if the amount is
    too high for one."""
    if not 0 < due_minor < _QR_MAX_MINOR:
        return ""
    amount = f"EUR{due_minor // 100}.{due_minor % 100:02d}"
    name = " ".join(account.account_holder.split())[:_QR_NAME_CHARS]
    return "\n".join(("BCD", "002", "1", "SCT", account.bic, name, account.iban, amount, "", "", reference))


def _normalize(text: str) -> str:
    return _SEPARATORS.sub("", text).upper().translate(_LOOKALIKES)


def _holder_orders(registration: Registration) -> list[str]:
    return [*(former.order for former in registration.former_holders or ()), order_of(registration)]


def _reference_number(registration: Registration, holder_index: int) -> int:
    """Return the number that a reference encodes.

    `holder_index` is a position in `_holder_orders`, from 0. It is not a holder version.
    """
    ticket_number = registration.items[0].number  # tickets come before add-ons
    if not holder_index:
        return ticket_number
    number: int = (
        _LATER_HOLDER_BASE + (ticket_number * _HOLDERS_PER_TICKET + holder_index) % _LATER_HOLDER_BASE
    )
    return number


def _encode(event: str, number: int) -> str:
    """Encode a number as a reference.

    In a bank's text, nothing marks where a reference ends, and the parser tries 10 characters first. A later
    holder's reference therefore gets an extra tenth character that is deliberately wrong as a check.
    """
    chars = next((chars for chars in _NUMBER_CHARS if number < _BASE**chars), _NUMBER_CHARS[-1])
    body = _event_part(event) + _digits(number * _SCRAMBLE_FACTOR % _BASE**chars, chars)
    if number >= _LATER_HOLDER_BASE:
        start, rest = body[: _SHORT_LENGTH - 1], body[_SHORT_LENGTH - 1 :]
        wrong_check = _ALPHABET[_ALPHABET.index(_check_character(start)) - 1]
        body = start + wrong_check + rest
    return body + _check_character(body)


def _decode(normalized: str, event: str) -> int | None:
    """Return the number in a normalized reference, or None if it is invalid or for another event."""
    body, check = normalized[:-1], normalized[-1:]
    if (
        len(normalized) not in _LENGTHS
        or any(char not in _ALPHABET for char in normalized)
        or _check_character(body) != check
    ):
        return None
    if not body.startswith(_event_part(event)):
        return None
    is_later_holder = len(normalized) > _LONG_LENGTH
    if is_later_holder:
        body = body[: _SHORT_LENGTH - 1] + body[_SHORT_LENGTH:]  # without the extra tenth character
    scrambled = 0
    for char in body[_EVENT_CHARS:]:
        scrambled = scrambled * _BASE + _ALPHABET.index(char)
    modulus = _BASE ** (len(body) - _EVENT_CHARS)
    # Undo the multiplication by the scramble factor with its modular inverse.
    number: int = scrambled * pow(_SCRAMBLE_FACTOR, -1, modulus) % modulus
    if not is_later_holder:
        return number
    number += _LATER_HOLDER_BASE
    return number if _encode(event, number) == normalized else None


@lru_cache(maxsize=1_024)
def _event_part(event: str) -> str:
    digest = hashlib.blake2b(event.encode(), digest_size=8, person=b"veltrix-payment").digest()
    return _digits(int.from_bytes(digest, "big") % _BASE**_EVENT_CHARS, _EVENT_CHARS)


def _digits(number: int, chars: int) -> str:
    """Write a number with exactly `chars` characters of the alphabet."""
    digits = ""
    for _ in range(chars):
        number, digit = divmod(number, _BASE)
        digits = _ALPHABET[digit] + digits
    return digits


def _check_character(body: str) -> str:
    """Return the check character, computed from a sum weighted by position."""
    return _ALPHABET[sum(place * _ALPHABET.index(char) for place, char in enumerate(body, 1)) % _BASE]
