"""What the comparison needs from each product."""

import json
from collections.abc import Mapping, Sequence
from typing import Protocol

from veltrix.lab.browsers.browser import Browser, ErrorPage
from veltrix.lab.load.client import HttpClient, Target
from veltrix.lab.load.plan import Person

PRETIX = "pretix"
ONE_MACHINE = "Veltrix"
CLUSTER = "Veltrix, small cluster"
PRODUCTS = (PRETIX, ONE_MACHINE, CLUSTER)
LANGUAGES = "en-US,en;q=0.9"
SENDER = "tickets@example.org"


class Event(Protocol):
    """An event with a limited number of free tickets. Each person wants one ticket."""

    async def order(self, http: HttpClient, person: Person) -> None:
        """Order with one API request. Raises `ErrorPage` and `ClientError`."""

    async def buy(self, browser: Browser, person: Person) -> bool:
        """Go from the event's page to the order's page, or return False if the event is sold out.

        Raises `ErrorPage` and `ConnectionLost`.
        """

    async def ticket_holders(self) -> list[str]:
        """Return the buyer's address for each valid ticket in the database."""


class Shop(Protocol):
    """A running product."""

    @property
    def name(self) -> str:
        """One of `PRODUCTS`."""

    @property
    def target(self) -> Target:
        """The address of its pages and its API."""

    @property
    def pids(self) -> Sequence[int]:
        """The processes from which all its other processes descend, including its engines."""

    async def publish(self, slug: str, capacity: int) -> Event:
        """Create an event, and begin its sale."""


async def post_order(http: HttpClient, path: str, order: object, headers: Mapping[str, str]) -> None:
    """Send an order to an API. Raises `ErrorPage` unless the order is confirmed."""
    response = await http.request("POST", path, json.dumps(order).encode(), dict(headers))
    if response.status != 201:
        raise ErrorPage(f"{response.status} {response.body[:100].decode(errors='replace')}")
