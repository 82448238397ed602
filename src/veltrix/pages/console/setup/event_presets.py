"""Presets for new events: default ticket types and questions, in the event's languages."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple

from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.formats.texts import texts

_EARLY_BIRD_LEAD: Final = timedelta(days=60)
"""How long before the event the early price ends."""
_EARLY_BIRD_MIN_PERIOD: Final = timedelta(days=14)
"""The shortest period for which an early-bird price is offered."""
_FULL_PERCENT: Final = 100


class PresetTicketType(NamedTuple):
    """A preset ticket type, whose price is a percentage of the regular price."""

    key: str
    price_percent: int = _FULL_PERCENT


class Question(NamedTuple):
    """A preset question, asked once per order or for every ticket."""

    key: str
    kind: str = "text"
    choices: tuple[str, ...] = ()
    per_ticket: bool = False


class EventPreset(NamedTuple):
    """The default values for one kind of event, such as a conference. `hours` is the event's duration."""

    hours: int
    seats: int
    tickets: tuple[PresetTicketType, ...] = (PresetTicketType("ticket"),)
    questions: tuple[Question, ...] = ()
    settings: Mapping[str, Any] = {}


_WAITLIST: Final = {"waitlist": {"size": 100}}
_DIET: Final = Question("diet", "choice", ("everything", "vegetarian", "vegan"), per_ticket=True)
_EXPERIENCE: Final = Question("experience", "choice", ("nothing", "little", "much"), per_ticket=True)

PRESETS: Final[Mapping[str, EventPreset]] = {
    "free": EventPreset(hours=3, seats=50, settings=_WAITLIST),
    "other": EventPreset(hours=3, seats=100, settings=_WAITLIST),
    "conference": EventPreset(
        hours=9,
        seats=200,
        tickets=(PresetTicketType("early", price_percent=80), PresetTicketType("regular")),
        questions=(Question("company"), _DIET),
        settings={**_WAITLIST, "attendee_names": True},
    ),
    "course": EventPreset(
        hours=2, seats=12, questions=(Question("phone", "phone"), _EXPERIENCE), settings=_WAITLIST
    ),
    "appointments": EventPreset(hours=3, seats=1),
    "performances": EventPreset(
        hours=3, seats=100, tickets=(PresetTicketType("regular"),), settings=_WAITLIST
    ),
    "tours": EventPreset(hours=2, seats=15, settings=_WAITLIST),
}
SINGLE_EVENT_PRESETS: Final = ("free", "other", "conference")
"""The presets offered for a single event."""
FREE_PRESET: Final = "free"
"""The preset of a free event. It also applies if the form names no known preset."""


def preset_settings(
    name: str, languages: Sequence[str], seats: object, price: Mapping[str, Any], early_until: str | None
) -> dict[str, Any]:
    """Return the event fields of the named preset.

    `price` is the regular price, and `early_until` the end of the early price, if any. The first language is
    the default.
    """
    preset = PRESETS[name]
    return {
        "pools": [{"key": "all", "capacity": seats}],
        "categories": _build_ticket_types(preset, languages, price, early_until),
        "form": {"questions": [_build_question(question, languages) for question in preset.questions]},
        **preset.settings,
    }


def early_bird_end(begins: datetime, now: datetime) -> datetime | None:
    """Return the end of the early price; None if the event is too soon for one."""
    end = (begins - _EARLY_BIRD_LEAD).replace(hour=0, minute=0)
    return end if end - now >= _EARLY_BIRD_MIN_PERIOD else None


def _build_ticket_types(
    event_preset: EventPreset, languages: Sequence[str], price: Mapping[str, Any], early_until: str | None
) -> list[dict[str, Any]]:
    """Build the preset's ticket types with their prices. A free event gets a single ticket type."""
    regular_minor, currency = price["amount_minor"], price["currency"]
    is_free = not isinstance(regular_minor, int) or not regular_minor
    ticket_types: list[dict[str, Any]] = []
    presets = (PresetTicketType("ticket"),) if is_free else event_preset.tickets
    for preset in presets:
        price_minor = (
            regular_minor if is_free else _scale_price(regular_minor, preset.price_percent, currency)
        )
        ticket_type: dict[str, Any] = {
            "key": preset.key,
            "pools": ["all"],
            "title": standard_text(languages, "event_tickets", preset.key),
            "price": {"amount_minor": price_minor, "currency": currency},
        }
        if preset.key == "early":
            if early_until is None:
                continue
            ticket_type["closes_at"] = early_until
        elif ticket_types and ticket_types[-1]["key"] == "early":
            ticket_type["after"] = "early"
        ticket_types.append(ticket_type)
    return ticket_types


def _scale_price(price_minor: int, percent: int, currency: str) -> int:
    """Return `percent` of a price, rounding a reduced price down to whole units unless that gives 0."""
    if percent == _FULL_PERCENT:
        return price_minor
    scaled_minor = price_minor * percent // 100
    unit = 10 ** MINOR_DIGITS.get(currency, 2)
    rounded_minor = scaled_minor // unit * unit
    return rounded_minor or scaled_minor


def _build_question(question: Question, languages: Sequence[str]) -> dict[str, Any]:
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
