"""The short reference that people write on a bank transfer, such as `K7WMX-3FA9T`.

It has four characters of the event's hash, the number of the registration's first ticket, and a check
character. Its 23 characters cannot be confused with each other. Their number is a prime, so the check finds
every single wrong character and every swap of neighbours.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Final

from veltrix.domain.event import BankTransfer
from veltrix.domain.registration import Registration

_ALPHABET: Final = "ACDEFHJKMNPRTUWXY346789"
_BASE: Final = len(_ALPHABET)
_EVENT_CHARS: Final = 4
_NUMBER_CHARS: Final = (5, 7)  # the longer one for ticket numbers from 6,436,343 on
_SPREAD: Final = 1_618_033  # neighbouring numbers get references that look different
_LENGTHS: Final = tuple(_EVENT_CHARS + chars + 1 for chars in _NUMBER_CHARS)
_LOOKALIKES: Final = str.maketrans({"B": "8", "G": "6", "V": "U"})
_SEPARATORS: Final = re.compile(r"[^0-9A-Za-z]+")
_TEXT_MAX_CHARS: Final = 1_000
_CODE_MAX_MINOR: Final = 10**11
_CODE_NAME_CHARS: Final = 70


def payment_reference(registration: Registration) -> str:
    """The reference of a registration. It stays the same as long as the registration exists."""
    number = registration.seats[0].number  # tickets come before add-ons
    chars = next(each for each in _NUMBER_CHARS if number < _BASE**each)
    body = _event_part(registration.event) + _digits(number * _SPREAD % _BASE**chars, chars)
    text = body + _check(body)
    return f"{text[: len(text) // 2]}-{text[len(text) // 2 :]}"


def read_payment_reference(text: str, event: str) -> int | None:
    """The number of the ticket in a reference that somebody typed; None if it is not one of this event.

    Letter case, spaces, dashes and look-alike characters do not matter.
    """
    plain = _plain(text)
    return _number(plain, event) if len(plain) in _LENGTHS else None


def find_payment_references(text: str, event: str) -> list[int]:
    """The ticket numbers of all references to this event in a bank's text, such as `Ticket K7WMX3FA9T Ada`.

    Banks break such texts anywhere, so spaces and dashes do not matter here either.
    """
    plain, prefix = _plain(text[:_TEXT_MAX_CHARS]), _event_part(event)
    found: dict[int, None] = {}
    at = plain.find(prefix)
    while at >= 0:
        for length in _LENGTHS:
            number = _number(plain[at : at + length], event)
            if number is not None:
                found[number] = None
                break
        at = plain.find(prefix, at + 1)
    return list(found)


def named_event(text: str, events: Mapping[str, str]) -> str:
    """To which of these events, given by `event_key`, a bank's text has a reference; empty if to none."""
    plain = _plain(text[:_TEXT_MAX_CHARS])
    for at in range(len(plain) - _LENGTHS[0] + 1):
        event = events.get(plain[at : at + _EVENT_CHARS])
        if event is not None and any(_number(plain[at : at + each], event) is not None for each in _LENGTHS):
            return event
    return ""


def event_key(event: str) -> str:
    """What all references to an event begin with."""
    return _event_part(event)


def transfer_code(account: BankTransfer, due_minor: int, reference: str) -> str:
    """The text of a QR code that fills in a transfer in euros (EPC069-12, "GiroCode"). Empty if the amount is
    too high for one."""
    if not 0 < due_minor < _CODE_MAX_MINOR:
        return ""
    amount = f"EUR{due_minor // 100}.{due_minor % 100:02d}"
    name = " ".join(account.account_holder.split())[:_CODE_NAME_CHARS]
    return "\n".join(("BCD", "002", "1", "SCT", account.bic, name, account.iban, amount, "", "", reference))


def _plain(text: str) -> str:
    return _SEPARATORS.sub("", text).upper().translate(_LOOKALIKES)


def _number(plain: str, event: str) -> int | None:
    body, check = plain[:-1], plain[-1:]
    if len(plain) not in _LENGTHS or any(each not in _ALPHABET for each in plain) or _check(body) != check:
        return None
    if not body.startswith(_event_part(event)):
        return None
    spread = 0
    for each in body[_EVENT_CHARS:]:
        spread = spread * _BASE + _ALPHABET.index(each)
    size = _BASE ** (len(body) - _EVENT_CHARS)
    number: int = spread * pow(_SPREAD, -1, size) % size
    return number


@lru_cache(maxsize=1_024)
def _event_part(event: str) -> str:
    digest = hashlib.blake2b(event.encode(), digest_size=8, person=b"veltrix-payment").digest()
    return _digits(int.from_bytes(digest, "big") % _BASE**_EVENT_CHARS, _EVENT_CHARS)


def _digits(number: int, chars: int) -> str:
    digits = ""
    for _ in range(chars):
        number, digit = divmod(number, _BASE)
        digits = _ALPHABET[digit] + digits
    return digits


def _check(body: str) -> str:
    """The check character: a sum in which each place counts differently."""
    return _ALPHABET[sum(place * _ALPHABET.index(each) for place, each in enumerate(body, 1)) % _BASE]
