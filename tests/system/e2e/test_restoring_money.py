"""Tests restoring a backup that lacks later payments and refunds, which a fake Stripe still has.

`veltrix restore` compares the data with the provider. Its verdict is OPEN while differences remain for the
organizer to resolve, and PASS afterwards. A ticket costs €25.
"""

from __future__ import annotations

import json
import shutil
from contextlib import closing

from tests.support.e2e.buyers import Buyer
from tests.support.e2e.running import ServerProcess, person, until
from tests.support.filling.provider import Provider, restored_provider
from tests.support.paths import RELEASED
from tests.support.released.stored import Release

ONLINE = {"payment": {"online": {}}, "refund_steps": [{"hours": 24, "percent": 80}]}


def use_provider(platform: ServerProcess, provider: Provider) -> None:
    platform.settings |= {f"VELTRIX_PAYMENTS_{name}_URL": provider.url for name in ("STRIPE", "MOLLIE")}


async def buy(client: Buyer, event: str, number: int):
    """Buy a ticket, and return the registration's path, the payment id and the provider's payment.

    `number` selects the sample person. Here and in the tests, it also gives a request its idempotency key.
    """
    stripe = client.double
    order = await client.request("POST", f"/v1/events/{event}/registrations", person(number), number=number)
    path = f"/v1/registrations/{order['registration']['id']}"
    payment = await client.until(f"{path}/online-payments", lambda body: body["url"], {}, method="POST")
    checkout_id = payment["url"].rpartition("/")[2]
    assert stripe.pay(checkout_id)
    await client.until(path, lambda body: body["registration"]["status"] == "confirmed")
    return path, payment["id"], stripe.payments[checkout_id]


async def test_the_restore_passes_only_once_the_money_is_settled(platform: ServerProcess, tmp_path) -> None:
    """The report names the unknown payer and the refunded ticket. A later refund sends only the remainder."""
    with closing(Provider()) as stripe:
        use_provider(platform, stripe)
        await platform.stop()
        await platform.start()
        key = await platform.key()
        client = Buyer(platform, stripe, key)
        event = await platform.open_event(key, **ONLINE)
        account = {"provider": "stripe", "secret": stripe.secret, "notice_secret": stripe.signing_secret}
        await client.request("PUT", "/v1/payment-account", account)
        known_path, known_payment, known_checkout = await buy(client, event, 1)
        assert (await platform.run("backup", str(tmp_path / "backups")))[0] == 0
        # The backup lacks the following purchase, and the refund of €2.50 to the first buyer.
        _, _, lost_checkout = await buy(client, event, 2)
        await client.request(
            "POST", f"{known_path}/refunds", {"payment": known_payment, "amount_minor": 250}, number=100
        )
        await until(lambda: bool(known_checkout.refunds), "the refund")
        await platform.stop()
        shutil.rmtree(platform.directory)

        (backup,) = (tmp_path / "backups").iterdir()
        code, out = await platform.run("restore", "--from", str(backup))
        assert code == 0
        assert "PASS:" not in out
        assert "VERDICT OPEN: the services can be started" in out
        assert "took over 0 payments and 1 refunds" in out
        assert "Card Holder <person2@example.org> paid €25.00" in out
        assert f"pi_{lost_checkout.id}" in out
        assert "Person 1 <person1@example.org> was refunded €2.50 for a ticket that is still valid" in out
        assert not platform.mails("person2@")

        await platform.start()
        _, out = await platform.run("doctor", "--no-canary", "--url", platform.url)
        assert "unaccounted money: 2 item(s) of acme" in out
        assert "paused sales: 1 item(s) of acme" in out
        code, out = await platform.run("payments", "check", "--data", str(platform.directory), "--json")
        kinds = sorted(item["kind"] for item in json.loads(out)["open_items"])
        assert (code, kinds) == (1, ["paused_sales", "refunded_ticket", "unknown_payment"])
        code, out = await platform.run("restore", "--check")
        assert code == 1
        assert "person2@example.org" in out
        assert "VERDICT OPEN" in out
        assert (await platform.run("restore", "--check", "--new-log"))[0] == 2  # incompatible options
        # Resolve the items: cancel and refund the ticket, refund the unknown payer, and resume sales.
        await client.request("POST", f"{known_path}/cancel", {}, number=101)
        await client.request("POST", f"{known_path}/money-returns", {}, number=102)
        await until(lambda: known_checkout.refunded == 2500, "the rest of the refund")
        (item,) = (await client.request("GET", "/v1/unaccounted-payments"))["items"]
        await client.request("POST", f"/v1/unaccounted-payments/{item['id']}/settle", {"action": "refund"})
        await client.until(known_path, lambda body: body["registration"]["payment"]["paid_minor"] == 0)
        assert (known_checkout.refunds[0].amount, lost_checkout.refunded) == (250, 2500)
        await client.request("POST", "/v1/restore/resolve", {"resume_sales": [event]})
        assert await platform.run("payments", "check") == (0, "Compared 2 payments: no differences.\n")
        code, out = await platform.run("restore", "--check", "--json")
        assert (code, json.loads(out)["verdict"]) == (0, "PASS")
        await platform.stop()
        code, out = await platform.run("restore", "--json")
        assert (code, json.loads(out)["verdict"]) == (0, "PASS")
        assert (await platform.run("audit"))[0] == 0


async def test_restore_reconciles_payments_and_refunds_of_an_earlier_release(tmp_path) -> None:
    release = Release(RELEASED / "0.7.0")
    platform = ServerProcess(tmp_path / "data")
    platform.directory.mkdir(mode=0o700)
    release.unpack_embedded(platform.directory)
    with restored_provider(release.provider_state("embedded")) as stripe:
        use_provider(platform, stripe)
        paid = [checkout for checkout in stripe.payments.values() if checkout.state == "complete"]
        stripe.refund_in_dashboard(
            next(checkout.id for checkout in paid if not (checkout.refunds or checkout.disputed)), 100
        )
        report = json.loads((await platform.run("restore", "--json"))[1])
        assert report["counts"] == {"payments": len(paid), "payments_taken_over": 0, "refunds_taken_over": 1}
        kinds = {item["kind"] for item in report["open_items"]}
        assert report["can_start"] is True
        assert kinds & {"not_compared", "unknown_payment", "excess_refund"} == set()
        assert not stripe.refused_changes
