"""Parses the request headers Idempotency-Key, Prefer, Accept-Language and If-Match. An invalid header raises
`HeaderFault` and never another exception."""

from __future__ import annotations

import base64
import re
from collections.abc import Callable, Sequence
from functools import lru_cache
from operator import itemgetter
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.events.event import Text
from veltrix.domain.languages import TAG_MAX_CHARS, best_tag, tag_of
from veltrix.formats.formatting.formats import language_of
from veltrix.formats.texts import CONSOLE_LANGUAGES, STANDARD_LANGUAGES


class HeaderFault(ValueError):
    """An invalid header. `code` names its text in `faults/`."""

    def __init__(self, header: str, code: str) -> None:
        super().__init__(header)
        self.header = header
        self.code = code


_STRONG_CHARS: Final = limits.PUBLIC_KEY_MIN_BITS // 6 + 1
"""The minimum length of an unguessable Idempotency-Key from a public client, at 6 bits per character."""
_SF_STRING = re.compile(r'"((?:[ !#-\[\]-~]|\\["\\])*)"(?:\s*;.*)?')
"""A quoted string of a structured field (RFC 8941), with optional parameters."""
_BARE = re.compile(r"[!#-~][!-~]*")
"""An unquoted key: printable ASCII without spaces that does not begin with a quotation mark."""
is_bare_key: Final = re.compile(rb"[!#-~][!-~]{0,%d}" % (limits.HEADER_VALUE_MAX_CHARS - 1)).fullmatch
"""Matches an Idempotency-Key without quotes, the most common form."""
REPLAYED: Final = (b"idempotent-replayed", b"true")


def generate_key(random_bytes: Callable[[int], bytes]) -> str:
    """The Idempotency-Key of a request that has none."""
    return base64.urlsafe_b64encode(random_bytes(18)).decode()


def parse_idempotency_key(value: bytes) -> str:
    """The key in an Idempotency-Key header: a quoted string (RFC 8941), or the same without quotes."""
    text = value.decode("latin-1").strip()
    if text.startswith('"'):
        match = _SF_STRING.fullmatch(text)
        if match is None:
            raise HeaderFault("Idempotency-Key", "key_shape")
        text = re.sub(r"\\(.)", r"\1", match.group(1))
    elif not _BARE.fullmatch(text):
        raise HeaderFault("Idempotency-Key", "key_shape")
    if not 1 <= len(text) <= limits.HEADER_VALUE_MAX_CHARS or not text.strip():
        raise HeaderFault("Idempotency-Key", "key_length")
    return text


def is_strong_key(key: str) -> bool:
    """Whether a key is long enough for 128 random bits: 22 characters of base64, or a UUID."""
    return len(key) >= _STRONG_CHARS


class Preference(NamedTuple):
    """A parsed Prefer header (RFC 7240): how long to wait (None: the default), and the `Preference-Applied`
    value."""

    wait_s: float | None
    applied: bytes


NO_PREFERENCE = Preference(None, b"")


@lru_cache(maxsize=256)
def parse_prefer(value: bytes | None) -> Preference:
    """Parses `wait=N` in seconds and `respond-async`. Other preferences are ignored, as the RFC requires."""
    if value is None or len(value) > limits.HEADER_VALUE_MAX_CHARS:
        return NO_PREFERENCE
    wait_s: float | None = None
    asynchronous = False
    for part in value.decode("latin-1").split(","):
        token = part.partition(";")[0].strip()
        name, _, argument = token.partition("=")
        argument = argument.strip().strip('"')
        if name.strip().lower() == "respond-async":
            asynchronous = True
        elif name.strip().lower() == "wait" and re.fullmatch(r"[0-9]{1,6}", argument) and wait_s is None:
            wait_s = float(argument)
    if wait_s is not None:
        wait_s = min(wait_s, limits.WAIT_MAX_S)
        applied = f"wait={wait_s:.0f}"
        return Preference(wait_s, (f"respond-async, {applied}" if asynchronous else applied).encode())
    return Preference(0.0, b"respond-async") if asynchronous else NO_PREFERENCE


_QUALITY: Final = re.compile(r";\s*q\s*=\s*([01](?:\.[0-9]{0,3})?)\s*(?:;|$)", re.IGNORECASE)


@lru_cache(maxsize=512)
def best_language(value: bytes) -> str:
    """The best language of Accept-Language (RFC 9110, 12.5.4) that has all texts of the API."""
    return language_of(*parse_accept_language(value), among=CONSOLE_LANGUAGES)


def preferred_locale(value: bytes | None, title: Text) -> str:
    """The mail locale of a registrant who chose none, from Accept-Language: see `locale_for`."""
    return locale_for(parse_accept_language(value or b""), title)


def locale_for(preferred: Sequence[str], title: Text, offered: tuple[str, ...] = STANDARD_LANGUAGES) -> str:
    """The best of the preferred language tags for mails about an event with this title. Without any, the
    title's default language."""
    return _locale_for(tuple(preferred), title.default, tuple(title.values), offered)


@lru_cache(maxsize=512)
def _locale_for(
    preferred: tuple[str, ...], default: str, translated: tuple[str, ...], offered: tuple[str, ...]
) -> str:
    mail_language = language_of(*preferred, default, among=offered)
    # Prefer a tag into which the title is translated, provided that it selects the same mail language.
    for tag in preferred:
        if (
            best_tag((tag,), translated) is not None
            and language_of(tag, default, among=offered) == mail_language
        ):
            return tag
    # Otherwise keep the client's own variant of the mail language, such as "de-AT" for "de".
    matching_tag = best_tag((mail_language,), preferred)
    return matching_tag or next(iter(preferred), default)


@lru_cache(maxsize=512)
def parse_accept_language(value: bytes) -> tuple[str, ...]:
    """The language tags of Accept-Language, best first, up to `*`. Invalid tags are skipped."""
    weighted: list[tuple[float, str]] = []
    for part in value[: limits.HEADER_VALUE_MAX_CHARS].decode("latin-1").split(","):
        tag, _, parameters = part.partition(";")
        match = _QUALITY.search(f";{parameters}")
        weighted.append((1.0 if match is None else float(match.group(1)), tag.strip()))
    tags: list[str] = []
    for weight, text in sorted(weighted, key=itemgetter(0), reverse=True):
        if weight <= 0 or text == "*":
            break
        tag_or_none = tag_of(text[:TAG_MAX_CHARS].rstrip("-"))
        if tag_or_none is not None:
            tags.append(tag_or_none)
    return tuple(tags)


_ETAG = re.compile(r'(?:W/)?"v?([0-9]{1,9})(?:[-;][a-z]{1,8})?"')
"""An entity tag, also as compressing proxies rewrite it: weak, or with a `-gzip` suffix."""


def parse_if_match(value: bytes | None) -> frozenset[int] | None:
    """The versions that If-Match accepts; None if it is absent or `*`. Raises `HeaderFault`."""
    if value is None:
        return None
    text = value.decode("latin-1").strip()
    if text == "*":
        return None
    versions: set[int] = set()
    for part in text.split(","):
        match = _ETAG.fullmatch(part.strip())
        if match is None or len(text) > limits.HEADER_VALUE_MAX_CHARS:
            raise HeaderFault("If-Match", "etag_shape")
        versions.add(int(match.group(1)))
    return frozenset(versions)


def etag(version: int) -> bytes:
    return b'"%d"' % version
