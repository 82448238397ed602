"""What the organizers and buyers of a season have done, from which the steps derive what is owed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from random import Random
from typing import TypeVar

from tests.support.season.client import Client
from tests.support.season.faults import Fault, Faults
from tests.support.season.installation import Installation
from tests.support.season.law import Debt, Debts
from tests.support.season.timekeeper import Timekeeper

T = TypeVar("T")


class StepNotPossible(Exception):
    """A step cannot be played yet. Steps make their choices before they change anything."""


class Season:
    """What all sales share. Each of the `journeys` is one visit of a buyer."""

    def __init__(self, seed: int, faults: Mapping[Fault | None, float]) -> None:
        self.installation = Installation(seed)
        self.now_s = self.installation.loop.time
        self.debts = Debts(self.installation)
        self.timekeeper = Timekeeper(self.installation, self.debts)
        self.faults = Faults(self.installation, self.timekeeper, faults, self.narrate)
        self.provider = self.installation.shop.provider
        self.webhooks = self.client("payment provider")
        self.journeys: list[Client] = []
        self.steps = Counter[str]()
        self.lines: list[str] = []

    def narrate(self, line: str) -> None:
        self.lines.append(f"{self.now_s():.3f} {line}")

    def client(self, name: str, api_key: str = "") -> Client:
        return Client(self.installation, self.debts, name, api_key)

    def begin_journey(self) -> Client:
        self.journeys.append(client := self.client(f"visitor{len(self.journeys)}"))
        return client


@dataclass(eq=False)
class Event:
    id: str
    day: int
    """The day of the season on which the event begins."""
    venue: str = ""
    days: list[str] = field(default_factory=list)
    """The keys of its days that are not cancelled, if it has several."""

    @property
    def path(self) -> str:
        return f"/v1/events/{self.id}"


@dataclass(eq=False)
class Order:
    """An order, as it should be. Each has a buyer of its own."""

    email: str
    wants_invoice: bool = False
    id: str = ""
    link: str = ""
    ticket_numbers: list[int] = field(default_factory=list)
    payment: str = ""
    """The id of its online payment; empty for a bank transfer."""
    paid_minor: int = 0
    refunded_minor: int = 0
    in_wallet: bool = False
    dates: dict[Event, str] = field(default_factory=dict)
    """For a pass or a booking of several dates: the registration at each date."""
    mails: Counter[str] = field(default_factory=Counter)
    """How many mails the buyer has been owed, by the pattern of their subject."""

    @property
    def path(self) -> str:
        return f"/v1/registrations/{self.link}"

    @property
    def kept_minor(self) -> int:
        return self.paid_minor - self.refunded_minor


@dataclass(eq=False)
class Sale:
    """An event or a series with its buyers. Its steps follow each other, and overlap with other sales'."""

    season: Season
    organizer: Client
    slug: str
    random: Random
    event: Event = field(init=False)
    """The event; in a series, the one that sells passes."""
    dates: list[Event] = field(default_factory=list)
    """The dates of a series that are not cancelled."""
    orders: list[Order] = field(default_factory=list)
    """The paid orders with tickets or a pass."""
    bookings: list[Order] = field(default_factory=list)
    waitlist: list[Order] = field(default_factory=list)
    returned: list[Order] = field(default_factory=list)

    def choose(self, options: Iterable[T]) -> T:
        """Return a random option. Without any, the step is not possible."""
        if not (listed := list(options)):
            raise StepNotPossible
        return self.random.choice(listed)

    async def owes(self, *debts: Debt) -> None:
        await self.season.debts.collect(*debts)
