"""A cookie that remembers recent registrations, so that the event page can warn before the same e-mail
address is registered twice by mistake.

Each entry holds a timestamp and a keyed hash of event, address and timestamp, so the cookie does not reveal
the address. The registration page sets the cookie, and the event page reads it. The booking page keeps a
separate cookie for each series. The entry of a queued order also holds the order's command id, because the
order may still be refused.
"""

from __future__ import annotations

import hashlib
import hmac
import re
from collections.abc import Iterator, Mapping
from typing import Final

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.identifiers import COMMAND
from veltrix.foundation.web.cookies import cookies_of

_TAG_CHARS: Final = 24
_ENTRY: Final = re.compile(rf"([0-9]{{1,12}})\.([0-9a-f]{{{_TAG_CHARS}}})({COMMAND}[0-9a-f]{{32}})?")


class RecentRegistrationCookie:
    """Writes and reads the cookie; there is one for each event."""

    def __init__(self, signer: Signer, path: str = "/e/") -> None:
        self._path = path
        self._key = hmac.digest(signer.secret, b"recent registrations", "sha256")

    def set_cookie_header(
        self,
        headers: Mapping[bytes, bytes],
        event: str,
        person: str,
        at_ms: int,
        *,
        secure: bool,
        command: str = "",
    ) -> tuple[bytes, bytes]:
        """Return the Set-Cookie header that adds a registration.

        `person` is the keyed hash of the e-mail address.
        """
        at_s = at_ms // 1000
        entry = (str(at_s), self._tag(event, person + command, at_s), command)
        entries = [entry, *(other for other in _entries(headers, event) if other != entry)]
        value = "_".join("{}.{}{}".format(*parts) for parts in entries[: limits.RECENT_REGISTRATIONS_MAX])
        cookie = f"{cookie_name(event)}={value}; Path={self._path}; Max-Age={limits.RECENT_REGISTRATION_S}"
        return b"set-cookie", f"{cookie}; SameSite=Lax{'; Secure' if secure else ''}".encode()

    def find(self, headers: Mapping[bytes, bytes], event: str, person: str, now_ms: int) -> int | None:
        """When this browser registered the address for the event, in ms; None if it has not done so
        recently."""
        return next((at_ms for at_ms, _ in self.find_all(headers, event, person, now_ms)), None)

    def find_all(
        self, headers: Mapping[bytes, bytes], event: str, person: str, now_ms: int
    ) -> Iterator[tuple[int, str]]:
        """Yield (time in ms, command id) for each recent order of this person, newest first.

        The command id is empty unless the order was queued.
        """
        for timestamp, tag, command in _entries(headers, event):
            at_s = int(timestamp)
            fresh = 0 <= now_ms // 1000 - at_s < limits.RECENT_REGISTRATION_S
            if fresh and hmac.compare_digest(tag, self._tag(event, person + command, at_s)):
                yield at_s * 1000, command

    def _tag(self, event: str, person: str, at_s: int) -> str:
        content = f"{event}\0{person}\0{at_s}".encode()
        return hmac.new(self._key, content, hashlib.sha256).hexdigest()[:_TAG_CHARS]


def cookie_name(event: str) -> str:
    """The cookie's name for an event; the page's script looks for it."""
    return f"registered_{event}"


def _entries(headers: Mapping[bytes, bytes], event: str) -> list[tuple[str, str, str]]:
    """Parse the request's cookie into (timestamp, hash, command id) entries."""
    value = cookies_of(headers).get(cookie_name(event), "")
    return _ENTRY.findall(value)[: limits.RECENT_REGISTRATIONS_MAX]
