"""The page for a new event: a few fields, and the event's page beside them."""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, Final
from zoneinfo import ZoneInfo

import msgspec

from veltrix.console.common.forms import CURRENCIES, new_key, price_of, short_name
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.console.setup.event_presets import KINDS, USUAL, beginning, early_end
from veltrix.domain import limits
from veltrix.formatting.number_parsing import parse_count
from veltrix.ports.access import Scope
from veltrix.texts import LANGUAGES
from veltrix.web.problems import Problem, invalid_body
from veltrix.web.public_path import PublicPath
from veltrix.web.requests import HttpResponse
from veltrix.web.url_repair import lenient_query

_TAKEN_MAX: Final = 20
_DRAFT: Final = r"[0-9a-f]{16,64}"
_NOT_KEPT: Final = frozenset({"csrf", "key", "later", "lang"})
_NIGHT: Final = timedelta(hours=16)
"""An event that seems to end before it begins ends on the next day, unless it would be longer than this."""
_SOON: Final = timedelta(days=30)
WAYS_TO_PAY: Final = ("online", "transfer", "at_door")
_ACCOUNT: Final = ("account_holder", "iban", "bic")
_FIELD_OF: Final = {
    "title": "title",
    "slug": "title",
    "venue": "venue",
    "time_zone": "time_zone",
    "starts_at": "begins",
    "ends_at": "ends",
    "pools": "seats",
    "categories": "price",
    "payment": "pay",
    **{f"payment/transfer/{name}": name for name in _ACCOUNT},
}
"""The fields of the form by the part of the request that they fill."""


class NewEventPages:
    """Handlers of the form for a new event."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/new", "newEvent", Scope.WRITE)
    @signed_in
    async def new(self, visitor: Visitor) -> HttpResponse:
        """The form for a new event, or one that somebody has begun to fill in."""
        draft = lenient_query(visitor.call.scope).get("draft", "")
        if re.fullmatch(_DRAFT, draft):
            kept = (await visitor.api.get(f"/v1/drafts/{draft}"))["fields"]
            return await self._form(visitor, kept | {"draft": draft})
        return await self._form(visitor, await _usual(visitor))

    @console_page("POST", "/drafts", "saveDraft", Scope.WRITE)
    @signed_in
    async def keep(self, visitor: Visitor) -> HttpResponse:
        """Save the form while one types, or delete what was saved."""
        fields = await visitor.form()
        draft = fields.get("draft", "")
        if not re.fullmatch(_DRAFT, draft):
            raise Problem("not_found")
        if "discard" in fields:
            await visitor.api.ask("DELETE", f"/v1/drafts/{draft}")
            return visitor.go("/console", "deleted")
        await _save_draft(visitor, draft, fields)
        return visitor.go("/console", "draft_saved") if "later" in fields else HttpResponse(204)

    @console_page("POST", "/events/new/preview", "newEventPreview", Scope.WRITE)
    @signed_in
    async def preview(self, visitor: Visitor) -> HttpResponse:
        """The event's page as it would be; nothing while something typed cannot be read."""
        return await self._drawn(visitor, await visitor.form()) or HttpResponse(204)

    @console_page("POST", "/events/new", "createEvent", Scope.WRITE)
    @signed_in
    async def create(self, visitor: Visitor) -> HttpResponse:
        """Create a draft, and show it."""
        fields = from_earlier_form(await visitor.form())
        if "look" in fields:
            return await self._form(visitor, fields)
        if faults := missing(fields, visitor.text["new_event"]):
            return await self._form(visitor, fields, invalid_body(), faults)
        try:
            made = await create(visitor, event_of(fields, self._now()), fields.get("key", ""))
        except Problem as problem:
            return await self._form(visitor, fields, problem, by_field(visitor.faults(problem)))
        if re.fullmatch(_DRAFT, fields.get("draft", "")) and not visitor.member.events:
            await visitor.api.ask("DELETE", f"/v1/drafts/{fields['draft']}")
        return visitor.go(f"/console/events/{made}", "created")

    def _now(self) -> datetime:
        return datetime.fromtimestamp(self.console.clock.now_ms() / 1000, ZoneInfo("UTC"))

    async def _drawn(self, visitor: Visitor, fields: Fields) -> HttpResponse | None:
        """The event's page. What is not typed yet has an example."""
        now = self._now()
        examples = {"title": visitor.text["new_event"]["unnamed"], "at_door": "1", "time_zone": "UTC"}
        examples["begins"] = f"{now + _SOON:%Y-%m-%dT19:00}"
        given = {name: text for name, text in fields.items() if text.strip()} | {"transfer": ""}
        try:
            body = msgspec.json.encode(event_of(examples | given, now))
            answer = await visitor.api.send("POST", "/v1/preview", body)
        except (Problem, TypeError):  # an amount that cannot be read is no JSON
            return None
        assert isinstance(answer, HttpResponse), "a page does not stream"
        return answer

    async def _inside(self, visitor: Visitor, fields: Fields) -> str:
        """The HTML of the event's page, to be shown inside another one."""
        answer = await self._drawn(visitor, fields | {"lang": visitor.language})
        public = PublicPath(self.console.settings.current.base_url)
        return "" if answer is None else public.add_prefix(answer).body.decode()

    async def _form(
        self,
        visitor: Visitor,
        fields: Fields,
        problem: Problem | None = None,
        faults: Mapping[str, str] | None = None,
    ) -> HttpResponse:
        fields = from_earlier_form(fields)
        fields.setdefault("draft", new_key(visitor))
        return visitor.page(
            "new_event.html",
            problem,
            fields=fields,
            kinds=KINDS,
            currencies=CURRENCIES,
            faults=faults or {},
            key=new_key(visitor),
            shown=await self._inside(visitor, fields),
        )


async def create(visitor: Visitor, body: dict[str, Any], key: str) -> str:
    """Create an event, with a number in its address if that is taken; its id. Raises `Problem`."""
    slug = body["slug"]
    for number in range(2, _TAKEN_MAX):
        try:
            made = await visitor.api.post("/v1/events", body, key=f"{key}/{number}")
            return str(made["id"])
        except Problem as problem:
            if problem.code != "slug_taken":
                raise
            body["slug"] = f"{slug[:60]}-{number}"
    raise Problem("slug_taken")


def missing(fields: Fields, words: Mapping[str, Any]) -> dict[str, str]:
    """What the form still needs, by field, in the words of the page."""
    times, found = times_of(fields), {}
    if not fields.get("title", "").strip():
        found["title"] = words["needs_title"]
    if not times["starts_at"]:
        found["begins"] = words["needs_begin"]
    elif times["ends_at"] <= times["starts_at"]:
        found["ends"] = words["ends_before"]
    if fields.get("price", "").strip(" 0") and not any(map(fields.get, WAYS_TO_PAY)):
        found["pay"] = words["needs_pay"]
    return found


def event_of(fields: Fields, now: datetime) -> dict[str, Any]:
    """The request body for the form. The first language of its texts is that of the page, unless the event
    has others."""
    title, price = fields.get("title", ""), price_of(fields, "price")
    languages = languages_of(fields)
    kind = fields["kind"] if fields.get("kind") in KINDS else USUAL
    times, zone = times_of(fields), fields.get("time_zone", "")
    seats = parse_count(fields["seats"]) if fields.get("seats", "").strip() else KINDS[kind].seats
    body: dict[str, Any] = {
        "slug": short_name(title) or "event",
        "title": {"default": languages[0], "values": {languages[0]: title}},
        "time_zone": zone,
        "languages": languages,
        **times,
        **beginning(kind, languages, seats, price, _early_until(times["starts_at"], zone, now)),
    }
    if fields.get("venue", "").strip():
        body["venue"] = {"default": languages[0], "values": {languages[0]: fields["venue"].strip()}}
    if price["amount_minor"]:
        body["payment"] = payment_of(fields)
    return body


def payment_of(fields: Fields) -> dict[str, Any]:
    """How people pay."""
    transfer = None
    if fields.get("transfer"):
        transfer = {name: fields.get(name, "").strip() for name in _ACCOUNT}
    online: dict[str, Any] | None = {} if fields.get("online") else None
    return {"at_door": bool(fields.get("at_door")), "transfer": transfer, "online": online}


def languages_of(fields: Fields) -> list[str]:
    """The event's languages, first the one that its texts are written in: that of the page, if possible."""
    chosen = [each for each in LANGUAGES if fields.get(f"language.{each}")]
    page = fields.get("lang", LANGUAGES[0])
    return sorted(chosen, key=lambda each: each != page) or [page]


def times_of(fields: Fields) -> dict[str, str]:
    """Start and end. An end that is left out is as usual for this kind of event, and one that seems to be
    before the start is on the next day."""
    begins, ends = fields.get("begins", ""), fields.get("ends", "")
    with suppress(ValueError):
        start = datetime.fromisoformat(begins)
        kind = KINDS.get(fields.get("kind", ""), KINDS[USUAL])
        end = datetime.fromisoformat(ends) if ends else start + timedelta(hours=kind.hours)
        next_day = end + timedelta(days=1)
        if end < start and end.date() == start.date() and next_day - start <= _NIGHT:
            end = next_day
        ends = f"{end:%Y-%m-%dT%H:%M}"
    return {"starts_at": begins, "ends_at": ends}


def by_field(faults: Mapping[str, str]) -> dict[str, str]:
    """Faults by the fields of the form."""
    found = {}
    for pointer, text in faults.items():
        name = pointer.strip("/")
        while name and name not in _FIELD_OF:
            name = name.rpartition("/")[0]
        found[_FIELD_OF.get(name, "")] = text
    return found


def from_earlier_form(fields: Fields) -> Fields:
    """The fields of a form that was begun in release 0.3: it asked for day and times on their own, and for
    kinds of tickets. The price is that of the first."""
    if "day" not in fields:
        return dict(fields)
    made = {name: text for name, text in fields.items() if not re.fullmatch(r"t\d+\..*|rows|ticket", name)}
    day, last = made.pop("day"), made.pop("last_day", "")
    made["begins"] = f"{day}T{made.pop('starts', '')}"
    made["ends"] = f"{last or day}T{made['ends']}" if made.get("ends") else ""
    return made | {"price": fields.get("t0.price", ""), "at_door": "1" if fields.get("t0.price") else ""}


def _early_until(starts_at: str, zone: str, now: datetime) -> str | None:
    """When the early price of an event ends."""
    try:
        end = early_end(datetime.fromisoformat(starts_at).replace(tzinfo=ZoneInfo(zone)), now)
    except (ValueError, OSError):
        return None  # the API says what is wrong
    return None if end is None else end.isoformat()


async def _usual(visitor: Visitor) -> Fields:
    """The fields of an empty form: currency and account are those of the newest event that has some."""
    events = (await visitor.api.get("/v1/events", limit=200))["items"]
    prices = [ticket["price"] for event in reversed(events) for ticket in event["categories"]]
    currency = next((price["currency"] for price in prices if price["amount_minor"]), "EUR")
    payments = [event["payment"] for event in reversed(events) if event["payment"]]
    account: dict[str, Any] = next((each["transfer"] for each in payments if each["transfer"]), {})
    fields = {name: str(account.get(name, "")) for name in _ACCOUNT}
    usual = {"kind": USUAL, "time_zone": "Europe/Berlin", "currency": currency}
    return fields | usual | {f"language.{visitor.language}": "1", "transfer": "1" if account else ""}


async def _save_draft(visitor: Visitor, draft: str, fields: Fields) -> None:
    """Keep the fields of the form for later."""
    kept = {name: text for name, text in fields.items() if text and name not in _NOT_KEPT}
    body = {"title": fields.get("title", "").strip()[: limits.TEXT_MAX_CHARS], "fields": kept}
    await visitor.api.ask("PUT", f"/v1/drafts/{draft}", body)
