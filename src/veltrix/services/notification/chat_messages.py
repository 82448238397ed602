"""Formats human-readable webhooks: messages for Slack-compatible chats, and ntfy push messages."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from html import escape
from typing import Final
from urllib.parse import quote

import msgspec

from veltrix.formats.encoding.change_webhooks import PublicTask
from veltrix.ports.notification.settings import WebhookFormat

_CHAT_TASKS_MAX: Final = 4
"""The most tasks in one message. ntfy turns a message of more than 4,096 bytes into an attachment."""
_CHAT_SUBJECT_MAX_CHARS: Final = 120

_MARKUP: Final = re.compile(r"[@#~<>\[\]*_`\\/]|:(?=[^\s\d])|(?<=[^\W\d]):(?=\d)|&(?=\w+;)")
"""The characters that chat services may read as a mention, link, emoji or formatting."""
_FULLWIDTH_OFFSET: Final = 0xFEE0
"""The distance from an ASCII character to its fullwidth lookalike in Unicode."""
_INNER_DOT: Final = re.compile(r"[.。](?=\w)")
"""A dot as in `example.org`, which chat services would turn into a link."""


def chat_message(
    format_: WebhookFormat, tasks: Sequence[PublicTask], base_url: str
) -> tuple[bytes, Mapping[str, str]]:
    """Return the body and headers of a message that lists an organizer's open tasks in the console.

    Without tasks, return a test message.
    """
    console = f"{base_url}/console"
    shown = tasks[:_CHAT_TASKS_MAX]
    parts = [
        "\n".join(filter(None, (task.text, _neutralize_markup(task.subject), task.url))) for task in shown
    ]
    if len(shown) < len(tasks):
        parts.append(f"… {console}")
    text = "\n\n".join(parts) or f"Veltrix ✓ {console}"
    return chat_body(format_, text, tasks[0].url if len(tasks) == 1 else console)


def chat_body(format_: WebhookFormat, text: str, url: str) -> tuple[bytes, Mapping[str, str]]:
    """Return the request body and headers for a text. Tapping a push message opens `url`."""
    if format_ is WebhookFormat.SLACK:
        body = {"text": escape(text, quote=False), "unfurl_links": False}
        return msgspec.json.encode(body), {"Content-Type": "application/json"}
    click = quote(url, safe=":/?#[]=&%")
    return text.encode(), {"Content-Type": "text/plain; charset=utf-8", "Title": "Veltrix", "Click": click}


def _neutralize_markup(text: str) -> str:
    """Replace characters that could mention, link or format with lookalikes.

    Chat services have no common escape syntax.
    """
    line = _INNER_DOT.sub("\N{ONE DOT LEADER}", " ".join(text.split())[:_CHAT_SUBJECT_MAX_CHARS])
    return _MARKUP.sub(lambda match: chr(ord(match[0]) + _FULLWIDTH_OFFSET), line)
