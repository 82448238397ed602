"""The event under load: published for the run or found by its URL, and read back afterwards."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Any, Final
from urllib.parse import quote, urlsplit

import msgspec

from veltrix.lab.invariants.history import Attempt, EventRules, ObservedTicket, PoolRow, Row
from veltrix.lab.load.client import ClientError, HttpClient, Response
from veltrix.lab.load.options import LoadOptions, Payment

_EVENT_PATH: Final = re.compile(r"(?:/v1/events|/e)/([^/?#]+)(?:/.*)?")
_DAYS_AHEAD: Final = 60
_SETTLE_TRIES: Final = 50
_SETTLE_PAUSE_S: Final = 0.1
_PAYMENTS: Final = {
    Payment.DOOR: {"at_door": True},
    Payment.TRANSFER: {"transfer": {"account_holder": "A load test", "iban": "DE89370400440532013000"}},
    Payment.ONLINE: {"online": {}},
}


@dataclass(frozen=True, slots=True)
class LoadEvent:
    """The event's rules, and what its form requires besides name and address. `url` is its page's."""

    rules: EventRules
    title: str
    seats_per_registration: int
    form_version: int = 1
    answers: tuple[tuple[str, object], ...] = ()
    seat_answers: tuple[tuple[str, object], ...] = ()
    url: str = ""

    @property
    def path(self) -> str:
        """Return the path of its page."""
        return urlsplit(self.url).path


def event_in(path: str) -> str | None:
    """Return the event in a URL's path, if there is one."""
    found = _EVENT_PATH.fullmatch(path)
    return found[1] if found else None


async def start_test_mode(http: HttpClient) -> None:
    """Let an organizer take online payments without money, and close the client. Needs the scope "admin"."""
    try:
        _decoded(await http.ask("PUT", "/v1/payment-account", b'{"provider": "practice"}'))
    finally:
        await http.close()


async def publish_event(
    http: HttpClient, options: LoadOptions, tag: str, payment: Payment | None
) -> LoadEvent:
    """Create and open an unlisted event for this run. Needs a key with the scope "write".

    Without `payment`, tickets have a price that nobody is asked for.
    """
    if payment is Payment.ONLINE:
        account = await http.ask("GET", "/v1/payment-account")
        if account.status != 200 or _decoded(account).get("provider") != "practice":
            raise ClientError("online payments need an organizer in test mode (Organization → Payment)")
    body = json.dumps(_event_body(options, tag, payment)).encode()
    made = _decoded(
        await http.ask("POST", "/v1/events", body, {"Idempotency-Key": f"load-event-{tag}-create"})
    )
    event = _event_of(made)["id"]
    await _unlist(http, event)
    opened = await http.ask(
        "POST", f"/v1/events/{event}/open", b"{}", {"Idempotency-Key": f"load-event-{tag}-open"}
    )
    _decoded(opened)
    load_event = await find_event(http, event)
    return replace(load_event, rules=replace(load_event.rules, exclusive=True))


async def _unlist(http: HttpClient, event: str) -> None:
    """Keep an event out of the organizer's public list."""
    website = _decoded(await http.ask("GET", "/v1/website"))
    website["unlisted"] = [*website.get("unlisted", ()), event]
    _decoded(await http.ask("PUT", "/v1/website", json.dumps(website).encode()))


async def find_event(http: HttpClient, event: str) -> LoadEvent:
    """Return a published event."""
    return _load_event(_event_of(_decoded(await http.ask("GET", f"/v1/events/{quote(event, safe='')}"))))


async def read_ledger(http: HttpClient, event: str) -> tuple[Row, ...]:
    """Return every registration of the event. Needs a key with the scope "read"."""
    answer = await http.ask("GET", f"/v1/events/{event}/export?by=registration&format=ndjson")
    if answer.status != 200:
        raise ClientError(f"the export was refused: {_why(answer)}")
    return tuple(_row(msgspec.json.decode(line)) for line in answer.body.splitlines() if line.strip())


async def read_settled_pools(
    http: HttpClient, event: str, attempts: Iterable[Attempt]
) -> tuple[PoolRow, ...] | None:
    """Return the pools' numbers once they count all these attempts; None if that takes too long."""
    last = max((attempt.answer.offset for attempt in attempts if attempt.answer), default=-1)
    for _ in range(_SETTLE_TRIES):
        pools, as_of = await read_pools(http, event)
        if as_of < 0 or as_of >= last:
            return pools
        await asyncio.sleep(_SETTLE_PAUSE_S)
    return None


async def read_pools(http: HttpClient, event: str) -> tuple[tuple[PoolRow, ...], int]:
    """Return the pools' numbers, and the log offset up to which they count."""
    seats = _decoded(await http.ask("GET", f"/v1/events/{event}/seats"))
    pools = tuple(
        PoolRow(each["key"], each["capacity"], each["taken"], each["free"]) for each in seats["pools"]
    )
    return pools, int((seats.get("as_of") or {}).get("offset", -1))


def _event_body(options: LoadOptions, tag: str, payment: Payment | None) -> dict[str, Any]:
    """Return the body for a typical event. With two pools, students use the total and a part of it."""
    start = (datetime.now(UTC) + timedelta(days=_DAYS_AHEAD)).replace(hour=9, minute=0)
    pools = [{"key": "house", "capacity": options.capacity}]
    categories: list[dict[str, Any]] = [_category("standard", "Standard", ["house"], 4_900)]
    if options.pools == 2:
        pools.append({"key": "students", "capacity": max(1, options.capacity // 5)})
        categories.append(_category("student", "Student", ["house", "students"], 1_900))
    if payment is Payment.FREE:
        for category in categories:
            del category["price"]
    waitlist = None if options.waitlist is None else {"size": options.waitlist, "mode": "strict"}
    questions = [
        {"key": f"q{number}", "label": f"Question {number}", "required": True}
        for number in range(1, options.questions + 1)
    ]
    return {
        "slug": f"load-{tag}",
        "title": {"default": "en", "values": {"en": options.title}},
        "venue": {"default": "en", "values": {"en": "The great hall"}},
        "time_zone": "Europe/Berlin",
        "starts_at": start.strftime("%Y-%m-%dT%H:%M"),
        "ends_at": (start + timedelta(hours=8)).strftime("%Y-%m-%dT%H:%M"),
        "pools": pools,
        "categories": categories,
        "seats_per_registration": len(options.mix.party_weights),
        "one_per_email": options.one_per_email,
        "waitlist": waitlist,
        **({"form": {"questions": questions}} if questions else {}),
        **({"payment": _PAYMENTS[payment]} if payment in _PAYMENTS else {}),
    }  # fmt: skip


def _category(key: str, title: str, pools: list[str], price_minor: int) -> dict[str, Any]:
    return {
        "key": key,
        "title": {"default": "en", "values": {"en": title}},
        "pools": pools,
        "price": {"amount_minor": price_minor, "currency": "EUR"},
    }


def _load_event(event: dict[str, Any]) -> LoadEvent:
    waitlist = event.get("waitlist")
    form = event.get("form") or {}
    questions = [each for each in form.get("questions") or () if each.get("required")]
    of_seats = [each for each in questions if each.get("scope") == "seat"]
    rules = EventRules(
        event=event["id"],
        capacities={pool["key"]: pool["capacity"] for pool in event["pools"]},
        categories={each["key"]: tuple(each["pools"]) for each in event["categories"]},
        one_per_email=bool(event.get("one_per_email")),
        waitlist=waitlist["size"] if waitlist else None,
        strict=not waitlist or waitlist.get("mode", "strict") == "strict",
        holds=bool(event.get("holds")),
    )
    return LoadEvent(
        rules=rules,
        title=_text(event.get("title")),
        seats_per_registration=int(event.get("seats_per_registration") or 1),
        form_version=int(form.get("version") or 1),
        answers=tuple((each["key"], _an_answer(each)) for each in questions if each not in of_seats),
        seat_answers=tuple((each["key"], _an_answer(each)) for each in of_seats),
        url=str(event.get("url") or f"/e/{event['id']}"),
    )


def _an_answer(question: dict[str, Any]) -> object:
    if question.get("kind") in ("boolean", "yes_no"):
        return True
    choices = question.get("choices") or {}
    return next(iter(choices)) if choices else "vegetarian, if possible"


def _text(value: object) -> str:
    if isinstance(value, dict) and value.get("values"):
        return str(value["values"].get(value.get("default"), ""))
    return str(value or "")


def _row(row: dict[str, Any]) -> Row:
    contact = row.get("contact") or {}
    return Row(
        id=row["id"],
        arrival=str(row.get("arrival", "")),
        status=row["status"],
        seats=tuple(
            ObservedTicket(each["number"], each["category"], each.get("status", "active") == "active")
            for each in row.get("seats") or ()
        ),
        email=str(contact.get("email") or ""),
        name=str(contact.get("name") or ""),
    )


def _event_of(value: dict[str, Any]) -> dict[str, Any]:
    """Return an event that stands alone or in the member `event` of a response."""
    inner = value.get("event")
    return inner if isinstance(inner, dict) else value


def _decoded(answer: Response) -> dict[str, Any]:
    if answer.status not in (200, 201):
        raise ClientError(_why(answer))
    value = msgspec.json.decode(answer.body)
    if not isinstance(value, dict):
        raise ClientError(f"expected a JSON object, got {answer.body[:200]!r}")
    return value


def _why(answer: Response) -> str:
    """Return the problem's title and detail."""
    try:
        problem = msgspec.json.decode(answer.body)
        words = " ".join(str(problem[key]) for key in ("title", "detail") if problem.get(key))
    except (msgspec.DecodeError, TypeError, AttributeError):
        words = answer.body[:200].decode(errors="replace")
    return f"{answer.status} {words}".strip()
