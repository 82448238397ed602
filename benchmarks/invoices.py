"""Measures issuing and paying many invoices, and building the monthly archive during registrations.

The archive's totals must include each invoice exactly once.
"""

import asyncio
import json
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import count
from statistics import median

from benchmarks.events import create_filled_event, request_json
from benchmarks.servers import Server
from veltrix.lab.load.client import HttpClient, Target

_CONCURRENCY = 32
PRICE_MINOR = 11_900
_TIMEOUT_S = 60.0
_PAUSE_S = 0.5
_BASELINE_REGISTRATIONS = 10
SELLER = {"name": "Acme", "street": "Quay 1", "postal_code": "20457", "city": "Hamburg", "country": "DE"}
PRICED = {
    "payment": {"at_door": True},
    "categories": [
        {"key": "std", "price": {"amount_minor": PRICE_MINOR, "currency": "EUR"}, "tax_percent": 19}
    ],
}
_numbers = count()


@dataclass
class InvoiceResult:
    """The duration of each step, and registration latencies before and during the archive job."""

    invoices: int
    written_s: float
    paid_s: float
    archive_s: float
    baseline_ms: list[float]
    concurrent_ms: list[float]

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        return [
            (
                f"{self.invoices:,} invoices are written after",
                f"{self.written_s:.0f} s",
                f"{_CONCURRENCY} at a time",
            ),
            ("their payments are recorded after", f"{self.paid_s:.0f} s", ""),
            ("the month's archive is ready after", f"{self.archive_s:.0f} s", "its sums are checked"),
            (
                "a registration meanwhile: median",
                f"{median(self.concurrent_ms):.0f} ms",
                f"before: {median(self.baseline_ms):.0f} ms",
            ),
        ]


async def measure(veltrix: Server, invoices: int) -> InvoiceResult:
    """Sell the tickets, issue and pay the invoices, and build the archive."""
    assert veltrix.platform is not None
    scopes = ("--scope", "write", "--scope", "admin")
    key_output = veltrix.platform.run_command("key", "create", "--organizer", "bench", *scopes, "--json")
    key, target = json.loads(key_output.stdout)["key"], Target.of(veltrix.url)
    admin, *clients = [HttpClient(target, key, _TIMEOUT_S) for _ in range(1 + _CONCURRENCY)]
    await request_json(admin, "PUT", "/v1/invoice-details", SELLER | {"vat_id": "DE123456788"})
    event, other = (
        await create_filled_event(admin, "fair", invoices, PRICED),
        await create_filled_event(admin, "talk", 0),
    )
    exported = await admin.request("GET", f"/v1/events/{event}/export")
    paths = [f"/v1/registrations/{json.loads(line)['id']}" for line in exported.body.splitlines()]
    written_s = await time_requests(
        clients, paths, lambda http, path: request_json(http, "POST", f"{path}/invoices", {})
    )
    price = {"amount_minor": PRICE_MINOR}
    paid_s = await time_requests(
        clients, paths, lambda http, path: request_json(http, "POST", f"{path}/payments", price)
    )
    baseline_ms = [await _time_registration_ms(admin, other) for _ in range(_BASELINE_REGISTRATIONS)]
    began_s, concurrent_ms = time.perf_counter(), list[float]()
    job = await request_json(
        admin, "POST", "/v1/invoice-books", {"month": datetime.now(UTC).strftime("%Y-%m")}
    )
    while not concurrent_ms or job["status"] not in ("done", "failed"):
        concurrent_ms.append(await _time_registration_ms(admin, other))
        job = await request_json(admin, "GET", f"/v1/jobs/{job['id']}")
    archive_s = time.perf_counter() - began_s
    for client in (admin, *clients):
        await client.close()
    invoiced_minor = sum(tax["total_minor"] for tax in job["taxes"] or ())
    assert invoiced_minor == invoices * PRICE_MINOR, f"the invoices add up to {invoiced_minor}"
    return InvoiceResult(invoices, written_s, paid_s, archive_s, baseline_ms, concurrent_ms)


async def time_requests(
    clients: Sequence[HttpClient], paths: Sequence[str], send: Callable[[HttpClient, str], Awaitable[object]]
) -> float:
    """Call `send` for every path, spread over the clients, and return the elapsed seconds."""
    began_s, remaining = time.perf_counter(), iter(paths)

    async def work(client: HttpClient) -> None:
        for path in remaining:
            await send(client, path)

    await asyncio.gather(*map(work, clients))
    return time.perf_counter() - began_s


async def _time_registration_ms(organizer: HttpClient, event: str) -> float:
    """Return how long one registration takes, after a pause."""
    await asyncio.sleep(_PAUSE_S)
    body = {
        "contact": {"name": "Ada", "email": f"a{next(_numbers)}@example.org"},
        "seats": [{"category": "std"}],
    }
    began_s = time.perf_counter()
    await request_json(organizer, "POST", f"/v1/events/{event}/registrations", body)
    return (time.perf_counter() - began_s) * 1000
