"""Presets for new events: default ticket types and questions, in the event's languages."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from functools import lru_cache
from typing import Any, Final, NamedTuple

from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.texts import texts

_EARLY: Final = timedelta(days=60)
"""How long before the event the early price ends."""
_EARLY_LEAST: Final = timedelta(days=14)
"""The shortest period for which an early-bird price is offered."""
_FULL_PERCENT: Final = 100


class PresetTicketType(NamedTuple):
    """A preset ticket type. `share` is its percentage of the regular price."""

    key: str
    share: int = _FULL_PERCENT


class Question(NamedTuple):
    """A preset question, asked once per order or for every ticket."""

    key: str
    kind: str = "text"
    choices: tuple[str, ...] = ()
    per_ticket: bool = False


class Kind(NamedTuple):
    """A preset for a kind of event. `hours` is its default duration, and `rules` are further settings."""

    hours: int
    seats: int
    tickets: tuple[PresetTicketType, ...] = (PresetTicketType("ticket"),)
    questions: tuple[Question, ...] = ()
    rules: Mapping[str, Any] = {}


_WAITLIST: Final = {"waitlist": {"size": 100}}
_DIET: Final = Question("diet", "choice", ("everything", "vegetarian", "vegan"), per_ticket=True)
_EXPERIENCE: Final = Question("experience", "choice", ("nothing", "little", "much"), per_ticket=True)
_TWO_PRICES: Final = (PresetTicketType("regular"), PresetTicketType("reduced", 50))

KINDS: Final[Mapping[str, Kind]] = {
    "free": Kind(3, 50, rules=_WAITLIST),
    "other": Kind(3, 100, rules=_WAITLIST),
    "meetup": Kind(3, 50, rules=_WAITLIST),
    "talk": Kind(2, 100, _TWO_PRICES, rules=_WAITLIST),
    "conference": Kind(
        9,
        200,
        (PresetTicketType("early", 80), PresetTicketType("regular"), PresetTicketType("reduced", 50)),
        (Question("company"), _DIET),
        rules=_WAITLIST,
    ),
    "concert": Kind(3, 200, _TWO_PRICES, rules={"returning": False}),
    "course": Kind(2, 12, questions=(Question("phone", "phone"), _EXPERIENCE), rules=_WAITLIST),
    "appointments": Kind(3, 1),
    "performances": Kind(3, 100, (PresetTicketType("regular"),), rules=_WAITLIST),
    "tours": Kind(2, 15, rules=_WAITLIST),
}
OFFERED: Final = ("free", "other", "conference")
"""The presets offered for a single event.

Only forms of earlier releases send `meetup`, `talk` or `concert`.
"""
FREE: Final = "free"
USUAL: Final = "meetup"
"""The preset that applies if the form names no known preset."""


def preset_settings(
    name: str, languages: Sequence[str], seats: object, price: Mapping[str, Any], early_until: str | None
) -> dict[str, Any]:
    """Return the event fields of the named preset.

    `price` is the regular price, and `early_until` the end of the early price, if any. The first language is
    the default.
    """
    kind = KINDS[name]
    return {
        "pools": [{"key": "all", "capacity": seats}],
        "categories": _tickets(kind, languages, price, early_until),
        "form": {"questions": [_question(question, languages) for question in kind.questions]},
        **kind.rules,
    }


def early_end(begins: datetime, now: datetime) -> datetime | None:
    """Return the end of the early price; None if the event is too soon for one."""
    end = (begins - _EARLY).replace(hour=0, minute=0)
    return end if end - now >= _EARLY_LEAST else None


def kept_translations(before: Mapping[str, Any], text: str) -> dict[str, str]:
    """Return the translations to keep when a text's default language is set to `text`.

    If the text changes, preset translations are dropped, because they no longer match it.
    """
    main = before["default"]
    others = {language: translation for language, translation in before["values"].items() if language != main}
    if text == before["values"][main]:
        return others
    return {
        language: translation
        for language, translation in others.items()
        if translation not in _preset_texts(language)
    }


@lru_cache
def _preset_texts(language: str) -> frozenset[str]:
    words = texts(language, "console")
    return frozenset((*words["event_tickets"].values(), *words["event_questions"].values()))


def _tickets(
    kind: Kind, languages: Sequence[str], price: Mapping[str, Any], early_until: str | None
) -> list[dict[str, Any]]:
    """Build the preset's ticket types with their prices. A free event gets a single ticket type."""
    minor, currency = price["amount_minor"], price["currency"]
    is_free = not isinstance(minor, int) or not minor
    ticket_types: list[dict[str, Any]] = []
    for preset in (PresetTicketType("ticket"),) if is_free else kind.tickets:
        price_minor = minor if is_free else _price_share(minor, preset.share, currency)
        ticket_type: dict[str, Any] = {"key": preset.key, "pools": ["all"]}
        ticket_type |= {"title": standard_text(languages, "event_tickets", preset.key)}
        ticket_type |= {"price": {"amount_minor": price_minor, "currency": currency}}
        if preset.key == "early":
            if early_until is None:
                continue
            ticket_type["closes_at"] = early_until
        elif ticket_types and ticket_types[-1]["key"] == "early":
            ticket_type["after"] = "early"
        ticket_types.append(ticket_type)
    return ticket_types


def _price_share(minor: int, share: int, currency: str) -> int:
    """Return `share` percent of a price.

    A reduced price is rounded down to whole units, unless that gives 0.
    """
    part, unit = minor * share // 100, 10 ** MINOR_DIGITS.get(currency, 2)
    return minor if share == _FULL_PERCENT else part // unit * unit or part


def _question(question: Question, languages: Sequence[str]) -> dict[str, Any]:
    """Convert a preset question to the API's format."""
    return {
        "key": question.key,
        "label": standard_text(languages, "event_questions", question.key),
        "kind": question.kind,
        "scope": "seat" if question.per_ticket else "registration",
        "choices": {
            choice: standard_text(languages, "event_questions", choice) for choice in question.choices
        },
    }


def standard_text(languages: Sequence[str], *path: str) -> dict[str, Any]:
    """Return the built-in text at `path` in the translations, as a multilingual text for the API."""
    values = {}
    for language in languages:
        entry: Any = texts(language, "console")
        for name in path:
            entry = entry[name]
        values[language] = entry
    return {"default": languages[0], "values": values}
