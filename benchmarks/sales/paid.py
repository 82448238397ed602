"""A timed sale: everybody has the form open, orders at the same moment, and pays online.

The provider is a double that enforces rate limits, and mails go out by SMTP.
"""

import asyncio
import re
import time
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass
from pathlib import Path
from random import Random
from statistics import median
from typing import Any, NamedTuple

from benchmarks.events import create_filled_event, request_json
from benchmarks.notify_sinks import SmtpSink
from benchmarks.servers import veltrix
from tests.payment_doubles.mollie import MollieDouble
from tests.payment_doubles.stripe import StripeDouble
from veltrix.app.process import raise_file_limit
from veltrix.lab.browsers.browser import MAX_WAIT_S, Browser, Site, Step
from veltrix.lab.browsers.connection import Network
from veltrix.lab.browsers.costs import ProcessTree
from veltrix.lab.browsers.pages import Page, Result
from veltrix.lab.browsers.visit import Visit, Visitor, VisitorSettings
from veltrix.lab.load.client import HttpClient, Target
from veltrix.lab.load.event import find_event

PROVIDERS: Mapping[str, tuple[Any, str, int]] = {
    "stripe": (StripeDouble, "rk_live_1", 100),
    "stripe-test": (StripeDouble, "rk_test_1", 25),
    "mollie": (MollieDouble, "live_1", 32),
}
"""The test double, API key and rate limit (requests per second) of each provider."""
_PER_ENDPOINT = 25
_PAYING_S = 2.0
_WARM_UP_BUYERS = 5
_HOST = "tickets.example.org"  # Mollie sends no webhooks to a local address
_RECIPIENT = re.compile(rb"RCPT TO:<([^>]+)>")
_EVENT = {
    "categories": [{"key": "std", "pools": ["all"], "price": {"amount_minor": 2500, "currency": "EUR"}}],
    "payment": {"online": {}},
}


class Sale(NamedTuple):
    buyers: int
    provider: str
    latency_s: float
    directory: Path | None
    settings: Mapping[str, str]


class Shop(NamedTuple):
    """A server or a cluster, with an organizer's API key and the CPU time that its processes have used."""

    url: str
    key: str
    cpu_s: Callable[[], float]


class Doubles(NamedTuple):
    """The provider and the mail server, with the settings that connect a shop to them."""

    provider: Any
    mailed_s: dict[str, float]
    settings: dict[str, str]


@dataclass(frozen=True)
class Comparison:
    """The figures of each round, by version."""

    rounds: dict[str, list[dict[str, float]]]

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        return [
            (f"{version}: {label}", f"{median(figures[label] for figures in rounds):.1f}", "")
            for version, rounds in self.rounds.items()
            for label in rounds[0]
        ]


class _Mailbox(SmtpSink):
    def __init__(self, mailed_s: dict[str, float]) -> None:
        self._mailed_s = mailed_s

    def data_received(self, data: bytes) -> None:
        if recipient := _RECIPIENT.search(data):
            self._mailed_s[recipient[1].decode()] = time.monotonic()
        super().data_received(data)


class _PayingBrowser(Browser):
    """Pays when it is sent to the provider, and returns after the provider's webhook."""

    provider: Any
    target: Target
    paid_s = 0.0

    async def open(self, step: Step, address: str, form: str | None = None, headers: str = "") -> Page | None:
        page = await super().open(step, address, form, headers)
        if page is None:
            await asyncio.sleep(_PAYING_S)
            payment = self.provider.payments[self.address.rpartition("/")[2]]
            assert self.provider.pay(payment.id)
            self.paid_s = time.monotonic()
            url, signature, body = self.provider.notices.pop()
            client = HttpClient(self.target)
            while True:  # providers repeat a webhook that failed
                if (await client.request("POST", url.partition(_HOST)[2], body, signature)).status < 500:
                    break
                await asyncio.sleep(_PAYING_S)
            await client.close()
            return await super().open(step, payment.sent.get("success_url") or payment.sent["redirectUrl"])
        return page


async def compare(sale: Sale, against: Sequence[Path], rounds: int, log: Callable[[str], None]) -> Comparison:
    """Run the sale on this version and the others in turn, each time on a new server."""
    raise_file_limit()
    comparison = Comparison({})
    for number in range(1, rounds + 1):
        for checkout in (None, *against):
            version = checkout.name if checkout else "paid sale"
            comparison.rounds.setdefault(version, []).append(await _measure(sale, checkout))
            log(f"{version}, round {number}: {sale.buyers:,} buyers have their ticket")
    return comparison


async def _measure(sale: Sale, checkout: Path | None) -> dict[str, float]:
    async with running_doubles(sale.provider, sale.latency_s, "bench") as doubles:
        with veltrix(sale.directory, "paid", {**doubles.settings, **sale.settings}, checkout) as server:
            assert server.platform is not None
            key = server.platform.new_key("bench", ("write", "admin"))
            shop = Shop(server.url, key, ProcessTree(server.pid).cpu_s)
            await sell(shop, doubles, "warming", _WARM_UP_BUYERS)
            return await sell(shop, doubles, "sale", sale.buyers)


@asynccontextmanager
async def running_doubles(provider_name: str, latency_s: float, organizer: str) -> AsyncIterator[Doubles]:
    double, secret, per_second = PROVIDERS[provider_name]
    provider, mailed_s = double(per_second, per_endpoint=_PER_ENDPOINT), dict[str, float]()
    provider.secret, provider.latency_s = secret, latency_s
    provider.endpoint = f"http://{_HOST}/payment-notices/{provider.name}/{organizer}"
    smtp = await asyncio.get_running_loop().create_server(lambda: _Mailbox(mailed_s), "127.0.0.1", 0)
    settings = {
        f"VELTRIX_PAYMENTS_{provider.name.upper()}_URL": provider.url,
        "VELTRIX_HTTP_PUBLIC_URL": f"http://{_HOST}",
        "VELTRIX_NOTIFICATION_CHANNEL": "smtp",
        "VELTRIX_NOTIFICATION_SENDER": "tickets@example.org",
        "VELTRIX_SMTP_HOST": "127.0.0.1",
        "VELTRIX_SMTP_PORT": str(smtp.sockets[0].getsockname()[1]),
        "VELTRIX_SMTP_SECURITY": "none",
        "VELTRIX_SMTP_HELLO_NAME": _HOST,
    }
    with closing(provider), closing(smtp):
        yield Doubles(provider, mailed_s, settings)


async def sell(shop: Shop, doubles: Doubles, slug: str, buyers: int) -> dict[str, float]:
    """Sell the tickets of a new event, and return the sale's figures."""
    target, provider, mailed_s = Target.of(shop.url), doubles.provider, doubles.mailed_s
    organizer = HttpClient(target, shop.key)
    await request_json(organizer, "PUT", "/v1/payment-account", provider.account)
    event = await find_event(organizer, await create_filled_event(organizer, slug, 0, _EVENT))
    await organizer.close()
    forms, began_s, cpu_s, opened_s = asyncio.Barrier(buyers), 0.0, 0.0, list[float]()

    async def wait_for_start(step: Step) -> None:
        nonlocal began_s, cpu_s
        if step is Step.ORDER and not began_s and await forms.wait() == 0:
            began_s, cpu_s = time.monotonic(), shop.cpu_s()

    def note_checkout(request: Any, step: str) -> None:
        if request.idempotency_key and step == "after":  # checks of the account have no idempotency key
            opened_s.append(time.monotonic())

    site = Site(Network([target], MAX_WAIT_S), _HOST, frozenset({_HOST}), wait_for_start)
    habits = VisitorSettings(slug, Random(slug), 0.0, None, None)
    provider.on_step, provider.received_requests = note_checkout, []

    async def buy(number: int) -> float:
        visit = Visit(number, event, "en", 1, "std", is_impatient=False)
        browser = _PayingBrowser(site, number, "en", None)
        browser.provider, browser.target = provider, target
        await Visitor(visit, browser, habits).run()
        assert visit.result is Result.TICKET, (visit.result, visit.detail)
        assert visit.person is not None
        while mailed_s.get(visit.person.email, 0.0) < browser.paid_s:  # noqa: ASYNC110 - the time is noted
            await asyncio.sleep(0.5)
        return mailed_s[visit.person.email] - browser.paid_s

    async with asyncio.timeout(MAX_WAIT_S):
        waits_s = await asyncio.gather(*map(buy, range(buyers)))
    assert len(opened_s) == buyers, "everybody has one checkout"
    return {
        "everybody has a ticket after, s": max(mailed_s.values()) - began_s,
        "checkouts a second": (buyers - 1) / (opened_s[-1] - opened_s[0]),
        "from payment to ticket mail, median, s": median(waits_s),
        "from payment to ticket mail, longest, s": max(waits_s),
        "CPU from order to ticket mail, ms": (shop.cpu_s() - cpu_s) / buyers * 1000,
        "provider requests for each buyer": len(provider.received_requests) / buyers,
        "requests refused with 429": provider.rate_limited_count,
    }
