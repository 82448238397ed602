"""What new events of common kinds begin with: tickets and questions, in the event's languages."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from functools import lru_cache
from typing import Any, Final, NamedTuple

from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.texts import texts

_EARLY: Final = timedelta(days=60)
"""The early price ends so long before the event, if that leaves people enough time."""
_EARLY_LEAST: Final = timedelta(days=14)
_WHOLE: Final = 100


class PresetTicketType(NamedTuple):
    """A kind of ticket; `share` is its part of the price in percent."""

    key: str
    share: int = _WHOLE


class Question(NamedTuple):
    """A question. With `choices` one of them is the answer. `each`: it is asked for every ticket."""

    key: str
    kind: str = "text"
    choices: tuple[str, ...] = ()
    each: bool = False


class Kind(NamedTuple):
    """A common kind of event. `hours` is how long it usually lasts. `rules` are further fields of the
    event."""

    hours: int
    seats: int
    tickets: tuple[PresetTicketType, ...] = (PresetTicketType("ticket"),)
    questions: tuple[Question, ...] = ()
    rules: Mapping[str, Any] = {}


_WAITLIST: Final = {"waitlist": {"size": 100}}
_DIET: Final = Question("diet", "choice", ("everything", "vegetarian", "vegan"), each=True)
_EXPERIENCE: Final = Question("experience", "choice", ("nothing", "little", "much"), each=True)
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
"""The choices for one event. Only forms of earlier releases send `meetup`, `talk` and `concert`."""
FREE: Final = "free"
USUAL: Final = "meetup"


def beginning(
    name: str, languages: Sequence[str], seats: object, price: Mapping[str, Any], early_until: str | None
) -> dict[str, Any]:
    """The fields of an event of this kind. `price` is that of a regular ticket. The first language is the
    main one. `early_until`: when the early price ends, if there is one."""
    kind = KINDS[name]
    return {
        "pools": [{"key": "all", "capacity": seats}],
        "categories": _tickets(kind, languages, price, early_until),
        "form": {"questions": [_question(question, languages) for question in kind.questions]},
        **kind.rules,
    }


def early_end(begins: datetime, now: datetime) -> datetime | None:
    """When an early price ends; None if the event is too near for one."""
    end = (begins - _EARLY).replace(hour=0, minute=0)
    return end if end - now >= _EARLY_LEAST else None


def kept_translations(before: Mapping[str, Any], text: str) -> dict[str, str]:
    """What stays of a text's other languages when it is changed to this one in its first: all but the words
    that an event began with, because nobody wrote them for the new text."""
    main = before["default"]
    others = {language: each for language, each in before["values"].items() if language != main}
    if text == before["values"][main]:
        return others
    return {language: each for language, each in others.items() if each not in _standard(language)}


@lru_cache
def _standard(language: str) -> frozenset[str]:
    """The words that new events begin with."""
    known = texts(language, "console")
    return frozenset((*known["event_tickets"].values(), *known["event_questions"].values()))


def _tickets(
    kind: Kind, languages: Sequence[str], price: Mapping[str, Any], early_until: str | None
) -> list[dict[str, Any]]:
    """The tickets with their prices. A free event has one kind of ticket."""
    minor, currency = price["amount_minor"], price["currency"]
    free = not isinstance(minor, int) or not minor
    made: list[dict[str, Any]] = []
    for each in (PresetTicketType("ticket"),) if free else kind.tickets:
        part = minor if free else _part(minor, each.share, currency)
        ticket: dict[str, Any] = {"key": each.key, "pools": ["all"]}
        ticket |= {"title": standard_text(languages, "event_tickets", each.key)}
        ticket |= {"price": {"amount_minor": part, "currency": currency}}
        if each.key == "early":
            if early_until is None:
                continue
            ticket["closes_at"] = early_until
        elif made and made[-1]["key"] == "early":
            ticket["after"] = "early"
        made.append(ticket)
    return made


def _part(minor: int, share: int, currency: str) -> int:
    """A part of a price, without cents if possible."""
    part, unit = minor * share // 100, 10 ** MINOR_DIGITS.get(currency, 2)
    return minor if share == _WHOLE else part // unit * unit or part


def _question(question: Question, languages: Sequence[str]) -> dict[str, Any]:
    """A question as the API has it."""
    return {
        "key": question.key,
        "label": standard_text(languages, "event_questions", question.key),
        "kind": question.kind,
        "scope": "seat" if question.each else "registration",
        "choices": {each: standard_text(languages, "event_questions", each) for each in question.choices},
    }


def standard_text(languages: Sequence[str], *path: str) -> dict[str, Any]:
    """A text in all languages of the event."""
    values = {}
    for language in languages:
        found: Any = texts(language, "console")
        for name in path:
            found = found[name]
        values[language] = found
    return {"default": languages[0], "values": values}
