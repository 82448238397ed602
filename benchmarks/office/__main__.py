"""Measures the CPU time of single PDFs and of the pages about money, for an event with many paid orders."""

import argparse
import asyncio
import json
from pathlib import Path

from benchmarks import servers
from benchmarks.console import signed_in
from benchmarks.events import create_filled_event, request_json
from benchmarks.invoices import PRICE_MINOR, PRICED, SELLER, time_requests
from veltrix.lab.load.client import HttpClient, Target

_REQUESTS = 10
_CONCURRENCY = 100
_TIMEOUT_S = 300.0


async def measure(server: servers.Server, orders: int) -> dict[str, float]:
    """Return the CPU milliseconds of each kind of request, after a warm-up. No PDF is rendered twice."""
    assert server.platform is not None
    scopes = ("--scope", "write", "--scope", "admin")
    key = json.loads(
        server.platform.run_command("key", "create", "--organizer", "bench", *scopes, "--json").stdout
    )
    admin, *clients = [HttpClient(Target.of(server.url), key["key"], _TIMEOUT_S) for _ in range(_CONCURRENCY)]
    event = await create_filled_event(admin, "fair", orders, PRICED)
    exported = await admin.request("GET", f"/v1/events/{event}/export")
    paths = [f"/v1/registrations/{json.loads(line)['id']}/payments" for line in exported.body.splitlines()]
    await time_requests(
        clients, paths, lambda http, path: request_json(http, "POST", path, {"amount_minor": PRICE_MINOR})
    )
    for client in (admin, *clients):
        await client.close()
    admin = HttpClient(Target.of(server.url), key["key"], _TIMEOUT_S)
    await request_json(admin, "PUT", "/v1/invoice-details", SELLER | {"vat_id": "DE123456788"})
    requests = [await _addresses(admin, event, number) for number in range(1 + _REQUESTS)]
    await admin.close()
    await servers.wait_for_notices(server)
    cpu_ms = {}
    async with signed_in(server) as member:
        for name, first in requests[0].items():
            (await member.get(first)).raise_for_status()
            before_s = _cpu_s(server)
            for addresses in requests[1:]:
                (await member.get(addresses[name])).raise_for_status()
            cpu_ms[name] = (_cpu_s(server) - before_s) * 1000 / _REQUESTS
    return cpu_ms


async def _addresses(admin: HttpClient, event: str, number: int) -> dict[str, str]:
    """Place an order with an invoice, and return the paths to measure, by label."""
    contact = {"name": f"Buyer {number}", "email": f"buyer{number}@example.org"}
    body = {"contact": contact, "seats": [{"category": "std"}]}
    order = await request_json(admin, "POST", f"/v1/events/{event}/registrations", body)
    await request_json(admin, "POST", f"/v1/registrations/{order['registration']['id']}/invoices", {})
    invoices = f"/v1/registrations/{order['link']}/invoices"
    (invoice,) = (await request_json(admin, "GET", invoices))["items"]
    return {
        "ticket PDF": f"/r/{order['link']}/tickets.pdf",
        "invoice PDF": f"{invoices}/{invoice['number']}/pdf",
        "Money tab": f"/console/events/{event}/payments",
        "Finances": "/console/finances",
    }


def _cpu_s(server: servers.Server) -> float:
    """Return the server's CPU time, including workers that have exited."""
    times = [process.cpu_times() for process in server.processes]
    return float(sum(used.user + used.system + used.children_user + used.children_system for used in times))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--orders", type=int, default=15_000)
    parser.add_argument("--checkout", type=Path, help="measure the version in this directory")
    args = parser.parse_args()
    with servers.veltrix(checkout=args.checkout) as server:
        for name, cpu_ms in asyncio.run(measure(server, args.orders)).items():
            print(f"{name}: {cpu_ms:.0f} ms of CPU")


if __name__ == "__main__":
    main()
