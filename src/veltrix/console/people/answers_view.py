"""What the page of a registration shows of its answers."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

from veltrix.console.common.events import best
from veltrix.console.common.pages import Fields, Visitor
from veltrix.domain.event import QuestionKind
from veltrix.formatting.formats import amount, format_day, format_long_day, format_short_instant
from veltrix.formatting.number_parsing import parse_count

Answered = list[tuple[str, str]]
"""Questions with their answers as text."""


def by_ticket(seats: Sequence[dict[str, Any]]) -> list[dict[str, Any]]:
    """The tickets of a registration, each followed by its add-ons."""
    places = {seat["number"]: place for place, seat in enumerate(seats)}
    return sorted(
        seats, key=lambda seat: (places[seat.get("addon_to") or seat["number"]], bool(seat.get("addon_to")))
    )


def answers_of(visitor: Visitor, event: dict[str, Any], view: dict[str, Any]) -> dict[int, Answered]:
    """The answers of a registration (0), and those of its tickets by their numbers."""
    given = {each["key"]: each for each in view["consents"]}
    found = {0: [*_texts(visitor, event, view["answers"], given, 0), *_metadata(visitor, view)]}
    for place, seat in enumerate(view["registration"]["seats"], 1):
        found[seat["number"]] = _texts(visitor, event, seat.get("answers") or {}, given, place)
    return found


def _metadata(visitor: Visitor, view: dict[str, Any]) -> list[tuple[str, str]]:
    """The metadata, with names for what an import has noted."""
    names = visitor.text["columns"]["noted"]
    return [(names.get(key, key), value) for key, value in view["metadata"].items()]


def _texts(
    visitor: Visitor, event: dict[str, Any], answers: dict[str, Any], given: dict[str, Any], place: int
) -> Answered:
    """Answers as text. A permission has the time at which it was given or taken back."""
    questions = {each["key"]: each for each in event["form"]["questions"]}
    words, shown = visitor.text["people"], []
    for key, answer in answers.items():
        question = questions.get(key, {"label": None, "choices": {}, "former_choices": {}})
        choices = question["former_choices"] | question["choices"]
        texts = [
            words[str(part).lower()]
            if isinstance(part, bool)
            else best(choices[part], visitor)
            if part in choices
            else str(part)
            for part in (answer if isinstance(answer, list) else [answer])
        ]
        permission = given.get(f"{key}.{place}" if place else key)
        if question.get("kind") == QuestionKind.PERMISSION and permission is not None:
            at = datetime.fromisoformat(permission.get("withdrawn_at") or permission["time"])
            texts.append(
                format_short_instant(round(at.timestamp() * 1000), event["time_zone"], visitor.language)
            )
        shown.append((best(question["label"], visitor) if question["label"] else key, ", ".join(texts)))
    return shown


def unsent_refund_minor(payment: dict[str, Any]) -> int:
    """The part of a registration's refund that neither a bank nor a provider is sending."""
    return int(payment.get("refund_minor", 0) - payment.get("sending_minor", 0))


async def erasure_preview(visitor: Visitor, event: dict[str, Any], email: str) -> tuple[str, str]:
    """A person's refunds that have not been sent, and what their erasure covers beyond this event. Each
    is empty if there is nothing."""
    due = await visitor.api.get(f"/v1/events/{event['id']}/refunds-due", email=email)
    sums: dict[str, int] = {}
    for refund in due["items"]:
        sums[refund["currency"]] = sums.get(refund["currency"], 0) + refund["amount_minor"]
    counts = {
        "erase_others": len(due.get("other_events", ())),
        "erase_inaccessible": due.get("inaccessible_events", 0),
    }
    return (
        ", ".join(amount(minor, currency, visitor.language) for currency, minor in sums.items()),
        " ".join(visitor.text["person"][name].format(count=count) for name, count in counts.items() if count),
    )


def kept_of(visitor: Visitor, invoices: Sequence[dict[str, Any]]) -> list[str]:
    """Which invoices of somebody who was erased are kept, and until when."""
    numbers: dict[str, list[str]] = {}
    for each in invoices:
        if each["buyer"]:
            numbers.setdefault(each["kept_until"], []).append(each["number"])
    return [
        visitor.text["person"]["kept_until"].format(
            numbers=", ".join(some), day=format_day(date.fromisoformat(until), visitor.language)
        )
        for until, some in sorted(numbers.items())
    ]


def card_days(event: dict[str, Any], registration: dict[str, Any], language: str) -> dict[str, str]:
    """The last day on which a card is valid: as text, and as a form has it."""
    if not registration.get("card"):
        return {}
    ends = datetime.fromisoformat(registration["card"]["valid_until"]) - timedelta(seconds=1)
    last = ends.astimezone(ZoneInfo(event["time_zone"])).date()
    return {"card_until": format_long_day(last, language), "card_until_day": f"{last}"}


def card_change(event: dict[str, Any], registration: dict[str, Any], fields: Fields) -> dict[str, Any]:
    """The request that gives a card so many visits, until the end of a day."""
    bought = sum(
        each["card"]["visits"]
        for seat in registration["seats"]
        for each in event["categories"]
        if each["key"] == seat["category"] and each["card"] and seat["status"] == "active"
    )
    visits, until = parse_count(fields.get("visits", "")), fields.get("until", "")
    body: dict[str, Any] = {"more": visits - bought if isinstance(visits, int) else visits}
    try:
        after = datetime.fromisoformat(until) + timedelta(days=1)
        body["valid_until"] = after.replace(tzinfo=ZoneInfo(event["time_zone"])).isoformat()
    except (ValueError, OverflowError):
        body["valid_until"] = until or None
    return body
