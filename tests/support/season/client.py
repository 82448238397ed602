"""Sends the requests of one person, who tries again until there is an answer."""

from __future__ import annotations

import asyncio
from typing import Any

from tests.support.season.installation import Installation
from tests.support.season.law import OWED_MAX_S, BrokenLaw, Debts
from veltrix.lab.simulator.cluster import CSV, SimResponse

PATIENCE_S = 15
RETRY_PAUSE_MAX_S = 8


class Refused(BrokenLaw):
    """A request was refused. A step catches this where a refusal is legal."""


class Client:
    """`saw_error` says whether any request went unanswered, or had to be repeated after an error."""

    def __init__(self, installation: Installation, debts: Debts, name: str, api_key: str = "") -> None:
        self._installation, self._debts, self.name = installation, debts, name
        self._random = installation.chance.stream(f"client {name}")
        self._headers = {"authorization": f"Bearer {api_key}"} if api_key else {}
        self.saw_error = False

    async def get(self, path: str) -> Any:
        return await self.request("GET", path)

    async def post(self, path: str, body: Any = None) -> Any:
        return await self.request("POST", path, body)

    async def request(self, method: str, path: str, body: Any = None, *, waits: bool = True) -> Any:
        """Return the body of the final response. A text is sent as CSV.

        With `waits=False`, the client leaves once its command is in the log.
        """
        headers = self._headers | ({} if waits else {"prefer": "wait=0"})
        if method != "GET":
            headers["idempotency-key"] = self._random.randbytes(20).hex()
        if isinstance(body, str):
            headers["content-type"] = CSV
        now_s = self._installation.loop.time
        began_s, pause_s = now_s(), 0.5
        while True:
            response = await self._send(method, path, body, headers)
            if response is None or response.status in (429, 503):
                self.saw_error = True
            elif response.status >= 400:
                error = BrokenLaw if response.status >= 500 else Refused
                raise error(f"{method} {path} got {response.status}: {response.value}")
            elif not (waits and _is_pending(response)):
                return response.value
            if now_s() > max(began_s, self._debts.available_since_s()) + OWED_MAX_S:
                raise BrokenLaw(f"{method} {path} gets no result although all is well: {response}")
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, RETRY_PAUSE_MAX_S)

    async def peek(self, path: str) -> Any:
        """Read once, and return None unless that succeeds."""
        response = await self._send("GET", path, None, self._headers)
        return response.value if response is not None and response.status == 200 else None

    async def _send(self, method: str, path: str, body: Any, headers: dict[str, str]) -> SimResponse | None:
        """Send a request to a process that is running, as a load balancer does."""
        hosts = [host for host in self._installation.hosts_of("registration") if host.service is not None]
        if not hosts:
            return None
        host = self._random.choice(hosts)
        return await self._installation.request(self.name, host, method, path, body, headers, PATIENCE_S)


def _is_pending(response: SimResponse) -> bool:
    """Return whether the request must be repeated. A job that was accepted needs no further request."""
    body = response.value if isinstance(response.value, dict) else {}
    if str(body.get("id")).startswith("job_"):
        return False
    return response.status == 202 or body.get("state") in ("taking", "waiting")
