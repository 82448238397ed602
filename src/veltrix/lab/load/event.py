"""Publishes or looks up the event of a load test through the API, and reads its final state.

That state is the ledger (the export of all registrations) and the counters of the pools (capacities that
ticket types share).
"""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Final
from urllib.parse import quote, urlsplit

import msgspec

from veltrix.domain.values import replace
from veltrix.lab.invariants.history import Attempt, EventRules, ExportedRegistration, ObservedTicket, PoolRow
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
    """The event under test: its rules, valid answers to its required questions, and its page's `url`."""

    rules: EventRules
    title: str
    tickets_per_registration: int
    form_version: int = 1
    answers: tuple[tuple[str, object], ...] = ()
    ticket_answers: tuple[tuple[str, object], ...] = ()
    """The answers to the required questions that are asked for each ticket."""
    url: str = ""

    @property
    def path(self) -> str:
        return urlsplit(self.url).path


def event_id_in_path(path: str) -> str | None:
    """Return the event id in a URL's path, if there is one."""
    match = _EVENT_PATH.fullmatch(path)
    return match[1] if match else None


async def start_test_mode(http: HttpClient) -> None:
    """Enable test mode payments for the organizer, and close the client. Needs the scope "admin"."""
    try:
        _json_or_raise(await http.request("PUT", "/v1/payment-account", b'{"provider": "practice"}'))
    finally:
        await http.close()


async def publish_event(
    http: HttpClient, options: LoadOptions, tag: str, payment: Payment | None
) -> LoadEvent:
    """Create and open an unlisted event for this run. Needs a key with the scope "write".

    If `payment` is None, tickets have a price but the event does not collect payments.
    """
    if payment is Payment.ONLINE:
        account = await http.request("GET", "/v1/payment-account")
        if account.status != 200 or _json_or_raise(account).get("provider") != "practice":
            raise ClientError("online payments need an organizer in test mode (Organization → Payment)")
    body = json.dumps(_event_body(options, tag, payment)).encode()
    created = _json_or_raise(
        await http.request("POST", "/v1/events", body, {"Idempotency-Key": f"load-event-{tag}-create"})
    )
    event = _event_of(created)["id"]
    await _unlist(http, event)
    opened = await http.request(
        "POST", f"/v1/events/{event}/open", b"{}", {"Idempotency-Key": f"load-event-{tag}-open"}
    )
    _json_or_raise(opened)
    load_event = await find_event(http, event)
    # Nobody else uses the new event, so the final checks may assume that this run made every change.
    return replace(load_event, rules=replace(load_event.rules, exclusive=True))


async def _unlist(http: HttpClient, event: str) -> None:
    """Keep an event out of the organizer's public list."""
    website = _json_or_raise(await http.request("GET", "/v1/website"))
    website["unlisted"] = [*website.get("unlisted", ()), event]
    _json_or_raise(await http.request("PUT", "/v1/website", json.dumps(website).encode()))


async def find_event(http: HttpClient, event: str) -> LoadEvent:
    """Return a published event."""
    return _parse_event(
        _event_of(_json_or_raise(await http.request("GET", f"/v1/events/{quote(event, safe='')}")))
    )


async def read_ledger(http: HttpClient, event: str) -> tuple[ExportedRegistration, ...]:
    """Return every registration of the event. Needs a key with the scope "read"."""
    response = await http.request("GET", f"/v1/events/{event}/export?by=registration&format=ndjson")
    if response.status != 200:
        raise ClientError(f"the export was refused: {_describe_error(response)}")
    return tuple(_row(msgspec.json.decode(line)) for line in response.body.splitlines() if line.strip())


async def read_settled_pools(
    http: HttpClient, event: str, attempts: Iterable[Attempt]
) -> tuple[PoolRow, ...] | None:
    """Return the pools' counters once they include all these order attempts, or None on timeout.

    The counters can lag behind the command log. If they report no log offset, they are returned at once.
    """
    last_offset = max((attempt.answer.offset for attempt in attempts if attempt.answer), default=-1)
    for _ in range(_SETTLE_TRIES):
        pools, counted_offset = await read_pools(http, event)
        if counted_offset < 0 or counted_offset >= last_offset:
            return pools
        await asyncio.sleep(_SETTLE_PAUSE_S)
    return None


async def read_pools(http: HttpClient, event: str) -> tuple[tuple[PoolRow, ...], int]:
    """Return the pools' counters, and the log offset of the last counted command (-1 if not reported)."""
    seats = _json_or_raise(await http.request("GET", f"/v1/events/{event}/seats"))
    pools = tuple(
        PoolRow(pool["key"], pool["capacity"], pool["taken"], pool["free"]) for pool in seats["pools"]
    )
    return pools, int((seats.get("as_of") or {}).get("offset", -1))


def _event_body(options: LoadOptions, tag: str, payment: Payment | None) -> dict[str, Any]:
    """Return the request body of a typical event. With two pools, student tickets count against both."""
    start = (datetime.now(UTC) + timedelta(days=_DAYS_AHEAD)).replace(hour=9, minute=0)
    pools = [{"key": "house", "capacity": options.capacity}]
    ticket_types: list[dict[str, Any]] = [_ticket_type_body("standard", "Standard", ["house"], 4_900)]
    if options.pools == 2:
        pools.append({"key": "students", "capacity": max(1, options.capacity // 5)})
        ticket_types.append(_ticket_type_body("student", "Student", ["house", "students"], 1_900))
    if payment is Payment.FREE:
        for ticket_type in ticket_types:
            del ticket_type["price"]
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
        "categories": ticket_types,
        "seats_per_registration": len(options.mix.party_weights),
        "one_per_email": options.one_per_email,
        "waitlist": waitlist,
        **({"form": {"questions": questions}} if questions else {}),
        **({"payment": _PAYMENTS[payment]} if payment in _PAYMENTS else {}),
    }  # fmt: skip


def _ticket_type_body(key: str, title: str, pools: list[str], price_minor: int) -> dict[str, Any]:
    return {
        "key": key,
        "title": {"default": "en", "values": {"en": title}},
        "pools": pools,
        "price": {"amount_minor": price_minor, "currency": "EUR"},
    }


def _parse_event(event: dict[str, Any]) -> LoadEvent:
    waitlist = event.get("waitlist")
    form = event.get("form") or {}
    questions = [question for question in form.get("questions") or () if question.get("required")]
    ticket_questions = [question for question in questions if question.get("scope") == "seat"]
    rules = EventRules(
        event=event["id"],
        capacities={pool["key"]: pool["capacity"] for pool in event["pools"]},
        ticket_types={ticket_type["key"]: tuple(ticket_type["pools"]) for ticket_type in event["categories"]},
        one_per_email=bool(event.get("one_per_email")),
        waitlist=waitlist["size"] if waitlist else None,
        strict=not waitlist or waitlist.get("mode", "strict") == "strict",
        holds=bool(event.get("holds")),
    )
    return LoadEvent(
        rules=rules,
        title=_text(event.get("title")),
        tickets_per_registration=int(event.get("seats_per_registration") or 1),
        form_version=int(form.get("version") or 1),
        answers=tuple(
            (question["key"], _sample_answer(question))
            for question in questions
            if question not in ticket_questions
        ),
        ticket_answers=tuple((question["key"], _sample_answer(question)) for question in ticket_questions),
        url=str(event.get("url") or f"/e/{event['id']}"),
    )


def _sample_answer(question: dict[str, Any]) -> object:
    if question.get("kind") in ("boolean", "yes_no"):
        return True
    choices = question.get("choices") or {}
    return next(iter(choices)) if choices else "vegetarian, if possible"


def _text(value: object) -> str:
    if isinstance(value, dict) and value.get("values"):
        return str(value["values"].get(value.get("default"), ""))
    return str(value or "")


def _row(row: dict[str, Any]) -> ExportedRegistration:
    contact = row.get("contact") or {}
    return ExportedRegistration(
        id=row["id"],
        arrival=str(row.get("arrival", "")),
        status=row["status"],
        items=tuple(
            ObservedTicket(ticket["number"], ticket["category"], ticket.get("status", "active") == "active")
            for ticket in row.get("seats") or ()
        ),
        email=str(contact.get("email") or ""),
        name=str(contact.get("name") or ""),
    )


def _event_of(value: dict[str, Any]) -> dict[str, Any]:
    """Return the event from a response body, unwrapping the key `event` if present."""
    inner = value.get("event")
    return inner if isinstance(inner, dict) else value


def _json_or_raise(response: Response) -> dict[str, Any]:
    if response.status not in (200, 201):
        raise ClientError(_describe_error(response))
    value = msgspec.json.decode(response.body)
    if not isinstance(value, dict):
        raise ClientError(f"expected a JSON object, got {response.body[:200]!r}")
    return value


def _describe_error(response: Response) -> str:
    """Return the problem's title and detail."""
    try:
        problem = msgspec.json.decode(response.body)
        message = " ".join(str(problem[key]) for key in ("title", "detail") if problem.get(key))
    except (msgspec.DecodeError, TypeError, AttributeError):
        message = response.body[:200].decode(errors="replace")
    return f"{response.status} {message}".strip()
