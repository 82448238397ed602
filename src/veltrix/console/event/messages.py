"""The pages of an event's messages: the list, writing with a preview, and how a message is doing."""

from __future__ import annotations

import re
from datetime import datetime
from typing import Any, Final
from zoneinfo import ZoneInfo

from veltrix.console.common.events import best, event_of, languages_of, titles_of
from veltrix.console.common.forms import new_key
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.console.event.past_attendees import asks_for_news, earlier_in, fields_of_earlier, reach
from veltrix.console.people.people_list import answer_filters
from veltrix.domain.registration import ACTIVE
from veltrix.formatting.number_parsing import parse_count
from veltrix.ports.access import Scope
from veltrix.registrations.selections import SELECTION
from veltrix.texts import LANGUAGES, texts
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse
from veltrix.web.url_repair import lenient_query

_DAY_H: Final = 24
_TITLE: Final = re.compile(r"\{\{\s*title\s*\}\}")
_SHOWN: Final = 20  # people whose mail can be previewed
_CURSOR: Final = "cursor"
_OPEN: Final = ("draft", "scheduled")


class MessagePages:
    """Handlers of the pages of messages."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/messages", "messages", Scope.READ)
    @signed_in
    async def listed(self, visitor: Visitor) -> HttpResponse:
        """All messages of the event, the newest first."""
        event = await event_of(visitor)
        cursor = lenient_query(visitor.call.scope).get(_CURSOR, "")
        found = await visitor.api.get(f"/v1/events/{event['id']}/messages", limit=50, cursor=cursor)
        for each in map(_begun, found["items"]):
            each["subject"] = _words_for(visitor, event, each["texts"])["subject"]
            each["group"] = _group_of(visitor, event, each)
        return visitor.page("messages.html", event=event, found=found, asks=asks_for_news(event))

    @console_page("GET", "/events/{event}/messages/new", "newMessage", Scope.WRITE)
    @signed_in
    async def new(self, visitor: Visitor) -> HttpResponse:
        """An empty message. The address may choose the group, as that of the list of people does."""
        event, given = await event_of(visitor), lenient_query(visitor.call.scope)
        fields = {name: given[name] for name in SELECTION if given.get(name)}
        for locale in languages_of(event):
            fields[f"text.{locale}"] = _greeting(locale)
        return await self._form(visitor, event, fields | {"when": "now", "guests": "1"})

    @console_page("POST", "/events/{event}/messages/new", "writeMessage", Scope.WRITE)
    @signed_in
    async def write(self, visitor: Visitor) -> HttpResponse:
        """Preview, test, save or send a new message."""
        return await self._act(visitor, await visitor.form(), None)

    @console_page("GET", "/events/{event}/messages/{message}", "message", Scope.READ)
    @signed_in
    async def one(self, visitor: Visitor) -> HttpResponse:
        """A message: the form while it can be changed, then how its mails are doing."""
        event = await event_of(visitor)
        view = await visitor.api.get(_path(visitor))
        message = _begun(view["message"])
        if message["status"] in _OPEN and visitor.api.may(Scope.WRITE):
            return await self._form(visitor, event, fields_of(message, event), message=message)
        return visitor.page(
            "message.html", event=event, it=message, mails=view["deliveries"],
            written=_words_for(visitor, event, message["texts"]),
            group=_group_of(visitor, event, message), key=new_key(visitor),
        )  # fmt: skip

    @console_page("POST", "/events/{event}/messages/{message}", "changeMessage", Scope.WRITE)
    @signed_in
    async def change(self, visitor: Visitor) -> HttpResponse:
        """Change, send, stop or delete a message."""
        fields = await visitor.form()
        message = (await visitor.api.get(_path(visitor)))["message"]
        if fields.get("action") not in ("stop", "delete"):
            return await self._act(visitor, fields, message)
        stopping = fields["action"] == "stop"
        if stopping == (message["status"] in ("sending", "sent")):  # else it was done before
            await visitor.api.ask("DELETE", _path(visitor))
        base = f"/console/events/{visitor.call.params['event']}/messages"
        return visitor.go(
            f"{base}/{message['id']}" if stopping else base, "message_stopped" if stopping else "deleted"
        )

    async def _act(self, visitor: Visitor, fields: Fields, message: dict[str, Any] | None) -> HttpResponse:
        event = await event_of(visitor)
        action, body = fields.get("action", ""), body_of(fields, event)
        base = f"/v1/events/{event['id']}"
        try:
            if action == "test":
                sent = {"texts": body["texts"], "email": fields.get("email", "")}
                await visitor.api.post(f"{base}/message-test", sent, key=new_key(visitor))
                return await self._form(visitor, event, fields, message=message, tested=sent["email"])
            if action == "send" and not body["texts"]:
                await visitor.api.post(f"{base}/message-preview", {"texts": {}})  # says what is missing
            if action not in ("draft", "sure"):  # a preview, or the question before it is sent
                return await self._form(visitor, event, fields, message=message, asked=action == "send")
            if action == "draft":
                body["send"] = None
            if message is None:
                saved = await visitor.api.post(f"{base}/messages", body, key=fields.get("key", ""))
            else:
                match = {"if-match": f'"{fields.get("version", "")}"'} if fields.get("version") else {}
                saved = await visitor.api.ask("PUT", _path(visitor), body, headers=match)
        except Problem as problem:
            return await self._form(visitor, event, fields, problem, message=message)
        later = body["send"] and body["send"]["when"] != "now"
        done = "saved" if action == "draft" else "message_planned" if later else "message_sent"
        return visitor.go(f"/console/events/{event['id']}/messages/{saved['message']['id']}", done)

    async def _form(
        self,
        visitor: Visitor,
        event: dict[str, Any],
        fields: Fields,
        problem: Problem | None = None,
        *,
        message: dict[str, Any] | None = None,
        asked: bool = False,
        tested: str = "",
    ) -> HttpResponse:
        """The form, with the size of the group and a preview as far as there is a text."""
        faults = {} if problem is None else _by_field(visitor.faults(problem))
        people: dict[str, Any] = {"items": [], "total": 0, "complete": True}
        preview = None
        body = body_of(fields, event)
        chosen = {"q": " ", "status": ",".join(sorted(ACTIVE)), **body["to"], "limit": _SHOWN}
        try:
            people = await visitor.api.get(f"/v1/events/{event['id']}/registrations", **chosen)
            if all(all(words.values()) for words in body["texts"].values()) and body["texts"]:
                asked_for = {"texts": body["texts"], "registration": fields.get("as") or None}
                asked_for["earlier"] = earlier_in(fields)
                preview = await visitor.api.post(f"/v1/events/{event['id']}/message-preview", asked_for)
        except Problem as found:
            asked, problem = False, problem or found
            faults = _by_field(visitor.faults(found)) | faults
        fields.setdefault("when", "now")
        if not fields.get("email"):
            fields["email"] = visitor.console.sign_ins.profile(visitor.member).email
        earlier = await reach(visitor, event, fields)
        if earlier_in(fields):
            people |= {"total": earlier["people"], "complete": True}
        totals = await visitor.api.get(f"/v1/events/{event['id']}/summary")
        titles = titles_of(visitor, event)
        addons = [each["key"] for each in event["categories"] if each["addon_to"] is not None]
        return visitor.page(
            "write_message.html", problem, event=event, fields=fields, faults=faults, people=people,
            preview=preview, message=message, asked=asked, tested=tested, languages=languages_of(event),
            key=fields.get("key") or new_key(visitor), answers=answer_filters(visitor, event),
            tickets={key: titles[key] for key in titles if key not in addons},
            addons={key: titles[key] for key in addons}, tags={tag: tag for tag in totals["tags"]},
            earlier=earlier,
        )  # fmt: skip


def body_of(fields: Fields, event: dict[str, Any]) -> dict[str, Any]:
    """The request body for a message from the fields of its form."""
    texts = {}
    for locale in languages_of(event):
        subject, text = fields.get(f"subject.{locale}", ""), fields.get(f"text.{locale}", "")
        if subject.strip():
            texts[locale] = {"subject": subject, "text": text}
    when = fields.get("when", "now")
    send: dict[str, Any] = {"when": when}
    if when == "at":
        send["time"] = _instant(fields.get("time", ""), event["time_zone"])
    elif when != "now":
        days = parse_count(fields.get(f"{when}.days", ""))
        send["hours"] = days * _DAY_H if isinstance(days, int) else days
    to = {name: fields[name] for name in SELECTION if fields.get(name, "").strip()}
    body = {"to": to, "guests": bool(fields.get("guests")), "texts": texts, "send": send}
    earlier = earlier_in(fields)
    return body | {"to": {}, "earlier": earlier} if earlier else body


def fields_of(message: dict[str, Any], event: dict[str, Any]) -> Fields:
    """The fields of the form as a message has them."""
    fields = {**message["to"], "guests": "1" if message["guests"] else ""}
    fields |= fields_of_earlier(message["earlier"])
    for locale, words in message["texts"].items():
        fields |= {f"subject.{locale}": words["subject"], f"text.{locale}": words["text"]}
    send = message["send"] or {"when": "now"}
    fields["when"] = send["when"]
    if send.get("time"):
        zone = ZoneInfo(event["time_zone"])
        fields["time"] = f"{datetime.fromisoformat(send['time']).astimezone(zone):%Y-%m-%dT%H:%M}"
    if send.get("hours") is not None:
        fields[f"{send['when']}.days"] = str(send["hours"] // _DAY_H)
    return fields


def _begun(message: dict[str, Any]) -> dict[str, Any]:
    """A message that is sent now is on its way, also before the first mail."""
    if message["status"] == "scheduled" and message["send"]["when"] == "now":
        message["status"] = "sending"
    return message


def group_words(visitor: Visitor, event: dict[str, Any], to: dict[str, str]) -> str:
    """Whom a message is for, in words."""
    text, titles = visitor.text, titles_of(visitor, event)
    known = {
        "status": text["person_status"],
        "payment": text["payment"],
        "category": titles,
        "addon": titles,
        "checked_in": text["messages"]["came"],
    }
    parts = [
        ", ".join(known.get(name, {}).get(each, each) for each in value.split(","))
        for name, value in to.items()
    ]
    return " · ".join(parts) or text["messages"]["everybody"]


def _greeting(locale: str) -> str:
    return str(texts(locale, "documents")["message"]["greeting"]) if locale in LANGUAGES else ""


def _group_of(visitor: Visitor, event: dict[str, Any], message: dict[str, Any]) -> str:
    """Whom a message is for: people of this event, or of earlier ones."""
    if message["earlier"]:
        return str(visitor.text["news"]["earlier"])
    return group_words(visitor, event, message["to"])


def _words_for(visitor: Visitor, event: dict[str, Any], texts: dict[str, Any]) -> dict[str, str]:
    """A message in the member's language, else in the event's, else in any. Its subject names the event."""
    wanted = (visitor.language, event["title"]["default"], *texts)
    words: dict[str, str] = next(texts[each] for each in wanted if each in texts)
    title = best(event["title"], visitor)
    return words | {"subject": _TITLE.sub(lambda _: title, words["subject"])}


def _by_field(faults: dict[str, str]) -> dict[str, str]:
    """Faults by the fields of the form."""
    found = {}
    for pointer, text in faults.items():
        parts = pointer.removeprefix("query:").strip("/").split("/")
        if parts[0] == "texts":
            name = ".".join([*parts[2:], *parts[1:2]]) if len(parts) > 2 else "texts"
        else:
            name = parts[-1]
        found[name] = text
    return found


def _instant(text: str, zone: str) -> str:
    """A local time as the API takes it."""
    try:
        return datetime.fromisoformat(text).replace(tzinfo=ZoneInfo(zone)).isoformat()
    except ValueError:
        return text[:40]  # the API says what is wrong


def _path(visitor: Visitor) -> str:
    return "/v1/events/{event}/messages/{message}".format_map(visitor.call.params)
