"""Measures one sale of a new event until its last mail, and then checks the database and the mails."""

import asyncio
import secrets
import time
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass

from benchmarks.compare.cpu import CpuTimes
from benchmarks.compare.crowd import Crowd
from benchmarks.compare.mailbox import Mailbox
from benchmarks.compare.results import Sale, Scenario
from benchmarks.compare.shop import Shop
from veltrix.lab.load.plan import Person

_AFTERMATH_S = 2.0
"""CPU time counts this long after the last mail, so that it includes work that a product has postponed."""


@dataclass(frozen=True)
class Demand:
    """The people of a sale, and the tickets for them."""

    scenario: Scenario
    people: int
    at_once: int
    capacity: int
    patience_s: float
    mails_timeout_s: float


async def measure(shop: Shop, mailbox: Mailbox, demand: Demand) -> Sale:
    slug = f"sale-{secrets.token_hex(4)}"
    event = await shop.publish(slug, demand.capacity)
    people = [Person(f"Guest {n}", f"guest{n}.{slug}@example.org", "en", ()) for n in range(demand.people)]
    crowd = Crowd(event, shop.target, demand.patience_s)

    before, began_s = CpuTimes.read(shop.pids), time.monotonic()
    await crowd.run(people, demand.at_once, uses_api=demand.scenario is Scenario.API)
    answered_s = time.monotonic()
    await mailbox.wait_for(crowd.tickets, demand.mails_timeout_s)
    ended_s = max(answered_s, mailbox.last_s)
    await asyncio.sleep(_AFTERMATH_S)
    cpu = CpuTimes.read(shop.pids).since(before)

    holders = await event.ticket_holders()
    await mailbox.wait_for(holders, demand.mails_timeout_s)
    return Sale(
        product=shop.name,
        scenario=demand.scenario,
        people=demand.people,
        at_once=demand.at_once,
        capacity=demand.capacity,
        answered_s=answered_s - began_s,
        duration_s=ended_s - began_s,
        cpu=cpu,
        ticket_waits_s=sorted(round(wait_s, 3) for wait_s in crowd.tickets.values()),
        sold_out_waits_s=sorted(round(wait_s, 3) for wait_s in crowd.sold_out.values()),
        errors=dict(crowd.errors),
        stored_tickets=len(holders),
        discrepancies=discrepancies(crowd.tickets, holders, mailbox.mails),
    )


def discrepancies(confirmed: Collection[str], holders: Collection[str], mails: Counter[str]) -> list[str]:
    """Compare the people who saw a ticket, the ticket holders in the database, and the mails."""
    tickets = Counter(holders)
    counts = {
        "confirmed tickets are not in the database": sum(address not in tickets for address in confirmed),
        "people have several tickets": sum(count > 1 for count in tickets.values()),
        "ticket holders have no mail": sum(not mails[address] for address in tickets),
        "ticket holders have too many mails": sum(
            mails[address] > count for address, count in tickets.items()
        ),
    }
    return [f"{count} {what}" for what, count in counts.items() if count]
