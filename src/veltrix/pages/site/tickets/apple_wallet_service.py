"""Apple's PassKit web service, through which iPhones keep their wallet passes up to date.

A wallet pass contains this service's URL and a token. The phone registers for updates; after a push
notification, it requests the serial numbers that changed and fetches those wallet passes.
"""

from __future__ import annotations

import hmac
from email.utils import formatdate, parsedate_to_datetime
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.formats.formatting.formats import language_of
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.formats.wallets.pass_content import WalletPassContent
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, json_response
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.observability.logging import get_logger
from veltrix.pages.site.tickets.wallet_updates import WalletUpdates, parse_serial

PKPASS: Final = b"application/vnd.apple.pkpass"
_log = get_logger("registration")
_DEVICE_ROUTE: Final = "/wallet/{language}/v1/devices/{device}/registrations/{type}"
_AUTH_SCHEME: Final = "ApplePass "
_NO_ORGANIZER: Final = ""
"""The organizer under which `WalletUpdates` stores its records: none."""


class DeviceRegistrationBody(msgspec.Struct):
    push_token: Annotated[str, Meta(min_length=1, max_length=200, pattern="^[0-9A-Za-z]+$")] = msgspec.field(
        name="pushToken"
    )


class ChangedWalletPasses(msgspec.Struct):
    """The serial numbers of changed wallet passes, and the cursor for the next request."""

    serial_numbers: list[str] = msgspec.field(name="serialNumbers")
    last_updated: str = msgspec.field(name="lastUpdated")


class DeviceLogBody(msgspec.Struct):
    """Error messages that a phone reports."""

    logs: Annotated[list[str], Meta(max_length=100)] = []


_registration_decoder = msgspec.json.Decoder(DeviceRegistrationBody)
_log_decoder = msgspec.json.Decoder(DeviceLogBody)


def _operation(method: str, path: str, name: str, open_to: Audience = Audience.WALLET) -> Operation:
    return Operation(method, path, f"wallet_{name}", name, open_to=open_to, documented=False)


class AppleWalletOperations:
    def __init__(self, settings: LiveSettings, updates: WalletUpdates) -> None:
        self._settings = settings
        self._updates = updates

    @_operation("POST", _DEVICE_ROUTE + "/{serial}", "register")
    async def register(self, request: HttpRequest) -> HttpResponse:
        """Register a phone for updates of a wallet pass that was added to it."""
        content = await self._content(request)
        body = await request.json(_registration_decoder, self._settings.current.body_max_bytes)
        device = request.params["device"]
        if len(device) > limits.EXTERNAL_REF_MAX_CHARS:
            raise Problem("not_found")
        is_new = await self._updates.add_phone(content, device, body.push_token)
        return HttpResponse(201 if is_new else 200)

    @_operation("DELETE", _DEVICE_ROUTE + "/{serial}", "unregister")
    async def unregister(self, request: HttpRequest) -> HttpResponse:
        """Unregister a phone from a wallet pass that was removed from it."""
        self._authenticate(request)
        await self._updates.remove_phone(request.params["serial"], request.params["device"])
        return HttpResponse(200)

    @_operation("GET", _DEVICE_ROUTE, "changed")
    async def changed(self, request: HttpRequest) -> HttpResponse:
        """List the phone's wallet passes that changed since the cursor `passesUpdatedSince`."""
        phone = await self._updates.phones.get(_NO_ORGANIZER, request.params["device"])
        if phone is None:
            raise Problem("not_found")
        since_ms = whole_number(lenient_query(request.scope).get("passesUpdatedSince", ""))
        if since_ms is None:
            since_ms = -1  # before every change
        changed_ms_by_serial = {}
        for serial in phone.value.passes:
            record = await self._updates.passes.get(_NO_ORGANIZER, serial)
            if record is not None and record.value.changed_ms > since_ms:
                changed_ms_by_serial[serial] = record.value.changed_ms
        if not changed_ms_by_serial:
            return HttpResponse(204)
        return json_response(
            ChangedWalletPasses([*changed_ms_by_serial], str(max(changed_ms_by_serial.values())))
        )

    @_operation("GET", "/wallet/{language}/v1/passes/{type}/{serial}", "latest")
    async def latest(self, request: HttpRequest) -> HttpResponse:
        """The current version of a wallet pass, or 304."""
        content = await self._content(request)
        passes = self._settings.current.apple_passes
        assert passes is not None, "checked with the token"
        record = await self._updates.passes.get(_NO_ORGANIZER, content.serial)
        changed_s = 0 if record is None else record.value.changed_ms // 1000
        if changed_s and changed_s <= _parse_http_date(request.headers.get(b"if-modified-since", b"")):
            return HttpResponse(304)
        headers = [(b"last-modified", formatdate(changed_s, usegmt=True).encode())] if changed_s else []
        return HttpResponse(
            200, passes.write(content, self._updates.update_service(content)), headers, PKPASS
        )

    @_operation("POST", "/wallet/{language}/v1/log", "log", Audience.EVERYBODY)
    async def log(self, request: HttpRequest) -> HttpResponse:
        """Log the first few error messages that a phone reports."""
        body = await request.json(_log_decoder, self._settings.current.body_max_bytes)
        for message in body.logs[:3]:
            _log.info("wallet_complained", said=message[:300])
        return HttpResponse(200)

    async def _content(self, request: HttpRequest) -> WalletPassContent:
        """Authenticate the request, and load the current content of the wallet pass in the path. Raises
        `Problem`."""
        self._authenticate(request)
        serial = parse_serial(request.params["serial"])
        content = None
        if serial is not None:
            content = await self._updates.content(serial, language_of(request.params["language"]))
        if content is None:
            raise Problem("not_found")
        return content

    def _authenticate(self, request: HttpRequest) -> None:
        """Raise `Problem` unless updates are enabled and the request has the wallet pass's token."""
        passes = self._settings.current.apple_passes
        if passes is None or self._updates.apple_client is None or request.params["type"] != passes.type:
            raise Problem("not_found")
        authorization = request.headers.get(b"authorization", b"").decode("latin-1")
        expected = _AUTH_SCHEME + self._updates.token(request.params["serial"])
        if not hmac.compare_digest(authorization.encode(), expected.encode()):
            raise Problem("unauthorized")


def _parse_http_date(header: bytes) -> float:
    """Parse an HTTP date into Unix seconds; 0 if it is missing or invalid."""
    try:
        return parsedate_to_datetime(header.decode("latin-1")).timestamp()
    except ValueError:
        return 0.0
