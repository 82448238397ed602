"""Measures the cost of reserved seating: browsers buy a whole hall, with and without assigned seats."""

import json
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from statistics import mean, median

from benchmarks.events import create_filled_event
from benchmarks.servers import Server
from veltrix.domain.seats.hall import parse_hall
from veltrix.lab.browsers.command import execute
from veltrix.lab.browsers.options import BrowserOptions
from veltrix.lab.load.options import LoadOptions, Mix

_TIMEOUT_S = 600.0
_WARM_UP_PEOPLE = 20
_ROW, _ROW_SEATS = "1-20 _ 21-40", 40
_PARTIES = Mix(party_weights=(0.33, 0.4, 0.16, 0.11))  # just over two tickets, so the hall sells out
_PLAIN, _BEST, _SAME = "without seats", "best seats", "all choose the same seats on the map"
_REQUESTED_SEATS = tuple(f"Stalls/1/{number}" for number in range(17, 21))


@dataclass
class SeatedSales:
    """The server's CPU time per browser and the share of parties seated apart, by variant and round."""

    cpu_s: defaultdict[str, list[float]] = field(default_factory=lambda: defaultdict(list))
    apart: defaultdict[str, list[float]] = field(default_factory=lambda: defaultdict(list))

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        rows = [(f"CPU for each browser, {_PLAIN}", f"{median(self.cpu_s[_PLAIN]) * 1e6:,.0f} µs", "")]
        for variant, goal in ((_BEST, "; goal: 1.25 × and 1%"), (_SAME, "")):
            pairs = zip(self.cpu_s[variant], self.cpu_s[_PLAIN], strict=True)
            ratio = median(seated_s / plain_s for seated_s, plain_s in pairs)
            rows.append(
                (variant, f"{ratio:.2f} ×", f"{mean(self.apart[variant]):.1%} of parties apart{goal}")
            )
        return rows


async def measure(veltrix: Server, people: int, rounds: int, log: Callable[[str], None]) -> SeatedSales:
    """Run the variants alternately, after a warm-up round."""
    sales = SeatedSales()
    for number in range(rounds + 1):
        for index, variant in enumerate((_PLAIN, _BEST, _SAME)):
            cpu_s, apart = await _sell(
                veltrix, f"hall-{number}-{index}", variant, people if number else _WARM_UP_PEOPLE
            )
            if number:
                sales.cpu_s[variant].append(cpu_s)
                sales.apart[variant].append(apart)
                log(f"round {number}, {variant}: {cpu_s * 1e6:,.0f} µs, {apart:.1%} apart")
    return sales


async def _sell(veltrix: Server, slug: str, variant: str, people: int) -> tuple[float, float]:
    assert veltrix.platform is not None
    rows, organizer = max(1, 2 * people // _ROW_SEATS), veltrix.http()
    plan = f"= Stalls\n[all]\n1-{rows}: {_ROW}"
    fields: dict[str, object] = {
        "pools": [{"key": "all", "capacity": rows * _ROW_SEATS}],
        "categories": [{"key": "std", "pools": ["all"], "price": {"amount_minor": 2_500}}],
        "payment": {"at_door": True},
    }
    if variant != _PLAIN:
        fields |= {"hall": plan, "choose_spots": True}
    event = await create_filled_event(organizer, slug, 0, fields)
    await organizer.close()
    load = LoadOptions(
        url=f"{veltrix.url}/v1/events/{event}", api_key=veltrix.key, registrants=people, mix=_PARTIES,
        timeout_s=_TIMEOUT_S, mail_timeout_s=_TIMEOUT_S,
    )  # fmt: skip
    options = BrowserOptions(
        load=load, reloads=0.0, preferred_seats=_REQUESTED_SEATS if variant == _SAME else ()
    )
    report = await execute(options, None, veltrix.platform)
    assert report.verdict.word == "PASS", [finding for finding in report.orders.findings if finding.breaches]
    assert report.server is not None, "this system does not tell the CPU time of other processes"
    if variant == _PLAIN:
        return report.server.cpu_s / people, 0.0
    decisions = (json.loads(visit.decision) for visit in report.visits if visit.decision)
    orders = [decision["registration"] for decision in decisions if "registration" in decision]
    parties = [[ticket["spot"] for ticket in order["seats"]] for order in orders]
    seats, hall = {seat for party in parties for seat in party}, parse_hall(plan)
    assert len(seats & hall.seats.keys()) == sum(map(len, parties)), "each ticket has its own seat"
    apart = mean(len(hall.groups(party)) > 1 for party in parties if len(party) > 1)
    return report.server.cpu_s / people, apart
