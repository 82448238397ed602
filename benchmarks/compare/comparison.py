"""The course of a comparison: pretix's tuning, the alternating rounds, and the competition.

pretix runs throughout and stays warm, because it uses next to no CPU while it is idle. Veltrix starts anew
for each turn, so that an idle cluster takes nothing from pretix.
"""

import os
import socket
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from pathlib import Path

from benchmarks.compare import veltrix_shop
from benchmarks.compare.mailbox import receiving
from benchmarks.compare.pretix import installation
from benchmarks.compare.pretix.installation import Workers
from benchmarks.compare.pretix.shop import PretixShop
from benchmarks.compare.results import Results, Sale, Scenario
from benchmarks.compare.sale import Demand, measure
from benchmarks.compare.shop import ONE_MACHINE, PRETIX, PRODUCTS, Shop
from veltrix.app.process import run_on_fast_loop

_CORES = os.cpu_count() or 1
_AMPLE_CAPACITY = 100_000
"""The limit of an event that must not sell out. Each order is still checked against it."""
_BUYERS_FOR_A_WORKER = 2
"""So many people at a time keep pretix's web workers busy. More would only add polling requests."""


class InvalidSale(Exception):
    """A sale that prepares the measurement has failed its checks, or no time is left for a sale."""


@dataclass(frozen=True)
class Load:
    """The API orders and the purchases through the pages of one turn."""

    orders: int
    purchases: int


@dataclass(frozen=True)
class Sizes:
    """The sizes of a run. A turn of either product takes tens of seconds."""

    rounds: int = 3
    pretix: Load = Load(120, 48)
    veltrix: Load = Load(8_000, 4_000)
    veltrix_warm_up: Load = Load(2_000, 500)
    veltrix_at_once: int = 100
    tuning: Load = Load(40, 24)
    candidates: tuple[Workers, ...] = (
        Workers(_CORES, _CORES),
        Workers(2 * _CORES, _CORES),  # the defaults of pretix's container image
        Workers(4 * _CORES, 2 * _CORES),
    )
    competitors: int = 2_000
    tickets: int = 500
    mails_timeout_s: float = 100.0
    limit_s: float = 26 * 60.0
    """People who are still waiting this long after the run began give up, so that the run ends in time."""

    @classmethod
    def quick(cls) -> "Sizes":
        """Return sizes that only show that everything works, also on an overloaded machine."""
        few = Load(4, 2)
        return cls(1, few, Load(40, 20), few, 10, few, (Workers(2, 1),), 8, 3, 300.0, 3_600.0)


@dataclass
class Comparison:
    """A run. `save` is called after each measurement."""

    sizes: Sizes
    directory: Path
    smtp: socket.socket
    results: Results
    save: Callable[[], None]
    log: Callable[[str], None]
    _began_s: float = field(default_factory=time.monotonic)

    def run(self) -> None:
        self.log("starting pretix; its first start takes a minute or two")
        with installation.running(self.directory, self._smtp_port) as running:
            pretix = PretixShop(running)
            versions = ", ".join(f"{name} {version}" for name, version in running.versions().items())
            workers = self._tune(pretix)
            self.results.facts |= {PRETIX: versions, "pretix's tuning": str(workers)}
            for number in range(1, self.sizes.rounds + 1):
                # The order rotates. In the last round pretix comes last, and so gets all the remaining time.
                first = (number - self.sizes.rounds + 1) % len(PRODUCTS)
                for product in PRODUCTS[first:] + PRODUCTS[:first]:
                    self.log(f"round {number} of {self.sizes.rounds}: {product}")
                    with self._running(product, pretix) as shop:
                        self._take_turn(shop, workers)
                        if number == self.sizes.rounds:
                            self._compete(shop)

    @property
    def _smtp_port(self) -> int:
        return int(self.smtp.getsockname()[1])

    def _running(self, product: str, pretix: PretixShop) -> AbstractContextManager[Shop]:
        if product == PRETIX:
            return nullcontext(pretix)
        start = veltrix_shop.one_machine if product == ONE_MACHINE else veltrix_shop.small_cluster
        return start(self.directory, self._smtp_port)

    def _tune(self, pretix: PretixShop) -> Workers:
        """Try each candidate, and leave the one running that needs the least time for both scenarios."""
        durations_s = {}
        for workers in self.sizes.candidates:
            self._start_warm(pretix, workers)
            sales = self._prepare(pretix, self.sizes.tuning, _BUYERS_FOR_A_WORKER * workers.gunicorn)
            self.results.tuning[str(workers)] = sales
            self.save()
            durations_s[workers] = sum(sale.duration_s for sale in sales)
        best = min(durations_s, key=durations_s.__getitem__)
        if best != self.sizes.candidates[-1]:
            self._start_warm(pretix, best)
        return best

    def _start_warm(self, pretix: PretixShop, workers: Workers) -> None:
        self.log(f"pretix with {workers}")
        pretix.installation.run_workers(workers)
        at_once = _BUYERS_FOR_A_WORKER * workers.gunicorn
        self._prepare(pretix, Load(at_once, 2 * at_once), at_once)

    def _take_turn(self, shop: Shop, workers: Workers) -> None:
        if shop.name == PRETIX:
            load, at_once = self.sizes.pretix, _BUYERS_FOR_A_WORKER * workers.gunicorn
            warm_up = Load(workers.gunicorn, workers.gunicorn)  # reopens expired database connections
        else:
            load, at_once = self.sizes.veltrix, self.sizes.veltrix_at_once
            warm_up = self.sizes.veltrix_warm_up
        self._prepare(shop, warm_up, at_once)
        self._record(self._sell(shop, Scenario.API, load.orders, at_once))
        self._record(self._sell(shop, Scenario.PAGES, load.purchases, at_once))

    def _compete(self, shop: Shop) -> None:
        people = self.sizes.competitors
        self._record(self._sell(shop, Scenario.COMPETITION, people, people, self.sizes.tickets))

    def _prepare(self, shop: Shop, load: Load, at_once: int) -> list[Sale]:
        """Run both scenarios outside of the rounds."""
        sales = []
        for scenario, people in ((Scenario.API, load.orders), (Scenario.PAGES, load.purchases)):
            sales.append(sale := self._sell(shop, scenario, people, at_once))
            if sale.failures:
                raise InvalidSale(f"{shop.name}, {scenario}: {'; '.join(sale.failures)}")
        return sales

    def _record(self, sale: Sale) -> None:
        self.results.sales.append(sale)
        self.save()

    def _sell(
        self, shop: Shop, scenario: Scenario, people: int, at_once: int, capacity: int = _AMPLE_CAPACITY
    ) -> Sale:
        patience_s = self._began_s + self.sizes.limit_s - time.monotonic()
        if patience_s <= 0:
            raise InvalidSale("the time is up: this machine is too slow or too busy")
        demand = Demand(scenario, people, at_once, capacity, patience_s, self.sizes.mails_timeout_s)

        async def sell() -> Sale:
            async with receiving(self.smtp) as mailbox:
                return await measure(shop, mailbox, demand)

        sale = run_on_fast_loop(sell())
        self.log(
            f"  {scenario}: {sale.stored_tickets:,} tickets in {sale.duration_s:.1f} s, "
            f"{sale.cpu_ms_per_order:,.1f} ms of CPU each, {sale.error_count} errors"
        )
        return sale
