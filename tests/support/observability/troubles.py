"""Provokes refund, webhook, provider and job failures on a running platform, and waits for their alerts.

with closing(FaultyStripe(prompt=True)) as stripe:  # the platform's payments.stripe_url is stripe.url
    with closing(FaultInjectingShop(url, key, stripe)) as shop:
        shop.sell_normally()
        began_s = shop.provoke_all(lambda: plant_stalled_jobs(config))
        print(seconds_until_alerts(Prometheus(prometheus_url), began_s))
        shop.recover()
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Mapping
from itertools import count
from typing import Any
from urllib.error import HTTPError

import httpx

from tests.payment_doubles.double import Refused
from tests.payment_doubles.stripe import KEY, StripeDouble
from tests.support.e2e.running import EVENT, key_of, person
from tests.support.observability.prometheus_server import Prometheus, until
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.config import Config
from veltrix.foundation.jobs.runner import KIND, Job
from veltrix.foundation.records.store import RecordStore
from veltrix.ops.stores import documents, links_signer
from veltrix.ports.access import Scope

BUYERS = 10
ALERTS = {
    "refunds fail": 'ALERTS{alertname="VeltrixRefundsFail", alertstate="firing"}',
    "webhooks are refused": 'ALERTS{alertname="VeltrixProviderWebhooksRefused", alertstate="firing"}',
    "the provider is down": 'ALERTS{alertname="VeltrixProviderFails", alertstate="firing"}',
    "payments stall": 'ALERTS{alertname="VeltrixWorkStalled", alertstate="firing", kind="payment"}',
    "jobs stall": 'ALERTS{alertname="VeltrixWorkStalled", alertstate="firing", kind="job"}',
}
ALERT_TIMEOUT_S = 300.0


class FaultyStripe(StripeDouble):
    """A fake Stripe with switchable failures. While `prompt` is set, it sends its webhooks immediately."""

    is_down = False
    refuses_refunds = False

    def answer(self, request):
        """Handle any API request, and return the HTTP status and the body."""
        return (503, {}) if self.is_down else super().answer(request)

    def do(self, request):
        """Execute a request that `answer` has accepted."""
        if self.refuses_refunds and (request.method, request.path_segments) == ("POST", ["refunds"]):
            raise Refused(400, {"error": {"code": "balance_insufficient"}})
        return super().do(request)

    def notify(self, *webhooks):
        """Send webhooks, continuing after a rejected one as Stripe does."""
        for webhook in webhooks or tuple(self.notices):
            try:
                super().notify(webhook)
            except HTTPError as error:
                error.close()


class FaultInjectingShop:
    """An organizer with an event that is paid at `stripe`, which must send its webhooks promptly."""

    def __init__(self, url: str, key: str, stripe: FaultyStripe, organizer: str = "acme") -> None:
        self._stripe = stripe
        self._http = httpx.Client(base_url=url, timeout=60, trust_env=False)
        self._authorization = {"authorization": f"Bearer {key}"}
        self._numbers = count(900_000)  # for buyers and idempotency keys; high, to avoid the caller's numbers
        stripe.endpoint = f"{url}/payment-notices/stripe/{organizer}"
        account = {"provider": "stripe", "secret": KEY, "notice_secret": stripe.signing_secret}
        self._call("PUT", "/v1/payment-account", account)
        terms = {"slug": "troubles", "payment": {"online": {"minutes": 60}}}
        self.event = self._call("POST", "/v1/events", EVENT | terms)["id"]
        self._call("POST", f"/v1/events/{self.event}/open")

    def close(self) -> None:
        self._http.close()

    def sell_normally(self) -> None:
        """Generate traffic that must fire no alert: purchases, abandoned checkouts, refunds and junk
        webhooks.
        """
        purchases = [self.buy() for _ in range(BUYERS)]
        for _ in range(BUYERS):
            self._checkout(self._register())
        for purchase in purchases:
            assert self._refund(*purchase)["refunds"][0]["state"] != "failed"
        for path in ("/payment-notices/stripe/nobody", self._stripe.endpoint) * BUYERS:
            assert self._http.post(path, content=b"junk").status_code == 404

    def provoke_all(self, stall_jobs: Callable[[], None]) -> dict[str, float]:
        """Cause every failure in `ALERTS`, and return when each began, in monotonic seconds.

        `stall_jobs` is called last, so it may stop the processing service.
        """
        stripe = self._stripe
        began_s = {}
        purchases = [self.buy() for _ in range(BUYERS)]
        checkouts = [self._checkout(self._register()) for _ in range(2 * BUYERS)]
        unable_to_pay = [self._register() for _ in range(BUYERS)]

        stripe.refuses_refunds, began_s["refunds fail"] = True, time.monotonic()
        for purchase in purchases:
            self._refund(*purchase)
        path = f"/v1/events/{self.event}/online-payment-problems"
        until(lambda: len(self._call("GET", path)["items"]) == BUYERS, lambda: "refunds fail")

        stripe.prompt, stripe.signing_secret = False, "whsec_other"
        began_s["webhooks are refused"] = time.monotonic()
        self._pay_and_notify(checkouts[:BUYERS])

        stripe.prompt, stripe.signing_secret, stripe.is_down = True, StripeDouble.signing_secret, True
        began_s["the provider is down"] = began_s["payments stall"] = time.monotonic()
        for checkout in checkouts[BUYERS:]:
            self._pay(checkout)
        for registration in unable_to_pay:
            assert self._start_payment(registration)["url"] is None

        began_s["jobs stall"] = time.monotonic()
        stall_jobs()
        return began_s

    def try_to_pay(self) -> None:
        path = f"/v1/registrations/{self._register()}/online-payments"
        assert not self._http.post(path, json={}, headers=self._authorization).json().get("url")

    def recover(self) -> None:
        self._stripe.is_down = self._stripe.refuses_refunds = False

    def _call(self, method: str, path: str, body: object = None) -> Any:
        headers = self._authorization | {"idempotency-key": key_of(next(self._numbers))}
        response = self._http.request(method, path, json=body, headers=headers)
        assert response.status_code in (200, 201), response.text
        return response.json()

    def _register(self) -> str:
        body = person(next(self._numbers))
        return str(self._call("POST", f"/v1/events/{self.event}/registrations", body)["registration"]["id"])

    def _start_payment(self, registration: str) -> Any:
        return self._call("POST", f"/v1/registrations/{registration}/online-payments", {})

    def _checkout(self, registration: str) -> Any:
        until(lambda: self._start_payment(registration)["url"], lambda: f"a checkout for {registration}")
        return self._start_payment(registration)

    def _pay(self, checkout: Any) -> None:
        assert self._stripe.pay(checkout["url"].rpartition("/")[2])

    def _pay_and_notify(self, checkouts: list[Any]) -> None:
        for checkout in checkouts:
            self._pay(checkout)
        self._stripe.notify()

    def buy(self) -> tuple[str, str]:
        """Buy a ticket, and return the registration id and the payment id."""
        registration = self._register()
        checkout = self._checkout(registration)
        self._pay(checkout)
        path = f"/v1/registrations/{registration}/online-payments"
        until(
            lambda: [payment["state"] for payment in self._call("GET", path)["items"]] == ["paid"],
            lambda: f"the payment of {registration}",
        )
        return registration, checkout["id"]

    def _refund(self, registration: str, payment: str) -> Any:
        return self._call("POST", f"/v1/registrations/{registration}/refunds", {"payment": payment})


def plant_stalled_jobs(config: Config, organizer: str = "acme") -> None:
    """Store three rebooking jobs that stall forever, because their parameters are invalid.

    A cluster can instead stall jobs by stopping its processing service, which `veltrix serve` cannot do.
    """

    async def plant() -> None:
        async with documents(config) as store:
            jobs = RecordStore(store, links_signer(config), SystemEntropy(), KIND, Job)
            job = Job("series-date", {}, "key_troubles", [Scope.WRITE])
            now_ms = SystemClock().now_ms()
            for number in range(3):
                await jobs.add(jobs.new(organizer, f"job_{number:032d}", job, now_ms, due_ms=now_ms))

    asyncio.run(plant())


def seconds_until_alerts(prometheus: Prometheus, began_s: Mapping[str, float]) -> dict[str, int]:
    """Return the seconds until each failure fired its alert, and fail if one takes more than five minutes."""
    fired_s: dict[str, int] = {}

    def have_all_fired() -> bool:
        for trouble in began_s.keys() - fired_s.keys():
            waited_s = time.monotonic() - began_s[trouble]
            if prometheus.query(ALERTS[trouble]):
                fired_s[trouble] = round(waited_s)
            else:
                assert waited_s < ALERT_TIMEOUT_S, f"no alert that {trouble}; these have fired: {fired_s}"
        return fired_s.keys() == began_s.keys()

    until(have_all_fired, lambda: str(fired_s), timeout_s=2 * ALERT_TIMEOUT_S)
    return fired_s
