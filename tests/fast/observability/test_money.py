"""Tests that metrics, `veltrix top` and `veltrix doctor` report problems with payments, refunds and
background jobs.

The platform runs in memory against a fake Stripe server, whose webhooks the API calls payment notices. A
webhook is "refused" if it seems genuine but has the wrong signature, and "junk" if anybody could have sent
it. Work is stalled when it is long overdue.
"""

import json
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass

import pytest

from tests.payment_doubles.double import Refused
from tests.payment_doubles.stripe import KEY
from tests.support.clock import wall_clock
from tests.support.manual_clock import ManualClock
from tests.support.observability.samples import total
from tests.support.observability.troubles import FaultyStripe
from tests.support.payments.shop import (
    ONLINE_PAYMENT,
    create_held_order,
    eventually,
    start_online_payment,
    wait_for_status,
)
from tests.support.platform import Platform, new_idempotency_key, running_platform
from veltrix.adapters.payment_providers.stripe import Stripe
from veltrix.cli.top.scraping import Scrape, parse_metrics
from veltrix.cli.top.view import View
from veltrix.domain import limits
from veltrix.features.payments.online.webhook_monitor import WEBHOOK_REFUSAL_PERIOD_MS
from veltrix.foundation.jobs.runner import JobKind, NoProgress
from veltrix.foundation.web.problems import Problem
from veltrix.observability import catalogue
from veltrix.observability.logging import captured
from veltrix.observability.merged import MergedPage, values_of
from veltrix.observability.metrics import Metrics
from veltrix.ops.findings import State
from veltrix.ops.open_work import examine_documents
from veltrix.ports.access import ApiKey
from veltrix.ports.documents import Document
from veltrix.ports.errors import Unavailable

pytestmark = pytest.mark.extended

WEBHOOK_PATH = "/payment-notices/stripe/acme"


@dataclass
class Shop:
    """A running platform with an event that accepts Stripe payments."""

    platform: Platform
    stripe: FaultyStripe
    metrics: Metrics
    event: str

    async def checkout(self, name):
        registration, link = await create_held_order(self.platform, self.event, name)
        return registration, await start_online_payment(self.platform, link)

    async def pay(self, checkout):
        """Pay the checkout, deliver its webhook and return the response status."""
        assert self.stripe.pay(checkout["url"].rpartition("/")[2])
        _, headers, body = self.stripe.notices.pop()
        return (await self.platform.public.post(WEBHOOK_PATH, headers=headers, content=body)).status_code

    async def buy_and_refund(self, name):
        registration, checkout = await self.checkout(name)
        await self.pay(checkout)
        await wait_for_status(self.platform, registration, "confirmed")

        async def is_refunded():
            response = await self.platform.organizer.post(
                f"/v1/registrations/{registration}/refunds",
                json={"payment": checkout["id"]},
                headers={"idempotency-key": key},
            )
            return response.is_success and response.json()["refunds"][0]["state"] != "requested"

        key = new_idempotency_key()
        await eventually(is_refunded)
        return checkout["id"]

    def advance_clock(self, seconds):
        wall_clock.advance(seconds * 1000)

    async def metric_value(self, name, **labels):
        """Refresh the gauges, and return the sum of the metric's samples with these labels."""
        await self.platform.service.monitor.measure()
        return total(self.metrics, f"veltrix_{name}", **labels)

    async def wait_for_metric(self, expected, name, **labels):
        async def has_value():
            return await self.metric_value(name, **labels) == expected

        await eventually(has_value)

    async def top_problems(self):
        """Return the problems that `veltrix top` shows."""
        await self.platform.service.monitor.measure()
        page = Scrape(
            "http://house", at_s=0.0, samples=parse_metrics(self.metrics.page()[0].decode()), problems=[]
        )
        return [row["problem"] for row in View().frame([page], "now").problems]

    async def doctor_problems(self):
        """Return {check name: (state, message)} for the checks of `veltrix doctor` that are not OK."""
        results = await examine_documents(self.platform.documents, self.platform.signer, self.platform.clock)
        return {
            result.name: (result.state, result.said) for result in results if result.state is not State.OK
        }


@asynccontextmanager
async def running_shop():
    stripe = FaultyStripe()
    metrics = Metrics()
    provider = Stripe(stripe.url, metrics)
    with closing(stripe):
        async with running_platform(payment_providers={"stripe": provider}, meters=metrics) as platform:
            await platform.wait_for_rules_adoption()
            account = {"provider": "stripe", "secret": KEY, "notice_secret": stripe.signing_secret}
            assert (await platform.organizer.put("/v1/payment-account", json=account)).is_success
            yield Shop(platform, stripe, metrics, await platform.open_event(**ONLINE_PAYMENT))
        await provider.close_connections()


async def test_a_healthy_shop_has_no_problems():
    """A buyer is refunded, another abandons the checkout, and strangers post junk."""
    async with running_shop() as shop:
        await shop.buy_and_refund("Ada")
        await shop.checkout("Bob")
        guess = json.dumps({"client_reference_id": "pay_" + "0" * 32})
        with captured() as lines:
            for path in (WEBHOOK_PATH, "/payment-notices/stripe/nobody", "/payment-notices/other/acme"):
                assert (await shop.platform.public.post(path, content=guess)).status_code == 404
        assert [line for line in lines if line["level"] != "debug"] == []
        await shop.platform.service.foundation.journal.catch_up()
        webhooks = [
            await shop.metric_value("provider_webhooks_total", outcome=name) for name in ("accepted", "junk")
        ]
        assert webhooks == [1, 3]
        assert await shop.metric_value("provider_requests_total", provider="stripe", outcome="ok") > 3
        assert await shop.metric_value("journal_checks_total", outcome="balanced") >= 2
        assert await shop.top_problems() == []
        assert await shop.doctor_problems() == {}
        shop.advance_clock(limits.STALLED_AFTER_S + 30)
        await shop.wait_for_metric(0, "oldest_due_seconds", kind="payment")


async def test_failed_refunds_count_once_and_stay_until_they_are_resolved():
    """The gauge is read from the store, so a restart does not hide failed refunds."""
    async with running_shop() as shop:
        shop.stripe.refuses_refunds = True
        with captured() as lines:
            payments = [await shop.buy_and_refund(name) for name in ("Ada", "Bob")]
            await shop.wait_for_metric(2, "refunds_unresolved", age="hour")
        assert [line["organizer"] for line in lines if line["message"] == "refund_failed"] == ["acme"] * 2
        assert await shop.top_problems() == ["failed refunds are unresolved: 2"]
        state, message = (await shop.doctor_problems())["failed refunds of acme"]
        assert state is State.WARNING and payments[0] in message and shop.event in message

        path = f"/v1/events/{shop.event}/online-payment-problems/{payments[0]}/dismiss"
        assert (await shop.platform.organizer.post(path, json={})).is_success
        shop.metrics.refunds_unresolved({})  # as after a restart
        for age, seconds in (("hour", 0), ("days", 3_600), ("older", 3 * 86_400)):
            shop.advance_clock(seconds)
            await shop.wait_for_metric(1, "refunds_unresolved", age=age)
        assert await shop.metric_value("refunds_unresolved") == 1
        assert await shop.metric_value("refunds_failed_total") == 2


async def test_refused_webhooks_are_counted_and_logged_once():
    async with running_shop() as shop:
        checkouts = [(await shop.checkout(name))[1] for name in ("Ada", "Bob", "Cy")]
        shop.stripe.signing_secret = "whsec_other"
        wall_clock.freeze()
        with captured() as lines:
            assert [await shop.pay(checkout) for checkout in checkouts] == [404] * 3
        (line,) = [line for line in lines if line["message"] == "provider_webhook_refused"]
        assert (line["level"], line["organizer"]) == ("warning", "acme")
        assert await shop.metric_value("provider_webhooks_total", outcome="refused") == 3
        assert "webhooks of a payment provider were refused" in (await shop.top_problems())[0]
        assert list(await shop.doctor_problems()) == ["refused webhooks of acme"]
        shop.advance_clock(2 * WEBHOOK_REFUSAL_PERIOD_MS // 1000)
        assert await shop.metric_value("provider_webhooks_refused_organizers") == 0


async def test_the_warning_ends_once_a_new_signing_secret_is_accepted():
    async with running_shop() as shop:
        refused, accepted = [(await shop.checkout(name))[1] for name in ("Ada", "Bob")]
        shop.stripe.signing_secret = "whsec_other"
        assert await shop.pay(refused) == 404
        account = {"provider": "stripe", "notice_secret": "whsec_other"}
        assert (await shop.platform.organizer.put("/v1/payment-account", json=account)).is_success
        assert list(await shop.doctor_problems()) == ["refused webhooks of acme"]
        assert await shop.pay(accepted) == 200
        assert list(await shop.doctor_problems()) == []


async def test_forged_webhook_with_a_real_payment_id_raises_no_alarm():
    async with running_shop() as shop:
        checkout = (await shop.checkout("Ada"))[1]
        (payment,) = (await shop.platform.organizer.get(f"/v1/events/{shop.event}/online-payments")).json()[
            "items"
        ]
        await shop.platform.public.post("/payment-notices/stripe/acme", content=payment["id"])
        assert await shop.pay(checkout) == 200
        await shop.platform.public.post("/payment-notices/stripe/acme", content=payment["id"])
        assert await shop.metric_value("provider_webhooks_total", outcome="junk") == 2
        assert list(await shop.doctor_problems()) == []


async def test_provider_outage_is_reported_until_recovery():
    async with running_shop() as shop:
        shop.stripe.is_down = True
        for name in ("Ada", "Bob", "Cy"):
            await shop.checkout(name)
        assert await shop.metric_value("provider_requests_total", provider="stripe", outcome="failed") >= 3
        assert (await shop.top_problems())[0].startswith("Stripe does not answer")
        shop.stripe.is_down = False
        shop.advance_clock(30)
        await shop.wait_for_metric(0, "provider_failing", provider="stripe")


async def test_payments_of_a_replaced_account_stall_only_for_a_day():
    """The key may only have been revoked, so the alert fires at first.

    It must end if the provider never recognizes the payments again.
    """
    async with running_shop() as shop:
        refunded = await shop.buy_and_refund("Ada")
        _, abandoned = await shop.checkout("Bob")

        def raise_not_found(_request):
            raise Refused(404, {"error": {"code": "resource_missing"}})

        shop.stripe.do = raise_not_found
        shop.advance_clock(600)

        async def is_stalled():
            shop.advance_clock(10)
            return "stalled work of acme" in await shop.doctor_problems()

        await eventually(is_stalled)
        shop.advance_clock(3 * 86_400)
        payments = shop.platform.service.features.online_payments

        async def are_done():
            records = [await payments.records.get("acme", name) for name in (refunded, abandoned["id"])]
            soon_ms = shop.platform.clock.now_ms() + 3_600_000
            return not any(0 < record.document.due_ms < soon_ms for record in records)

        await eventually(are_done)
        shop.advance_clock(limits.STALLED_AFTER_S + 1)
        assert [
            await shop.metric_value("oldest_due_seconds", kind=kind) for kind in ("payment", "refund")
        ] == [0, 0]


async def test_overdue_job_is_reported_as_stalled():
    """A job stays overdue if, for example, only a newer release knows its kind."""
    async with running_shop() as shop:
        await shop.platform.service.stop()
        due_ms = shop.platform.clock.now_ms() - 600_000
        await shop.platform.documents.add([Document("acme", "job", "job_1", b"", due_ms, due_ms=due_ms)])
        assert await shop.metric_value("oldest_due_seconds", kind="job") >= 600
        assert (await shop.top_problems())[0].startswith("work is stalled: job for 6")
        assert await shop.doctor_problems() == {
            "stalled work of acme": (State.FAILED, "job, for up to 10 min: job_1 (overdue)")
        }


async def test_a_refused_job_counts_as_failed_and_a_retried_one_as_stalled():
    """Retries do not reset a job's age."""

    async def refuse(_context):
        raise Problem("unknown_event")

    async def fail(_context):
        raise Unavailable("the disk")

    async with running_shop() as shop:
        runner = shop.platform.service.jobs
        key = ApiKey("key_1", "acme", frozenset(), "", created_ms=0)
        kinds = [JobKind(step.__name__, NoProgress, NoProgress, step) for step in (refuse, fail)]
        runner.register(*kinds)
        _, retried = [await runner.start(key, kind, NoProgress()) for kind in kinds]
        await shop.wait_for_metric(1, "jobs_failed_total")

        async def doctor_names_the_job():
            shop.advance_clock(10)
            return f"{retried.id} (unavailable)" in str(await shop.doctor_problems())

        await eventually(doctor_names_the_job)
        assert await shop.metric_value("oldest_due_seconds", kind="job") >= limits.STALLED_AFTER_S
        assert await shop.metric_value("jobs_failed_total") == 1


def test_provider_failing_gauge_expires_without_requests():
    """Another process may have seen the provider recover."""
    clock = ManualClock()
    metrics = Metrics(monotonic_s=clock.monotonic_s)
    for _ in range(limits.PROVIDER_FAILING_AFTER):
        assert total(metrics, "veltrix_provider_failing") == 0
        metrics.provider_request("mollie", "failed")
    assert total(metrics, "veltrix_provider_failing", provider="mollie") == 1
    clock.ms += round(limits.PROVIDER_FAILING_S * 1000) + 1
    assert total(metrics, "veltrix_provider_failing") == 0


def test_every_counter_starts_at_zero():
    """Otherwise `increase` would miss the first burst."""
    counters = {
        family.metric.name: {child.value for child in family.values()}
        for family in Metrics().read()
        if family.metric.group == catalogue.MONEY and family.metric.type is catalogue.Type.COUNTER
    }
    assert len(counters) == 5 and all(values == {0} for values in counters.values())


def test_store_gauges_are_not_summed_across_processes_but_counters_are():
    processes = {"first": Metrics(), "second": Metrics()}
    for metrics in processes.values():
        metrics.oldest_due("job", seconds=100)
        metrics.refunds_unresolved({"days": 2})
        metrics.gauge("journal_lag", 70)
        metrics.gauge("webhooks_refusing", 1)
        metrics.journal_checked(balanced=False)
    values = {name: values_of(metrics.read()) for name, metrics in processes.items()}
    merged_bodies = [MergedPage(Metrics(), tuple).render("", values)[0]]
    for bodies in (merged_bodies, [metrics.page()[0] for metrics in processes.values()]):
        pages = [
            Scrape(f"http://{index}", 0.0, parse_metrics(body.decode())) for index, body in enumerate(bodies)
        ]
        assert View().frame(pages, "now").money == {
            "oldest_due_s": {"job": 100},
            "failing_providers": [],
            "refunds_unresolved": 2,
            "organizers_with_refused_webhooks": 1,
            "journal_lag_s": 70,
            "journal_unbalanced": 2,
        }


def test_a_reactions_lag_is_the_longest_of_all_processes():
    processes = {"first": Metrics(), "second": Metrics()}
    processes["first"].reaction_lag("refunds", 50)
    processes["second"].reaction_lag("refunds", 80)
    values = {name: values_of(metrics.read()) for name, metrics in processes.items()}
    body, _ = MergedPage(Metrics(), tuple).render("", values)
    assert b'veltrix_reaction_lag_seconds{reaction="refunds"} 80' in body
