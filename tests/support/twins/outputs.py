"""Keeps what an installation has shown or sent, and extracts the content."""

from __future__ import annotations

import email
import json
from collections.abc import Callable
from email.parser import BytesHeaderParser
from typing import Any, NamedTuple

import httpx

from tests.support.filling.crawl import Page
from tests.support.filling.site_map import MAIL_POLICY
from tests.support.released.contents import content_of
from veltrix.ports.notification.channel import Mail, WebhookPost

MAIL = "message/rfc822"
_HTTP_HEADERS = ("location", "content-disposition")
_MAIL_HEADERS = ("from", "to", "reply-to", "subject")


def subject_of(mail: Mail) -> str:
    return str(BytesHeaderParser(policy=MAIL_POLICY).parsebytes(mail.content)["subject"])


class Output(NamedTuple):
    label: str
    head: dict[str, Any]
    media_type: str
    body: bytes

    def content(self, mask: Callable[[str], str] = str) -> dict[str, Any]:
        """Parse the body. Headings that are equal under `mask` share one section."""
        return self.head | {"body": _content(self.media_type, self.body, mask)}


class Outputs(list[Output]):
    """Outputs with labels such as `step 3: GET /v1/tasks`, which begin with the story's `stage`."""

    stage = "set-up"

    async def add_response(self, response: httpx.Response) -> None:
        head = {"status": response.status_code} | {name: response.headers.get(name) for name in _HTTP_HEADERS}
        media_type = response.headers.get("content-type", "").partition(";")[0]
        label = f"{self.stage}: {response.request.method} {response.url.raw_path.decode()}"
        self.append(Output(label, head, media_type, await response.aread()))

    def add_mail(self, mail: Mail) -> None:
        label = f"{self.stage}: mail to {mail.recipient}: {subject_of(mail)}"
        self.append(Output(label, {}, MAIL, mail.content))

    def add_webhooks(self, posts: list[WebhookPost]) -> None:
        """Add webhooks in the order of their facts, because they may arrive in any order."""
        for post in sorted(posts, key=lambda post: json.loads(post.body).get("sequence", "")):
            body = json.loads(post.body)
            label = f"{self.stage}: webhook {body['type']} {body.get('subject', '')}"
            self.append(Output(label, {}, "application/json", post.body))


class _Sections(Page):
    """Collects the texts, links and form values of a page under their headings."""

    def __init__(self, text: str, mask: Callable[[str], str]) -> None:
        self._mask = mask
        self._lines: list[str] = []
        self.sections = {"top": self._lines}
        super().__init__(text)

    def handle_starttag(self, tag: str, attributes: list[tuple[str, str | None]]) -> None:
        super().handle_starttag(tag, attributes)
        if shown := [f"{name}={value}" for name, value in attributes if name not in ("class", "nonce")]:
            self._lines.append(f"<{tag} {' '.join(shown)}>")

    def handle_data(self, data: str) -> None:
        if text := " ".join(data.split()):
            if self._open_tags[-1:] in (["h1"], ["h2"], ["h3"]):
                self._lines = self.sections.setdefault(self._mask(text), [])
            self._lines.append(text)


def _content(media_type: str, body: bytes, mask: Callable[[str], str]) -> Any:
    if not body:
        return None
    if media_type == "application/x-ndjson":
        return [json.loads(line) for line in body.splitlines()]
    if media_type.endswith("json"):
        return json.loads(body)
    if media_type == MAIL:
        return _mail(body, mask)
    match media_type:
        case "text/html":
            return _Sections(body.decode(), mask).sections
        case "text/event-stream":
            return [json.loads(line[5:]) for line in body.splitlines() if line.startswith(b"data:")]
        case "text/calendar" | "text/plain":
            return body.decode().replace("\r\n ", "").splitlines()
    return content_of(body)


def _mail(content: bytes, mask: Callable[[str], str]) -> dict[str, Any]:
    message = email.message_from_bytes(content, policy=MAIL_POLICY)
    parts = [
        {
            "name": part.get_filename(),
            "body": _content(part.get_content_type(), part.get_payload(decode=True), mask),
        }
        for part in message.walk()
        if not part.is_multipart()
    ]
    return {name: str(message[name]) for name in _MAIL_HEADERS} | {"parts": parts}
