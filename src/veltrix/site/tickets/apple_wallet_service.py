"""What iPhones ask about the passes in their wallet: Apple's protocol for passes that change.

A pass has the address of this service and a token. Its phone registers, and after a push it asks which passes
have changed and fetches them.
"""

from __future__ import annotations

import hmac
from email.utils import formatdate, parsedate_to_datetime
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.formatting.formats import language_of
from veltrix.observability.logging import get_logger
from veltrix.site.tickets.wallet_updates import WalletUpdates, read_serial
from veltrix.wallets.pass_content import PassContent
from veltrix.web.authorization import Who
from veltrix.web.operations import Operation
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call, json_answer
from veltrix.web.url_repair import parameters

PKPASS: Final = b"application/vnd.apple.pkpass"
_log = get_logger("registration")
_PHONE: Final = "/wallet/{language}/v1/devices/{device}/registrations/{type}"
_SCHEME: Final = "ApplePass "
_EVERYBODY: Final = ""


class Registering(msgspec.Struct):
    """A phone that wants to hear of changes."""

    push_token: Annotated[str, Meta(min_length=1, max_length=200, pattern="^[0-9A-Za-z]+$")] = msgspec.field(
        name="pushToken"
    )


class Changed(msgspec.Struct):
    """The passes that have changed, and a mark for the next question."""

    serial_numbers: list[str] = msgspec.field(name="serialNumbers")
    last_updated: str = msgspec.field(name="lastUpdated")


class Complaints(msgspec.Struct):
    """What phones found wrong."""

    logs: Annotated[list[str], Meta(max_length=100)] = []


_registering = msgspec.json.Decoder(Registering)
_complaints = msgspec.json.Decoder(Complaints)


def _operation(method: str, path: str, name: str, open_to: Who = Who.WALLET) -> Operation:
    return Operation(method, path, f"wallet_{name}", name, open_to=open_to, documented=False)


class AppleService:
    """Handlers of these requests."""

    def __init__(self, settings: LiveSettings, updates: WalletUpdates) -> None:
        self._settings = settings
        self._updates = updates

    @_operation("POST", _PHONE + "/{serial}", "register")
    async def register(self, call: Call) -> Answer:
        """A pass was added to a phone."""
        content = await self._content(call)
        body = await call.json(_registering, self._settings.current.body_max_bytes)
        device = call.params["device"]
        if len(device) > limits.EXTERNAL_REF_MAX_CHARS:
            raise Problem("not_found")
        new = await self._updates.add_phone(content, device, body.push_token)
        return Answer(201 if new else 200)

    @_operation("DELETE", _PHONE + "/{serial}", "unregister")
    async def unregister(self, call: Call) -> Answer:
        """A pass was removed from a phone."""
        self._check(call)
        await self._updates.remove_phone(call.params["serial"], call.params["device"])
        return Answer(200)

    @_operation("GET", _PHONE, "changed")
    async def changed(self, call: Call) -> Answer:
        """Which passes of a phone have changed since the mark that it got last."""
        phone = await self._updates.phones.get(_EVERYBODY, call.params["device"])
        if phone is None:
            raise Problem("not_found")
        since = parameters(call.scope).get("passesUpdatedSince", "")
        since_ms = int(since) if since.isascii() and since.isdecimal() else -1
        found = {}
        for serial in phone.value.passes:
            kept = await self._updates.passes.get(_EVERYBODY, serial)
            if kept is not None and kept.value.changed_ms > since_ms:
                found[serial] = kept.value.changed_ms
        if not found:
            return Answer(204)
        return json_answer(Changed([*found], str(max(found.values()))))

    @_operation("GET", "/wallet/{language}/v1/passes/{type}/{serial}", "latest")
    async def latest(self, call: Call) -> Answer:
        """The pass as it is now."""
        content, passes = await self._content(call), self._settings.current.apple_passes
        assert passes is not None, "checked with the token"
        kept = await self._updates.passes.get(_EVERYBODY, content.serial)
        changed_s = 0 if kept is None else kept.value.changed_ms // 1000
        if changed_s and changed_s <= _seconds(call.headers.get(b"if-modified-since", b"")):
            return Answer(304)
        headers = [(b"last-modified", formatdate(changed_s, usegmt=True).encode())] if changed_s else []
        return Answer(200, passes.write(content, self._updates.service(content)), headers, PKPASS)

    @_operation("POST", "/wallet/{language}/v1/log", "log", Who.EVERYBODY)
    async def log(self, call: Call) -> Answer:
        """Phones say what went wrong with a pass."""
        body = await call.json(_complaints, self._settings.current.body_max_bytes)
        for each in body.logs[:3]:
            _log.info("wallet_complained", said=each[:300])
        return Answer(200)

    async def _content(self, call: Call) -> PassContent:
        """What the pass in the path shows now. Raises `Problem`."""
        self._check(call)
        serial = read_serial(call.params["serial"])
        content = None
        if serial is not None:
            content = await self._updates.content(serial, language_of(call.params["language"]))
        if content is None:
            raise Problem("not_found")
        return content

    def _check(self, call: Call) -> None:
        """Raise `Problem` unless the request has the token of its pass."""
        passes = self._settings.current.apple_passes
        if passes is None or self._updates.pushes is None or call.params["type"] != passes.type:
            raise Problem("not_found")
        given = call.headers.get(b"authorization", b"").decode("latin-1")
        token = _SCHEME + self._updates.token(call.params["serial"])
        if not hmac.compare_digest(given.encode(), token.encode()):
            raise Problem("unauthorized")


def _seconds(header: bytes) -> float:
    """The time in an HTTP header; 0 if there is none."""
    try:
        return parsedate_to_datetime(header.decode("latin-1")).timestamp()
    except ValueError:
        return 0.0
