"""Lets people get tickets, in the same way for every product. After an error, a person tries again."""

import asyncio
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field

from benchmarks.compare.shop import LANGUAGES, Event
from veltrix.lab.browsers.browser import Browser, ErrorPage, Site
from veltrix.lab.browsers.connection import ConnectionLost, Network
from veltrix.lab.load.client import ClientError, HttpClient, Target
from veltrix.lab.load.plan import Person

_RETRY_PAUSE_S = 2.0


@dataclass
class Crowd:
    """The people of one sale, who all leave after `patience_s`.

    `tickets` and `sold_out` hold the wait of each person with that result, by address. A wait lasts from the
    person's first request until the result. `errors` counts error pages and lost connections by description.
    """

    event: Event
    target: Target
    patience_s: float
    tickets: dict[str, float] = field(default_factory=dict)
    sold_out: dict[str, float] = field(default_factory=dict)
    errors: Counter[str] = field(default_factory=Counter)

    async def run(self, people: Sequence[Person], at_once: int, *, uses_api: bool) -> None:
        """Serve `at_once` people at a time, through the API or in browsers with an empty cache."""
        site = Site(
            Network([self.target], self.patience_s), self.target.authority, frozenset({self.target.authority})
        )
        queue = enumerate(people)

        async def send_orders() -> None:
            http = HttpClient(self.target, timeout_s=self.patience_s)
            try:
                for _, person in queue:
                    await self._get_ticket(http, person)
            finally:
                await http.close()

        async def browse() -> None:
            for number, person in queue:
                with closing(Browser(site, number, LANGUAGES, log=None)) as browser:
                    await self._get_ticket(browser, person)

        with suppress(TimeoutError):
            async with asyncio.timeout(self.patience_s), asyncio.TaskGroup() as tasks:
                for _ in range(at_once):
                    tasks.create_task(send_orders() if uses_api else browse())

    async def _get_ticket(self, client: HttpClient | Browser, person: Person) -> None:
        began_s = time.monotonic()
        while True:
            try:
                has_ticket = await self._try(client, person)
            except (ErrorPage, ConnectionLost, ClientError) as error:
                self.errors[str(error)] += 1
                await asyncio.sleep(_RETRY_PAUSE_S)
            else:
                (self.tickets if has_ticket else self.sold_out)[person.email] = time.monotonic() - began_s
                return

    async def _try(self, client: HttpClient | Browser, person: Person) -> bool:
        if isinstance(client, Browser):
            return await self.event.buy(client, person)
        await self.event.order(client, person)
        return True
