"""Groups the cached names into people, and selects those who match a search.

A person is an e-mail address. A name without an address cannot be recognized in another order, so only a
search lists it, once for each order.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterable, Callable, Mapping
from dataclasses import dataclass
from typing import Final

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.features.people.name_cache import EventNames, Name, NameInOrder
from veltrix.formats.formatting.codes import bare_codes, compact_code, find_ticket_code
from veltrix.formats.formatting.name_matching import search_words

_FIRST_UNSPACED_LETTER: Final = "\u0e00"
"""From Thai on, many scripts put no space between the words of a name."""

Selector = Callable[[str, NameInOrder], bool]
"""Whether a name in an order of the event with this id matches a search."""


@dataclass(slots=True, eq=False)
class Listed:
    """A person, with the first order in the given order of events."""

    name: Name
    event: str
    order: str
    order_count: int = 0
    is_selected: bool = False


def ticket_code_in(text: str) -> str | None:
    """Return the ticket code, or the beginning of one, that somebody has pasted or typed."""
    for code in map(compact_code, (find_ticket_code(text) or "", *bare_codes(text))):
        if Signer.ticket_number_of(code) is not None:
            return code
    return None


async def find_people(
    signer: Signer, events: Mapping[str, EventNames], text: str, from_records: Mapping[str, Name]
) -> list[Listed]:
    """Return the people who match the text, or all with an address, in the order of `events`.

    The results of `find_in_records` match too. Those without an order come last.
    """
    matches = _selector(signer, events, text)
    people = dict[str | tuple[str, str], Listed]()
    for position, (event, entry) in enumerate(events.items()):
        for order, names in reversed(entry.orders.items()):
            counted: list[Listed] = []
            for found in names:
                name = found.name
                identity = name.email or (order, name.text)
                person = people.get(identity)
                if person is None:
                    person = people[identity] = Listed(name, event, order)
                if person not in counted:  # an order may have several names under one address
                    counted.append(person)
                    person.order_count += 1
                if not person.is_selected and matches(event, found):
                    person.name, person.is_selected = name, True
        if position % limits.EVENTS_READ_AT_ONCE == 0:
            await asyncio.sleep(0)
    for email, name in sorted(from_records.items(), key=lambda item: item[1].words):
        person = people.setdefault(email, Listed(name, event="", order=""))
        if not person.is_selected:
            person.name, person.is_selected = name, True
    return [person for person in people.values() if person.is_selected]


async def find_in_records(records: AsyncIterable[list[tuple[str, str]]], text: str) -> dict[str, Name]:
    """Return the names that match the text's words, by address. `records` are names with their addresses."""
    found: dict[str, Name] = {}
    if beginnings := _beginnings(text):
        async for part in records:
            for name in (Name(*record) for record in part):
                if _has_all(name, beginnings):
                    found.setdefault(name.email, name)
            await asyncio.sleep(0)
    return found


def _selector(signer: Signer, events: Mapping[str, EventNames], text: str) -> Selector:
    if code := ticket_code_in(text):
        return _ticket_selector(signer, events, code)
    beginnings = _beginnings(text)
    if not beginnings:
        return lambda _event, found: bool(found.name.email)
    return lambda _event, found: _has_all(found.name, beginnings)


def _beginnings(text: str) -> list[tuple[str, str]]:
    return [(_at_start(word), _at_start(phonetic)) for word, phonetic in search_words(text)]


def _has_all(name: Name, beginnings: list[tuple[str, str]]) -> bool:
    return all(word in name.words or phonetic in name.words for word, phonetic in beginnings)


def _at_start(word: str) -> str:
    """Return the text that matches the word only at the beginning of one of `Name.words`."""
    return f" {word}" if word < _FIRST_UNSPACED_LETTER else word


def _ticket_selector(signer: Signer, events: Mapping[str, EventNames], code: str) -> Selector:
    """A code has the ticket's number but not its event, so each event's code for that number is compared."""
    number = Signer.ticket_number_of(code)
    assert number is not None, "`ticket_code_in` has found the code"
    matching_events = {
        event
        for event, entry in events.items()
        if signer.ticket_code(event, number, entry.holder_versions.get(number, 1)).startswith(code)
    }
    return lambda event, found: event in matching_events and number in found.ticket_numbers
