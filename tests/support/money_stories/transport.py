"""The interface through which a random payment scenario (story) uses a platform, in-process or clustered."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any, Protocol

from tests.payment_doubles.mollie import MollieDouble
from tests.payment_doubles.stripe import StripeDouble


@dataclass
class Response:
    status: int
    content: bytes

    @property
    def ok(self) -> bool:
        return self.status < 400

    @cached_property
    def json(self) -> Any:
        return json.loads(self.content)

    @property
    def problem(self) -> str:
        """The error code of a JSON response, or else the HTTP status."""
        return self.json["type"].rpartition(":")[2] if self.content.startswith(b"{") else str(self.status)


class Transport(Protocol):
    """A platform with an organizer that only this story uses.

    `api_key` has all scopes. The platform reaches the double `provider`, whose webhooks the player delivers.
    """

    organizer: str
    api_key: str
    provider: StripeDouble | MollieDouble
    can_skip_time: bool

    async def request(self, method: str, path: str, headers: Mapping[str, str], body: bytes) -> Response:
        """Return the final response. Where processes may die, repeat the request until it is decided: each
        change has an Idempotency-Key."""

    async def settle(self) -> None:
        """Return when jobs, workers and mails are idle, including work that waits for a quiet period."""

    async def has_new_activity(self, within_s: float) -> bool:
        """Return whether the platform has worked since `settle` returned, or begins to within this time."""

    async def new_mails(self) -> list[tuple[str, bytes]]:
        """Return recipient and content of the mails that were sent since the last call."""

    def new_errors(self) -> list[str]:
        """Return errors that the platform has logged since the last call."""

    def now(self) -> datetime:
        """Return the platform's time, in UTC."""

    def skip(self, duration: timedelta) -> None:
        """Move the clock forward. Called only if `can_skip_time`."""
