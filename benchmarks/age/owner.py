"""A signed-in owner of an installation, who measures what requests cost."""

import asyncio
import json
from dataclasses import dataclass
from statistics import median
from urllib.parse import urlsplit
from uuid import uuid4

import httpx

from benchmarks.age.installations import Installation, cpu_ms_by_thread, run_command
from benchmarks.age.past import api_headers

REPEATS = 9
_TIMEOUT_S = 600.0
_COUNTS = """
SELECT sum(calls), sum(rows) FROM public.pg_stat_statements WHERE userid = 'veltrix_registration'::regrole
"""


@dataclass
class Owner:
    """An organizer's owner, whose client has both an API key and a session."""

    installation: Installation
    http: httpx.AsyncClient

    @classmethod
    async def sign_in(cls, installation: Installation, organizer: str) -> "Owner":
        options = ("--organizer", organizer, "--scope=write", "--scope=admin", "--json")
        headers = api_headers(json.loads(run_command(installation, "key", "create", *options))["key"])
        limits = httpx.Limits(max_keepalive_connections=0)  # the server restarts
        http = httpx.AsyncClient(
            base_url=installation.url, headers=headers, timeout=_TIMEOUT_S, limits=limits
        )
        member = {"name": "Owner", "email": f"{organizer}@example.org", "role": "owner"}
        member_id = (await http.post("/v1/members", json=member)).raise_for_status().json()["member"]["id"]
        link = (await http.post(f"/v1/members/{member_id}/links")).json()["url"]
        form = {"content-type": "application/x-www-form-urlencoded", "origin": installation.url}
        await http.post(urlsplit(link).path, content=b"", headers=form)
        return cls(installation, http)

    async def get(self, path: str) -> httpx.Response:
        return (await self.http.get(self.installation.url + path)).raise_for_status()

    async def cpu_ms(self, path: str) -> float:
        """Return the server's CPU time for a request, which is repeated until its answer is complete."""
        pids = self.installation.pids()
        before = cpu_ms_by_thread(pids)
        while '"complete":false' in (await self.get(path)).text:
            pids = self.installation.pids()
        return sum(used - before.get(thread, 0) for thread, used in cpu_ms_by_thread(pids).items())

    async def repeated_ms(self, path: str) -> float:
        return median([await self.cpu_ms(path) for _ in range(REPEATS)])

    async def first_and_repeated(self, path: str) -> str:
        return f"{await self.cpu_ms(path):,.0f} ms, then {await self.repeated_ms(path):.0f} ms"

    async def statements_and_rows(self, path: str) -> tuple[int, int]:
        """Return PostgreSQL's lowest counts for several requests, which leaves out most background work."""
        counts = []
        for _ in range(REPEATS):
            before = await self.installation.query(_COUNTS)
            await self.get(path)
            after = await self.installation.query(_COUNTS)
            counts.append((int(after[0] - before[0]), int(after[1] - before[1])))
        return min(counts)

    async def order_ms(self, event: str) -> float:
        await asyncio.sleep(0.25)
        order = {
            "contact": {"name": "Buyer", "email": f"{uuid4()}@example.org"},
            "seats": [{"category": "std"}],
        }
        path, key = f"/v1/events/{event}/registrations", {"idempotency-key": str(uuid4())}
        response = await self.http.post(path, json=order, headers=key)
        return response.raise_for_status().elapsed.total_seconds() * 1000
