"""What the pages of an event's messages share with those of news.

`list_path` is the path of the list of messages, which is the same below `/console` and below `/v1`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, Final
from zoneinfo import ZoneInfo

import msgspec

from veltrix.features.messaging.message_schemas import MessageOut, MessageView
from veltrix.features.news.schemas import NewsOut, NewsView
from veltrix.formats.formatting.number_parsing import parse_count
from veltrix.formats.formatting.time_parsing import typed_instant
from veltrix.formats.texts import LANGUAGES, as_message_template, texts
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.mail_forecast import mail_forecast
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.kit.parts import Badge, Tone
from veltrix.ports.access import Scope

SAVING_ACTIONS: Final = ("draft", "sure")
_HOURS_PER_DAY: Final = 24
_TONES: Final[dict[str, Tone]] = {"sent": "good", "unsent": "bad", "scheduled": "warn", "sending": "warn"}
_EDITABLE_STATUSES: Final = ("draft", "scheduled")

AnyMessage = MessageOut | NewsOut


def greeting_fields(languages: Sequence[str]) -> Fields:
    return {f"text.{locale}": _greeting(locale) for locale in languages}


def add_defaults(visitor: Visitor, fields: Fields) -> None:
    fields.setdefault("when", "now")
    fields["key"] = fields.get("key") or visitor.new_key()
    fields["email"] = fields.get("email") or visitor.console.sign_ins.profile(visitor.member).email


def texts_of(fields: Fields, languages: Sequence[str]) -> dict[str, Fields]:
    """Return the subject and text of each language in which something was written."""
    written = {}
    for locale in languages:
        subject, text = fields.get(f"subject.{locale}", ""), fields.get(f"text.{locale}", "")
        if subject.strip() or text.strip() not in ("", _greeting(locale).strip()):
            written[locale] = {"subject": subject, "text": text}
    return written


def send_of(fields: Fields, time_zone: str) -> dict[str, Any]:
    when = fields.get("when", "now")
    send: dict[str, Any] = {"when": when}
    if when == "at":
        send["time"] = typed_instant(fields.get("time", "")[:40], time_zone) or ""
    elif when != "now":
        days = parse_count(fields.get(f"{when}.days", ""))
        # Input that is not a number is passed on, so that it is reported as a validation error.
        send["hours"] = days * _HOURS_PER_DAY if isinstance(days, int) else days
    return send


def content_fields(message: AnyMessage, time_zone: str) -> Fields:
    """Convert a message's texts and sending time to form fields."""
    fields: Fields = {}
    for locale, words in message.texts.items():
        fields |= {f"subject.{locale}": words.subject, f"text.{locale}": words.text}
    if (send := message.send) is None:
        return fields
    fields["when"] = send.when
    if send.time:
        fields["time"] = f"{datetime.fromisoformat(send.time).astimezone(ZoneInfo(time_zone)):%Y-%m-%dT%H:%M}"
    if send.hours is not None:
        fields[f"{send.when}.days"] = str(send.hours // _HOURS_PER_DAY)
    return fields


def faults_by_field(
    visitor: Visitor, problem: Problem | None, written: Mapping[str, Fields], languages: Sequence[str]
) -> dict[str, str]:
    faults = _by_field(visitor.faults(problem))
    # An error about the texts as a whole has no input, so it is shown at the first subject.
    if "texts" in faults and not written:
        faults[f"subject.{languages[0]}"] = visitor.text["messages"]["no_text"]
    return faults


async def confirmation_page(
    visitor: Visitor,
    fields: Fields,
    count_texts: object,
    count: int,
    time_zone: str,
    *,
    event: EventOut | None = None,
    note: str = "",
) -> HttpResponse:
    return visitor.page(
        "send_message.html",
        event=event,
        fields=fields,
        sent=[
            (name, value) for name, value in fields.items() if name not in ("csrf", "key", "lang", "action")
        ],
        sizes=count_texts,
        count=count,
        note=note,
        forecast=await mail_forecast(visitor, time_zone, count) if fields["when"] == "now" else "",
    )


async def save(
    visitor: Visitor, fields: Fields, list_path: str, message: AnyMessage | None, body: dict[str, Any]
) -> HttpResponse:
    """Save a draft, or send or schedule the message. Raises `Problem`."""
    if fields["action"] == "draft":
        body, success_key = body | {"send": None}, "message_draft"
    else:
        success_key = "message_sent" if body["send"]["when"] == "now" else "message_planned"
    path, view_type = f"/v1{list_path}", dict[str, Any]
    if message is None:
        saved = await visitor.api.call(view_type, "POST", path, body, key=fields.get("key", ""))
    else:
        version_header = {"if-match": f'"{fields["version"]}"'} if fields.get("version") else {}
        saved = await visitor.api.call(view_type, "PUT", f"{path}/{message.id}", body, headers=version_header)
    return visitor.redirect(f"/console{list_path}/{saved['message']['id']}", success_key)


async def stop_or_delete(
    visitor: Visitor, fields: Fields, event: EventOut | None, list_path: str, view: MessageView | NewsView
) -> HttpResponse:
    message, stopping = view.message, fields["action"] == "stop"
    if not stopping and not has_confirmed(fields):
        return ask_confirmation(visitor, event, fields, "delete_message", people=0)
    # DELETE stops a message while it is being sent, and deletes it otherwise. Skip the request if
    # the form is stale, and the effect would not be the one that the member asked for.
    is_sending = message.status == "sending" or (message.status == "sent" and view.deliveries.waiting > 0)
    if is_sending == stopping:
        await visitor.api.delete(f"/v1{list_path}/{message.id}")
    if stopping:
        return visitor.redirect(f"/console{list_path}/{message.id}", "message_stopped")
    return visitor.redirect(f"/console{list_path}", "deleted")


async def delivery_values(
    visitor: Visitor, view: MessageView | NewsView, list_path: str, time_zone: str
) -> dict[str, Any]:
    """Return the variables with which `message.html` shows how far a message has been sent."""
    return {
        "list_page": f"/console{list_path}",
        "zone": time_zone,
        "counts": {name: count for name, count in msgspec.structs.asdict(view.deliveries).items() if count},
        "is_sending": _status(view.message) == "sending" or view.deliveries.waiting > 0,
        "forecast": await mail_forecast(visitor, time_zone) if view.deliveries.waiting else "",
    }


def is_editable(visitor: Visitor, message: AnyMessage) -> bool:
    return _status(message) in _EDITABLE_STATUSES and visitor.api.may(Scope.WRITE)


def status_badge(visitor: Visitor, message: AnyMessage) -> Badge:
    status = "unsent" if message.unsent else _status(message)
    return Badge(visitor.text["message_status"][status], _TONES.get(status, "plain"))


def _status(message: AnyMessage) -> str:
    """Return the status to display. A message scheduled for now already counts as sending."""
    is_due = message.status == "scheduled" and message.send is not None and message.send.when == "now"
    return "sending" if is_due else message.status


def _greeting(locale: str) -> str:
    return (
        as_message_template(texts(locale, "documents")["message"]["greeting"]) if locale in LANGUAGES else ""
    )


def _by_field(faults: dict[str, str]) -> dict[str, str]:
    """Map validation messages from JSON pointers to form field names."""
    by_field = {}
    for pointer, text in faults.items():
        parts = pointer.removeprefix("query:").strip("/").split("/")
        if parts[0] != "texts":
            name = parts[-1]
        elif len(parts) > 2:  # /texts/en/subject becomes subject.en
            _, locale, *text_path = parts
            name = ".".join([*text_path, locale])
        else:
            name = "texts"
        by_field[name] = text
    return by_field
