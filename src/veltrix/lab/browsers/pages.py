"""Extracts the assets, the checkout form and the order result from an HTML page.

Regular expressions suffice because the markup is our own. Parsed public pages are cached.
"""

from __future__ import annotations

import json
import re
import zlib
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum
from functools import lru_cache
from html import unescape
from typing import Any, Final

import brotli
import zstandard

from veltrix.formats.texts import texts
from veltrix.foundation.web.problem_codes import problem_text

_PAGE_CACHE_SIZE: Final = 512
_DECODERS: Final[dict[bytes, Callable[[bytes], bytes]]] = {
    b"": bytes,
    b"gzip": lambda body: zlib.decompress(body, zlib.MAX_WBITS | 16),
    b"deflate": zlib.decompress,
    b"br": brotli.decompress,
    b"zstd": lambda body: zstandard.ZstdDecompressor().decompressobj().decompress(body),
}
_ATTRIBUTE: Final = re.compile(r"""([\w-]+)(?:=(?:"([^"]*)"|'([^']*)'))?""")
_LANGUAGE: Final = re.compile(r'<html[^>]* lang="([^"]+)"')
_ASSET_TAG: Final = re.compile(r"<(?:link|script|img)\s[^>]*>")
_REFRESH: Final = re.compile(r'<meta http-equiv="refresh" content="(\d+)(?:;url=([^"]*))?"')
_CONTROL: Final = re.compile(r"<(input|button|textarea|select)(\s[^>]*)>")
_OPTION: Final = re.compile(r"<option(\s[^>]*)>")
_HEADING: Final = re.compile(r"<h1[^>]*>(.*?)</h1>", re.DOTALL)
_TAG: Final = re.compile(r"<[^>]*>")
_LOADED_LINKS: Final = frozenset({"stylesheet", "icon", "modulepreload", "preload"})


class Result(StrEnum):
    """What a person sees in the end."""

    TICKET = "ticket"
    UNPAID = "asked to pay"
    WAITLIST = "waitlist"
    SOLD_OUT = "sold out, on the page"
    TOO_LATE = "sold out, after the order"
    ERROR = "error"
    UNANSWERED = "no answer"


RESULTS_WITH_ORDER: Final = frozenset({Result.TICKET, Result.UNPAID, Result.WAITLIST})
"""The results of people who have an order."""


@dataclass(frozen=True, slots=True)
class Form:
    """The form of a checkout step."""

    method: str
    action: str
    values: Mapping[str, str]
    """The default value of each field."""
    required_inputs: Mapping[str, str]
    """The input type of each required field that has no default."""
    max_quantities: Mapping[str, int]
    """The maximum of each ticket quantity field."""
    places_order: bool
    """Whether submitting the form places the order."""
    submitter: Mapping[str, str]
    """The name and value of the submit button."""
    attributes: Mapping[str, str]
    """The attributes of the `<form>` tag."""
    settings: Mapping[str, Any]
    """The decoded attribute `data-settings`."""


@dataclass(frozen=True, slots=True)
class Page:
    """A parsed page. `form` is None if nothing can be ordered, and `result` is None if the page shows none.

    `refresh` is the delay in seconds and the URL of a meta refresh; an empty URL reloads the page.
    """

    html: str
    language: str
    asset_urls: tuple[str, ...]
    form: Form | None
    refresh: tuple[int, str] | None
    result: Result | None

    @property
    def heading(self) -> str:
        """Return the text of the main heading."""
        heading = _HEADING.search(self.html)
        return " ".join(unescape(_TAG.sub("", heading[1])).split()) if heading else ""

    def element(self, marker: str) -> dict[str, str] | None:
        """Return the attributes of the first tag that contains this text."""
        return _element(self.html, marker)


def decompress(body: bytes, encoding: bytes) -> bytes:
    """Decode a body according to its `Content-Encoding`."""
    return _DECODERS[encoding](body)


def read_page(body: bytes, encoding: bytes) -> Page:
    """Decompress and parse a response body."""
    html = decompress(body, encoding).decode(errors="replace")
    head, _, content = html.partition("</head>")
    language_match = _LANGUAGE.search(head)
    language = language_match[1] if language_match else ""
    # The simulated browser runs scripts, so it ignores a refresh that is inside <noscript>.
    refresh = None if "<noscript>" in head else _REFRESH.search(head)
    form = _parse_form(content)
    return Page(
        html,
        language,
        _cached_asset_urls(head) + _asset_urls(content),
        form,
        (int(refresh[1]), unescape(refresh[2] or "")) if refresh else None,
        _detect_result(content, language) if language and form is None else None,
    )


read_public_page: Final = lru_cache(_PAGE_CACHE_SIZE)(read_page)


def _attributes(tag: str) -> dict[str, str]:
    return {name: unescape(double or single) for name, double, single in _ATTRIBUTE.findall(tag)}


def _element(html: str, marker: str) -> dict[str, str] | None:
    position = html.find(marker)
    if position < 0:
        return None
    return _attributes(html[html.rfind("<", 0, position + 1) : html.find(">", position)])


def _asset_urls(html: str) -> tuple[str, ...]:
    tags = map(_attributes, _ASSET_TAG.findall(html))
    addresses = (tag.get("href") if tag.get("rel") in _LOADED_LINKS else tag.get("src") for tag in tags)
    return tuple(dict.fromkeys(address for address in addresses if address and address.startswith("/")))


_cached_asset_urls: Final = lru_cache(_PAGE_CACHE_SIZE)(_asset_urls)


def _detect_result(content: str, language: str) -> Result | None:
    """Detect the visit's result from the tickets, the order heading or the event's notice."""
    text = texts(language, "pages")
    heading_match = _HEADING.search(content)
    heading = heading_match[1] if heading_match else ""
    if 'class="stubs"' in content:  # the list of tickets
        return Result.TICKET
    if unescape(heading) == text["status_waitlisted"]:
        return Result.WAITLIST
    # Only an order's page has `data-page`. The "huge" part of its heading is the amount to pay.
    if "data-page" in content and ('class="huge"' in heading or unescape(heading) == text["status_held"]):
        return Result.UNPAID
    if unescape(heading) in (problem_text(code, language).title for code in ("full", "waitlist_full")):
        return Result.TOO_LATE
    notice = unescape(content.partition('id="closed"')[2].partition("</div>")[0])
    return Result.SOLD_OUT if text["full"] in notice or text["full_waitlist"] in notice else None


def _parse_form(content: str) -> Form | None:
    start = content.find('<form id="form"')
    if start < 0:
        return None
    tag, _, inner = content[start : content.find("</form>", start)].partition(">")
    controls = list(_controls(inner))
    buttons = [control for control in controls if control["type"] == "submit"]
    places_order = any(button.get("id") == "order" for button in buttons)
    submitter = {button["name"]: button["value"] for button in buttons if button.get("name") == "step"}
    if not (places_order or submitter):
        return None
    values: dict[str, str] = {}
    required_inputs, quantities = {}, {}
    for control in controls:
        name = control.get("name")
        kind = control["type"]
        value = control.get("value", "")
        if name is None or "disabled" in control or kind in ("submit", "button"):
            continue
        if kind in ("radio", "checkbox"):
            if "checked" in control or ("required" in control and name not in values):
                values[name] = value or "on"
            continue
        values[name] = value
        if name.startswith("n.") and "max" in control:  # `n.<ticket type>` is a quantity field
            quantities[name] = int(control["max"])
        elif "required" in control and not value:
            required_inputs[name] = kind
    attributes = _attributes(tag)
    settings = json.loads(attributes.get("data-settings", "{}"))
    return Form(
        attributes["method"].upper(),
        attributes["action"],
        values,
        required_inputs,
        quantities,
        places_order,
        submitter,
        attributes,
        settings,
    )


def _controls(html: str) -> Iterator[dict[str, str]]:
    """Yield the attributes of each form control. A required `<select>` defaults to its first real option."""
    for match in _CONTROL.finditer(html):
        tag_name, attributes = match.groups()
        control = {"type": "submit" if tag_name == "button" else "text"} | _attributes(attributes)
        if tag_name == "select":
            end = html.find("</select>", match.end())
            options = [_attributes(tag) for tag in _OPTION.findall(html, match.end(), end)]
            chosen = [option for option in options if "selected" in option] or options
            values = [option.get("value", "") for option in chosen + options]
            allows_empty = "required" not in control
            control["value"] = next((value for value in values if value or allows_empty), "")
        yield control
