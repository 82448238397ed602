"""Tests payments during races, long outages and a restore, on a cluster with two processes of each service.

`double` is a fake Stripe. A ticket costs 2000 cents, of which a cancellation refunds 1600. A course is a
series of dates sold together: four dates cost 8000 and refund 6400. An order has one secret link per date.
`make test-outages` runs these tests with three nodes each of Kafka, PostgreSQL and etcd.
"""

import asyncio
import secrets
import shutil
import tempfile
from collections import Counter
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import httpx2
import pytest

from tests.payment_doubles import stripe
from tests.support.cluster import backups
from tests.support.cluster.selling import ClusterShop, run_veltrix
from tests.support.engines import unavailable
from tests.support.observability.prometheus_server import Prometheus
from tests.support.observability.troubles import (
    ALERTS,
    FaultInjectingShop,
    FaultyStripe,
    seconds_until_alerts,
)
from veltrix.lab.cluster.local import LocalCluster
from veltrix.lab.cluster.monitoring import Monitoring
from veltrix.lab.cluster.plan import Profile
from veltrix.lab.cluster.tools import EngineMissing
from veltrix.lab.rehearsal.shop import Shop
from veltrix.ops.setup.cluster_files.topology import SERVICES, Kind

pytestmark = pytest.mark.slow

OUTAGE_S = 400
TIMEOUT_S = 240


@pytest.fixture(scope="module")
def double():
    fake_stripe = FaultyStripe(prompt=True)
    yield fake_stripe
    fake_stripe.close()


@pytest.fixture(scope="module")
def cluster(request, engine_tools, double):
    directory = Path(tempfile.mkdtemp(prefix="veltrix-test-money-", dir="/var/tmp"))
    profile = Profile(request.config.getoption("--cluster-profile"))
    try:
        local_cluster, _ = LocalCluster.create(directory, engine_tools, profile, services=2)
    except EngineMissing as missing:
        shutil.rmtree(directory)
        unavailable(missing)
    local_cluster = replace(local_cluster, variables={"VELTRIX_PAYMENTS_STRIPE_URL": double.url})
    try:
        local_cluster.up()
        assert Monitoring(local_cluster).up(lambda *_: None) == []
        yield local_cluster
    finally:
        Monitoring(local_cluster).down()
        local_cluster.down()
        local_cluster.remove()
        shutil.rmtree(directory, ignore_errors=True)


@pytest.fixture(scope="module")
def key(cluster):
    _, created = run_veltrix(
        cluster, "key", "create", "--organizer", "acme", "--scope", "write", "--scope", "admin"
    )
    return created["key"]


@pytest.fixture
async def cluster_shop(cluster, double, key):
    """A shop on the cluster, connected to the fake Stripe. The audit must pass after the test."""
    urls = [f"http://{node.endpoint('http')}" for node in cluster.plan.nodes_of(Kind.REGISTRATION)]
    double.endpoint = f"{urls[0]}/payment-notices/stripe/acme"
    async with httpx2.AsyncClient(trust_env=False) as client:
        sale = ClusterShop(cluster, double, Shop(client, urls, key, TIMEOUT_S))
        await sale.shop.connect_stripe(stripe.KEY, double.signing_secret)
        yield sale
    _, audit = await sale.veltrix("audit")
    assert audit["verdict"] == "PASS", audit


async def pay_by_transfer_and_cancel(cluster_shop, link):
    shop, path = cluster_shop.shop, f"/v1/registrations/{await cluster_shop.id_of(link)}"
    payment = {"amount_minor": 2000, "source": "transfer", "reference": "1"}
    await shop.call("POST", f"{path}/payments", payment)
    await shop.call("POST", f"/v1/registrations/{link}/cancel", public=True)
    account = {"account_holder": "Buyer", "iban": "DE02120300000000202051"}
    await shop.call("PUT", f"{path}/refund-account", account)


async def issue_withheld_invoice(cluster_shop, link):
    """A recovered payment gets no invoice until the organizer issues it, because the buyer may have one."""
    assert not await cluster_shop.invoices(link)
    await cluster_shop.shop.call("POST", f"/v1/registrations/{await cluster_shop.id_of(link)}/invoices", {})
    assert await cluster_shop.invoices(link)


async def test_a_restore_accounts_for_money_in_flight(cluster_shop, tmp_path):
    """At backup time a checkout is open, an online refund is pending, and a bank refund is owed.

    Their buyers are "open", "pending" and "bank", and all three complete before the restore. Also after the
    backup, "partly" gets a partial refund, "leaving" cancels, and "lost" buys a ticket. This test must run
    first, so that no other test's payments are open.
    """
    cluster, shop, double = cluster_shop.cluster, cluster_shop.shop, cluster_shop.double
    event = await shop.open_event(capacity=100)
    links, payments = {}, {}

    async def buy(name):
        (links[name],) = await shop.order([event], f"{name}@example.org", invoice={})
        payments[name] = await cluster_shop.pay([links[name]])

    async def cancel(name):
        await shop.call("POST", f"/v1/registrations/{links[name]}/cancel", public=True)

    async def wait_for_refund(name, amount_minor):
        await cluster_shop.until(lambda: payments[name].refunded == amount_minor, f"{name} was not refunded")

    for name in ("partly", "leaving", "pending"):
        await buy(name)
    (links["open"],) = await shop.order([event], "open@example.org", invoice={})
    payments["open"] = await cluster_shop.open_checkout([links["open"]])
    (links["bank"],) = await shop.order([event], "bank@example.org", payment="transfer")
    await pay_by_transfer_and_cancel(cluster_shop, links["bank"])
    double.is_down = True
    await cancel("pending")
    await asyncio.to_thread(backups.back_up, cluster, tmp_path)

    double.is_down = False
    assert double.pay(payments["open"].id)
    await shop.wait_for_status("confirmed", [links["open"]])
    await buy("lost")
    partial_refund = {"payment": payments["partly"].sent["client_reference_id"], "amount_minor": 300}
    await shop.call(
        "POST", f"/v1/registrations/{await cluster_shop.id_of(links['partly'])}/refunds", partial_refund
    )
    await cancel("leaving")
    for name, amount_minor in {"partly": 300, "leaving": 1600, "pending": 1600}.items():
        await wait_for_refund(name, amount_minor)
    refund_file = await shop.call("POST", f"/v1/events/{event}/refund-files")
    await shop.call("POST", f"/v1/events/{event}/refund-files/{refund_file['id']}/sent")
    buyer_by_invoice = {
        number: name for name, link in links.items() for number in await cluster_shop.invoices(link)
    }

    await asyncio.to_thread(backups.restore_backup, cluster, tmp_path)
    double.forget_keys()
    code, report = await cluster_shop.veltrix("restore")
    assert (code, report["verdict"], report["audit"]) == (0, "OPEN", "PASS"), report
    assert "lost@example.org" in str(report["open_items"])
    await cluster_shop.apply_to_nodes(cluster.restart, *SERVICES)

    await shop.wait_for_status("confirmed", [links["open"]])
    assert (await shop.send_until_decided("POST", f"/v1/events/{event}/refund-files")).status_code == 409
    await shop.call("POST", "/v1/restore/resolve", {"resume_sales": [event]})
    await buy("later")
    for name in ("partly", "leaving"):
        await cancel(name)
    (lost,) = (await shop.call("GET", "/v1/unaccounted-payments"))["items"]
    assert (lost["kind"], lost["email"], lost["amount_minor"]) == (
        "unknown_payment",
        "lost@example.org",
        2000,
    )
    await shop.call("POST", f"/v1/unaccounted-payments/{lost['id']}/settle", {"action": "refund"})
    await shop.call("POST", f"/v1/events/{event}/transfer-refunds/confirm", {"sent": True})
    await wait_for_refund("lost", 2000)
    del links["lost"]

    async def ledger_agrees_with_provider():
        balances = {name: await shop.paid_minor([link]) for name, link in links.items()}
        return balances == {"bank": 400} | {
            name: 2000 - payments[name].refunded for name in links.keys() - {"bank"}
        }

    for name in ("partly", "leaving", "pending"):
        await wait_for_refund(name, 1600)
    await shop.poll_until(ledger_agrees_with_provider, "ledger and provider did not agree")
    await issue_withheld_invoice(cluster_shop, links["open"])
    for name, link in links.items():
        assert {buyer_by_invoice.get(number, name) for number in await cluster_shop.invoices(link)} <= {name}
    assert await cluster_shop.invoices(links["later"])

    await cluster_shop.apply_to_nodes(cluster.stop, *SERVICES)
    code, report = await cluster_shop.veltrix("restore")
    await cluster_shop.apply_to_nodes(cluster.restart, *SERVICES)
    assert (code, report["verdict"]) == (0, "PASS"), report["open_items"]


async def test_the_first_requests_after_a_start_get_the_current_rules(cluster_shop):
    """Only the current rules mail a ticket to an attendee who has a separate address."""
    shop = cluster_shop.shop
    event = await shop.open_event(capacity=100, seats_per_registration=2)
    await cluster_shop.apply_to_nodes(cluster_shop.cluster.restart, Kind.REGISTRATION)
    friends = [f"friend{number}@example.org" for number in range(12)]
    await asyncio.gather(*(shop.call("GET", f"/v1/events/{event}", public=True) for _ in friends))

    async def buy_with(friend):
        seats = [
            {"category": "ticket"},
            {"category": "ticket", "attendee": {"name": "Friend", "email": friend}},
        ]
        body = {"contact": {"name": "Buyer", "email": f"of-{friend}"}, "seats": seats, "payment": "online"}
        order = await shop.call("POST", f"/v1/events/{event}/registrations", body, public=True)
        await cluster_shop.pay([order["link"]])

    await asyncio.gather(*map(buy_with, friends))
    await cluster_shop.until(
        lambda: all(map(cluster_shop.mails_to, friends)), "not all friends got their ticket"
    )


async def test_a_course_sells_all_its_seats_in_a_rush(cluster_shop):
    """24 people book four occurrences with 8 seats at once, and nobody is refused while seats stay free."""
    shop = cluster_shop.shop
    for run in range(4):
        course = await shop.open_series(occurrences=4, capacity=8, only_together=True)
        orders = (
            shop.request_order(course, f"rush{run}-{n}@example.org", payment="transfer") for n in range(24)
        )
        responses = await asyncio.gather(*orders)
        assert Counter(response.status_code for response in responses) == {200: 8, 409: 16}
        seats = [await shop.call("GET", f"/v1/events/{event}/seats") for event in course]
        assert [counts["pools"][0]["free"] for counts in seats] == [0] * 4


async def test_a_repeated_rebooking_gets_the_same_result(cluster_shop):
    """Both requests of a double click succeed, and together they take one seat."""
    shop = cluster_shop.shop
    events = await shop.open_series(occurrences=3, capacity=100, changeable_until=24)
    for number, gap_s in enumerate((0.0, 0.02, 0.05, 0.1, 0.2, 0.4)):
        (link,) = await shop.order(events[:1], f"twice{number}@example.org", payment="transfer")

        async def rebook(after_s, link=link):
            await asyncio.sleep(after_s)
            return await shop.call(
                "POST", f"/v1/registrations/{link}/other-dates", {"event": events[2]}, public=True
            )

        first, second = await asyncio.gather(rebook(0), rebook(gap_s))
        assert first["link"] == second["link"]
        assert await shop.statuses([link]) == ["cancelled"]
    assert (await shop.call("GET", f"/v1/events/{events[2]}/seats"))["pools"][0]["free"] == 100 - 6


async def test_each_payment_fault_fires_an_alert_within_five_minutes(cluster_shop, key, record_property):
    """Refunds fail, webhooks are refused, the provider is down, and a job waits for processing."""
    cluster, shop = cluster_shop.cluster, cluster_shop.shop
    prometheus = Prometheus(Monitoring(cluster).status()[0].url)
    course = await shop.order(
        await shop.open_series(occurrences=4, capacity=100, only_together=True), "stalled@example.org"
    )
    await cluster_shop.pay(course)
    url = f"http://{cluster.plan.nodes_of(Kind.REGISTRATION)[0].endpoint('http')}"

    def stall_a_job():
        cluster.kill(cluster.plan.nodes_of(Kind.PROCESSING))
        path = f"{url}/v1/registrations/{course[0]}/dates/cancel"
        assert httpx2.post(path, timeout=75, trust_env=False).status_code == 503

    with closing(FaultInjectingShop(url, key, cluster_shop.double)) as faulty_shop:
        faulty_shop.sell_normally()
        assert not any(map(prometheus.query, ALERTS.values()))
        try:
            record_property(
                "alerts after s", seconds_until_alerts(prometheus, faulty_shop.provoke_all(stall_a_job))
            )
            _, top = await cluster_shop.veltrix("top", "--interval", "1")
            assert "Stripe does not answer" in str(top["problems"])
            assert "work is stalled" in str(top["problems"])
            code, doctor = await cluster_shop.veltrix("doctor", "--no-canary")
            assert code != 0
            assert "the provider does not answer" in str(doctor)
            assert "stalled work of" in str(doctor)
        finally:
            faulty_shop.recover()
            await cluster_shop.apply_to_nodes(cluster.restart, Kind.PROCESSING)
    await shop.wait_for_status("cancelled", course)


async def test_work_that_began_in_a_long_outage_is_finished(cluster_shop):
    """Each request is sent once while processing is down.

    A later retry with its idempotency key returns the result.
    """
    shop = cluster_shop.shop
    course = await shop.open_series(occurrences=4, capacity=100, only_together=True)
    rebookable_dates = await shop.open_series(occurrences=3, capacity=100, changeable_until=24)
    cancelled_links = await shop.order(course, "leaving@example.org", invoice={})
    refunded_payment = await cluster_shop.pay(cancelled_links)
    bank_transfer_links = await shop.order(course, "transferring@example.org", payment="transfer")
    (rebooked_link,) = await shop.order(rebookable_dates[:1], "moving@example.org", invoice={})
    await cluster_shop.pay([rebooked_link])
    checkout_links = await shop.order(course, "paying@example.org", invoice={})
    checkout = await cluster_shop.open_checkout(checkout_links)
    transfer = {"amount_minor": 8000, "reference": "statement 1"}
    requests = [
        (f"/v1/registrations/{cancelled_links[0]}/dates/cancel", None, True),
        (
            f"/v1/registrations/{await cluster_shop.id_of(bank_transfer_links[0])}/dates/payments",
            transfer,
            False,
        ),
        (f"/v1/registrations/{rebooked_link}/other-dates", {"event": rebookable_dates[2]}, True),
    ]
    keys = {path: secrets.token_hex(16) for path, _, _ in requests}

    async def send_all():
        sent = (
            shop.send("POST", path, body, public=public, key=keys[path]) for path, body, public in requests
        )
        return await asyncio.gather(*sent)

    await cluster_shop.apply_to_nodes(cluster_shop.cluster.kill, Kind.PROCESSING)
    assert cluster_shop.double.pay(checkout.id)
    undecided, _ = await asyncio.gather(send_all(), asyncio.sleep(OUTAGE_S))
    assert {response.status_code for response in undecided} <= {202, 503}
    await cluster_shop.apply_to_nodes(cluster_shop.cluster.restart, Kind.PROCESSING)

    async def has_transfer():
        return await shop.paid_minor(bank_transfer_links) == 8000

    await shop.wait_for_status("cancelled", [*cancelled_links, rebooked_link])
    await shop.wait_for_status("confirmed", checkout_links)
    await shop.poll_until(has_transfer, "the transfer was not booked")
    await cluster_shop.until(lambda: refunded_payment.refunded == 6400, "the course was not refunded")
    cancelled, recorded, rebooked = await send_all()
    assert all(response.is_success for response in (cancelled, recorded, rebooked))
    assert cancelled.json()["given_up"]
    assert await shop.paid_minor(bank_transfer_links) == 8000
    assert await shop.statuses([rebooked.json()["link"]]) == ["confirmed"]
    assert await shop.paid_minor([rebooked.json()["link"]]) == 2000
    assert refunded_payment.refunded == 6400
    assert "failed" not in {job["status"] for job in (await shop.call("GET", "/v1/jobs"))["items"]}
