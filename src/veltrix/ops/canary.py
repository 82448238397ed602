"""The canary of `veltrix doctor`: a test registration that goes through the whole platform.

It creates an event over HTTP, registers for it, waits for the confirmation mail (the notice), and cancels the
event. It leaves behind the cancelled event, under the organizer `veltrix-canary`, and one sent mail.
"""

from __future__ import annotations

import json
import secrets
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from veltrix.adapters.outbound.blocking import open_response, read_at_most
from veltrix.ops.findings import CheckResult, failed, ok, warning

TIMEOUT_S: Final = 15.0
DECIDED_WITHIN_S: Final = 5.0
NOTIFIED_WITHIN_S: Final = 60.0
_POLL_S: Final = 0.5
_RESPONSE_MAX_BYTES: Final = 1024 * 1024

ReadNoticeStatuses = Callable[[str], Awaitable[list[tuple[str, str, str]]]]
"""Returns (channel, status, detail) of each notice of a registration."""


class CanaryFailed(Exception):
    """A request failed or was refused."""


@dataclass(frozen=True, slots=True)
class Api:
    """A small HTTP client for the API."""

    url: str
    key: str

    def request(self, method: str, path: str, body: Any = None, *, public: bool = False) -> tuple[int, Any]:
        """Send a request, and return its status and JSON body.

        Raises `CanaryFailed` if no response arrives.
        """
        data = None if body is None else json.dumps(body).encode()
        headers = {"content-type": "application/json"}
        if not public:
            headers["authorization"] = f"Bearer {self.key}"
        if method == "POST":
            headers["idempotency-key"] = secrets.token_hex(16)
        url = f"{self.url}{path}"
        try:
            with open_response(method, url, TIMEOUT_S, headers=headers, body=data) as response:
                text = read_at_most(response, _RESPONSE_MAX_BYTES)
            if response.is_success:
                return response.status_code, json.loads(text or b"null")
        except (OSError, ValueError) as error:
            raise CanaryFailed(f"{self.url} does not answer: {error}") from error
        try:
            return response.status_code, json.loads(text)
        except ValueError:
            return response.status_code, {}

    def request_ok(self, step: str, method: str, path: str, body: Any = None, *, public: bool = False) -> Any:
        """Send a request and return its JSON body.

        Raises `CanaryFailed`, naming `step`, unless it succeeds.
        """
        status, document = self.request(method, path, body, public=public)
        if status == 202:
            raise CanaryFailed(f"{step} was accepted, but not decided in time: nobody decides, or too slowly")
        if status not in (200, 201):
            detail = document.get("detail", "") if isinstance(document, dict) else ""
            suffix = f": {detail}" if detail else ""
            raise CanaryFailed(f"{step} failed with {status}{suffix}")
        return document


def register(api: Api, address: str) -> tuple[list[CheckResult], str, str]:
    """Create an event and register for it.

    Return (results, registration id, event id), or raise `CanaryFailed`.
    """
    began_s = time.monotonic()
    event_id = str(api.request_ok("creating an event", "POST", "/v1/events", _event_body())["id"])
    api.request_ok("opening it", "POST", f"/v1/events/{event_id}/open")
    creation_time_s = time.monotonic() - began_s
    body = {"contact": {"name": "Canary", "email": address, "locale": "en"}, "seats": [{"category": "std"}]}
    began_s = time.monotonic()
    response = api.request_ok(
        "registering", "POST", f"/v1/events/{event_id}/registrations", body, public=True
    )
    registration_time_s = time.monotonic() - began_s
    registration = response.get("registration", {})
    if registration.get("status") != "confirmed":
        raise CanaryFailed(f"the registration is {registration.get('status', 'undecided')}, not confirmed")
    results = [ok("canary: an event", f"created and opened in {creation_time_s:.2f} s")]
    name = "canary: a registration"
    if registration_time_s <= DECIDED_WITHIN_S:
        results.append(ok(name, f"decided and answered in {registration_time_s:.2f} s"))
    else:
        remedy = "find the slow step with veltrix top"
        results.append(warning(name, f"decided and answered in {registration_time_s:.1f} s", remedy))
    return results, str(registration["id"]), event_id


async def check_notice(
    registration: str, read_statuses: ReadNoticeStatuses, within_s: float = NOTIFIED_WITHIN_S
) -> CheckResult:
    """Wait until the mail channel has accepted the canary's confirmation mail."""
    import asyncio

    name = "canary: its notice"
    began_s = time.monotonic()
    notices: list[tuple[str, str, str]] = []
    while time.monotonic() - began_s < within_s:
        notices = await read_statuses(registration)
        if notices and all(status == "accepted" for _, status, _ in notices):
            channels = ", ".join(sorted({channel for channel, *_ in notices}))
            return ok(name, f"accepted by {channels} in {time.monotonic() - began_s:.1f} s")
        if any(status in ("refused", "dead", "suppressed") for _, status, _ in notices):
            break
        await asyncio.sleep(_POLL_S)
    if not notices:
        return failed(
            name, f"none was created within {within_s:g} s", "check that notification runs, and its log"
        )
    summary = "; ".join(
        f"{channel}: {status}{f' ({detail})' if detail else ''}" for channel, status, detail in notices
    )
    return failed(name, summary, "check the mail server; veltrix trace shows each attempt")


def cancel_event(api: Api, event: str) -> CheckResult:
    """Cancel the canary's event."""
    try:
        api.request_ok("cancelling the event", "POST", f"/v1/events/{event}/cancel")
    except CanaryFailed as error:
        return warning("canary: its end", str(error), f"cancel the event {event} by hand")
    return ok("canary: its end", "the event is cancelled")


def _event_body() -> dict[str, Any]:
    starts_at = datetime.now(UTC) + timedelta(days=30)
    return {
        "slug": f"canary-{secrets.token_hex(4)}",
        "title": {"default": "en", "values": {"en": "Canary: please ignore"}},
        "time_zone": "UTC",
        "starts_at": f"{starts_at:%Y-%m-%dT%H:%M}",
        "ends_at": f"{starts_at + timedelta(hours=1):%Y-%m-%dT%H:%M}",
        "pools": [{"key": "main", "capacity": 1}],
        "categories": [
            {
                "key": "std",
                "title": "Standard",
                "pools": ["main"],
                "price": {"amount_minor": 0, "currency": "EUR"},
            }
        ],
    }
