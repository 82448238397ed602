"""The raw results of a comparison, and their file."""

from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path

import msgspec

from benchmarks.compare.cpu import CpuTimes
from benchmarks.compare.shop import PRODUCTS


class Scenario(StrEnum):
    API = "API order"
    PAGES = "purchase through the pages"
    COMPETITION = "competition"


@dataclass(frozen=True)
class Sale:
    """One measured sale. `answered_s` lasts until the last result, and `duration_s` until the last mail."""

    product: str
    scenario: Scenario
    people: int
    at_once: int
    capacity: int
    answered_s: float
    duration_s: float
    cpu: CpuTimes
    ticket_waits_s: list[float]
    sold_out_waits_s: list[float]
    errors: dict[str, int]
    stored_tickets: int
    discrepancies: list[str]

    @property
    def orders_per_s(self) -> float:
        return self.stored_tickets / self.duration_s

    @property
    def cpu_ms_per_order(self) -> float:
        return self.cpu.product_s * 1e3 / max(1, self.stored_tickets)

    @property
    def without_result(self) -> int:
        """The number of people who were still waiting at the end."""
        return self.people - len(self.ticket_waits_s) - len(self.sold_out_waits_s)

    @property
    def error_count(self) -> int:
        return sum(self.errors.values())

    @property
    def oversold(self) -> int:
        return max(0, self.stored_tickets - self.capacity)

    @property
    def failures(self) -> list[str]:
        """Why the sale is no valid measurement. Whatever happens in the competition is a result."""
        if self.scenario is Scenario.COMPETITION:
            return []
        missing = self.people - len(self.ticket_waits_s)
        return self.discrepancies + ([f"{missing} people got no ticket: {self.errors}"] if missing else [])


@dataclass
class Results:
    """Everything that a run has measured so far. `tuning` has pretix's sales by its numbers of workers."""

    facts: dict[str, str]
    is_quick: bool
    tuning: dict[str, list[Sale]] = field(default_factory=dict)
    sales: list[Sale] = field(default_factory=list)

    @classmethod
    def read(cls, path: Path) -> "Results":
        return msgspec.json.decode(path.read_bytes(), type=cls)

    def write(self, path: Path) -> None:
        unfinished = path.with_suffix(".new")
        unfinished.write_bytes(msgspec.json.encode(self))
        unfinished.replace(path)

    @property
    def failures(self) -> list[str]:
        """Why the results must not be published."""
        failures = [
            f"{sale.product}, {sale.scenario}: {text}" for sale in self.sales for text in sale.failures
        ]
        is_complete = all(self.sales_of(product, Scenario.COMPETITION) for product in PRODUCTS)
        return failures if is_complete else [*failures, "the run is incomplete"]

    def sales_of(self, product: str, scenario: Scenario) -> list[Sale]:
        return [sale for sale in self.sales if (sale.product, sale.scenario) == (product, scenario)]
