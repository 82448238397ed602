"""Tests of payments, refunds and disputes in the organizer console.

A ticket costs €25, and API amounts are in cents. A payment "question" is an unmatched bank payment. Money
paid for a cancelled order is "undecided" until the organizer keeps it or grants a refund (`money-returns`).

The form actions are "give_back" (refund online), "take_back" (undo a recorded payment), "enough" (waive the
amount due), "returned" (record a direct refund) and "dealt_with" (dismiss a problem). A browser's `send`
accepts any confirmation dialog and keeps its text in `confirmation`.
"""

from __future__ import annotations

import asyncio
import io
import re
import zipfile
from datetime import timedelta

import pytest
from python_calamine import CalamineWorkbook

from tests.support.console.browsing import running_console
from tests.support.console.money import figures
from tests.support.invoices.business import BANK, export_accounting
from tests.support.payments.questions import EventPaymentsClient
from tests.support.payments.refund_files import IBAN, RefundFileClient
from tests.support.payments.refunds import (
    BO,
    HALF_REFUND_TERMS,
    buy_online,
    cancel_as_attendee,
    fail_first_refund,
    wait_for_recorded_refund,
    wait_for_refund,
)
from tests.support.payments.shop import (
    create_held_order,
    eventually,
    send_payment_webhook,
    start_online_payment,
)
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import POLL_S, local_today, new_idempotency_key, order_body
from tests.support.series.bookings import book, booking_body
from tests.support.series.changes import series_mails
from tests.support.series.date_changes import fetch_registration as registration_of
from tests.support.series.series import create_weekly_series
from tests.support.site.order_page import amounts_by_kind, fetch_page_text
from veltrix.domain.identifiers import received_id
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.pages.console.common.failed_refunds import describe_refund_failure
from veltrix.ports.errors import Rejected
from veltrix.ports.members import Role

pytestmark = pytest.mark.extended


async def refund_dialog(browser) -> str:
    """Return the online refund dialog that the open person page links to."""
    (href,) = re.findall(r'href="([^"]+open=give_back[^"]+)"', browser.page.text)
    return (await browser.client.get(href.replace("&amp;", "&"))).text


async def test_unmatched_payments_are_accepted_split_or_dismissed():
    async with running_console() as (platform, _, sign_in):
        payments = EventPaymentsClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada, bo, cleo = [
            await order_by_transfer(platform, payments.event, name) for name in ("Ada", "Bo", "Cleo")
        ]
        await payments.import_statement(f"{ada['payment']['reference']};24,00", "Donation;13,00")
        owner = await sign_in()
        path = f"/console/events/{payments.event}/payments"
        text = await owner.open(path)
        assert "Ask for €1" in text
        assert "Donation" in text
        (short,) = [
            question["id"] for question in await payments.questions() if question["reason"] == "too_little"
        ]
        text = await owner.send({"payment": short, "action": "accept"})
        assert "Ask for" not in text
        assert await payments.balance(ada) == ("confirmed", 2400, 0)

        ((other,),) = [[question["id"] for question in await payments.questions()]]
        assert "Cleo" not in await owner.open(f"{path}?payment={other}")
        text = await owner.open(f"{path}?payment={other}&find=cleo")
        assert "Cleo" in text and 'value="13.00"' in text
        amounts = {f"amount.{cleo['id']}": "10.00", f"amount.{bo['id']}": "2.00", "payment": other}
        text = await owner.send(amounts | {"action": "divide"})
        assert "must add up to the payment" in text
        await owner.send(amounts | {f"amount.{bo['id']}": "3", "action": "divide"})
        assert [(await payments.balance(buyer))[1] for buyer in (bo, cleo)] == [300, 1000]

        await payments.import_statement("Rent;700,00")
        await owner.open(path)
        text = await owner.send({"action": "dismiss"})
        assert "open question" not in text


async def test_manual_payment_records_date_and_method_and_can_be_undone():
    """After the undo, the buyer sees an amount due rather than a refund."""
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(payment={"transfer": BANK})
        order = (await platform.register(event, order_body("Ada"))).json()
        ada = await sign_in()
        path = f"/console/events/{event}/people/{order['registration']['id']}"
        await ada.open(path)
        today = local_today()
        paid = {"action": "paid", "amount": "25.00", "source": "transfer"}
        text = await ada.send(paid | {"day": f"{today + timedelta(days=9)}"}, path)
        assert "is in the future" in text
        day = today.replace(day=1) - timedelta(days=1)
        text = await ada.send(paid | {"day": f"{day}"}, path)
        assert f"by bank transfer, {day.day}\N{NO-BREAK SPACE}{day:%b}" in text
        with zipfile.ZipFile(io.BytesIO(await export_accounting(platform, f"{day:%Y-%m}"))) as archive:
            book = CalamineWorkbook.from_filelike(io.BytesIO(archive.read(f"{day:%Y-%m}.xlsx")))
        _, [moved_on, _, payer, _, method, *_] = book.get_sheet_by_index(1).to_python()
        assert (moved_on, payer, method) == (day, "Ada", "by bank transfer")
        assert "Undo payment of €25" in text
        text = await ada.send({"action": "take_back", "amount": "25.00"}, path)
        assert ada.confirmation.startswith("Undo the payment of €25 by Ada?")
        assert "Undo payment" not in text
        page = (await platform.public.get(f"/r/{order['link']}?lang=en")).text
        assert amounts_by_kind(page) == {"To pay": "€25.00"}
        second_undo = {"amount_minor": -2500, "mistaken": True}
        refused = await platform.organizer.post(
            f"/v1/registrations/{order['registration']['id']}/payments", json=second_undo
        )
        assert refused.json()["type"].endswith("payment_refused")


async def test_payment_confirmed_as_duplicate_is_not_recorded_again():
    async with running_console() as (platform, _, sign_in):
        payments = EventPaymentsClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await order_by_transfer(platform, payments.event, "Ada")
        await platform.organizer.post(f"/v1/registrations/{ada['id']}/payments", json={"amount_minor": 2500})
        await payments.import_statement(f"{ada['payment']['reference']};25,00")
        owner = await sign_in()
        text = await owner.open(f"/console/events/{payments.event}/payments")
        (action,) = re.findall(r'name="action" value="(\w+)">Yes', text)
        await owner.send({"action": action})
        assert await payments.balance(ada) == ("confirmed", 2500, 0)
        assert await payments.questions() == []


async def test_viewer_sees_unmatched_payments_without_actions():
    async with running_console() as (platform, _, sign_in):
        payments = EventPaymentsClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        await payments.import_statement("Donation;13,00")
        bob = await sign_in(Role.VIEWER)
        text = await bob.open(f"/console/events/{payments.event}/payments")
        assert "Donation" in text
        assert not re.findall(r'name="action"', text)


async def test_statement_preview_shows_sums_and_records_nothing():
    """When uploaded to another event, the preview links to the matching event."""
    async with running_console() as (platform, _, sign_in):
        payments = EventPaymentsClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await order_by_transfer(platform, payments.event, "Ada")
        owner = await sign_in()
        path = f"/console/events/{payments.event}/payments/files"
        fields = dict(re.findall(r'name="(csrf|key)" value="([^"]+)"', await owner.open(path)))
        bank = f"Date,Amount,Purpose\n2031-01-02,25.00,{ada['payment']['reference']}\n".encode()
        for action, expected in (
            ("check", "1 payment to record (€25)"),
            ("record", "1 payment recorded (€25)"),
        ):
            response = await owner.client.post(
                path, data=fields | {"action": action, "kind": "payments"}, files={"file": ("a.csv", bank)}
            )
            assert expected in response.text
            assert ("Nothing is recorded yet" in response.text) == (action == "check")
        repeated = await owner.client.post(
            path, data=fields | {"action": "check", "kind": "payments"}, files={"file": ("a.csv", bank)}
        )
        assert "No new payments" in repeated.text and "Record payments" not in repeated.text
        other = await platform.open_event(**TRANSFER_PAYMENT, slug="spring")
        await create_weekly_series(platform, event=payments.event)
        response = await owner.client.post(
            f"/console/events/{other}/files",
            data=fields | {"action": "check", "kind": "payments"},
            files={"file": ("a.csv", bank)},
        )
        assert re.search(rf'for another event\s+·\s+<a href="[^"]+{payments.event}/payments"', response.text)


async def test_online_refund_from_person_page_goes_to_buyer_even_after_transfer():
    provider = SimulatedProvider()
    provider.refunds_arrive = False
    async with running_console(payment_providers={"stripe": provider}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        event = await platform.open_event(payment={"online": {}})
        order = (await platform.register(event, order_body("Ada"))).json()
        registration = order["registration"]["id"]
        link = order["link"]
        response = await platform.public.post(
            f"/v1/registrations/{link}/online-payments",
            json={},
            headers={"idempotency-key": new_idempotency_key()},
        )
        provider.pay(response.json()["id"])
        await platform.public.get(f"/r/{link}/paid")
        ada = await sign_in()
        page = f"/console/events/{event}/people/{registration}"
        await ada.open(page)
        refund_form = {
            "action": "give_back",
            "payment": response.json()["id"],
            "amount": "5.00",
            "key": new_idempotency_key(),
        }
        assert "The refund is on its way." in await ada.send(refund_form, page)
        assert ada.confirmation.startswith("Refund €5 to Ada?")
        assert provider.page_of(response.json()["id"]).refunded_minor == 500
        balance = (await platform.organizer.get(f"/v1/registrations/{registration}")).json()["registration"][
            "payment"
        ]
        assert (balance["paid_minor"], balance["due_minor"]) == (2000, 0), "the ticket stays, and costs less"
        await platform.service.features.online_payments.work.run_round()  # reads the refund back
        assert "Up to €20<" in await ada.open(page), "only the remainder can be refunded"
        text = await ada.open(page)
        assert "€5 is being refunded" in text
        assert "Payment refunded" in text
        stored = (await platform.organizer.get(f"/v1/registrations/{registration}")).json()["registration"]
        ticket = stored["seats"][0]["number"]
        contact = {"name": "Bo", "email": "bo@example.org"}
        path = f"/v1/registrations/{registration}/transfer"
        assert (await platform.organizer.post(path, json={"seat": ticket, "contact": contact})).is_success
        page = f"/console/events/{event}/people/{received_id(registration, ticket)}"
        text = await ada.open(page)
        assert "The refund goes to whoever bought it" in await refund_dialog(ada)
        assert "is being refunded" not in text, "the earlier refund belongs to the original order"
        assert "The refund is on its way." in await ada.send(
            refund_form | {"key": new_idempotency_key()}, page
        )
        assert provider.page_of(response.json()["id"]).refunded_minor == 1000


async def test_jointly_paid_date_is_not_mistaken_for_transferred_ticket():
    provider = SimulatedProvider()
    async with running_console(payment_providers={"stripe": provider}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        events = [await platform.open_event(slug=slug, payment={"online": {}}) for slug in ("one", "two")]
        links = [
            booked_date["link"]
            for booked_date in (await book(platform, booking_body(events, payment="online"))).json()["dates"]
        ]
        provider.pay((await start_online_payment(platform, links[0]))["id"])
        await platform.public.get(f"/r/{links[0]}/paid")
        last = await registration_of(platform, links[1])
        member = await sign_in()
        await member.open(f"/console/events/{last['event']}/people/{last['id']}")
        text = await refund_dialog(member)
        assert "It goes to the card or account that paid" in text


async def test_dispute_and_failed_refund_stay_on_overview_until_handled():
    """The provider may also report its fee late."""
    provider = SimulatedProvider()
    async with running_console(payment_providers={"stripe": provider}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        event = await platform.open_event(payment={"online": {}})
        order = (await platform.register(event, order_body("Ada"))).json()
        response = await platform.public.post(
            f"/v1/registrations/{order['link']}/online-payments",
            json={},
            headers={"idempotency-key": new_idempotency_key()},
        )
        payment = response.json()["id"]
        provider.pay(payment)
        await platform.public.get(f"/r/{order['link']}/paid")
        body = {"payment": payment, "amount_minor": 500}
        path = f"/v1/registrations/{order['registration']['id']}/refunds"
        refund = (await platform.organizer.post(path, json=body)).json()["refunds"][0]["id"]
        owner = await sign_in()
        overview = f"/console/events/{event}"
        payments_path = f"/console/events/{event}/payments"
        assert "disputed" not in await owner.open(overview)
        page = provider.page_of(payment)
        page.disputed, page.fee_minor = True, 55
        provider.fail_refund(refund)
        await platform.public.post("/payment-notices/stripe/acme", content=payment)
        async with asyncio.timeout(20):
            while "1 refund failed" not in await owner.open(overview):  # noqa: ASYNC110 - pages have no event to wait for
                await asyncio.sleep(POLL_S)
        listed = (await platform.organizer.get(f"/v1/events/{event}/online-payments")).json()["items"]
        assert (listed[0]["fee_minor"], listed[0]["disputed"]) == (55, True)
        text = await owner.open(payments_path)
        assert "has disputed this payment" in text and "The refund of €5 failed" in text
        await owner.send({"action": "dealt_with", "payment": payment}, payments_path)
        text = await owner.open(overview)
        assert "disputed" not in text and "refund failed" not in text


async def test_charged_back_payment_is_not_refunded_until_dispute_is_won():
    """The event's cancellation terms (`HALF_REFUND_TERMS`) refund half of the price."""
    provider = SimulatedProvider()
    async with running_console(payment_providers={"stripe": provider}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        event = await platform.open_event(payment={"online": {}}, **HALF_REFUND_TERMS)
        registration, link, payment = await buy_online(platform, provider, event)
        page = provider.page_of(payment)
        path = f"/v1/registrations/{registration}"

        async def set_chargeback(minor):
            page.disputed, page.withdrawn_minor = True, minor
            await send_payment_webhook(platform, payment)

            async def is_recorded():
                books = (await platform.organizer.get(f"/v1/events/{event}/payment-books")).json()
                return books["items"][0]["withdrawn_minor"] == minor

            await eventually(is_recorded)

        async def refunds():
            return (await platform.organizer.get(f"{path}/online-payments")).json()["items"][0]["refunds"]

        assert "You get €12.50 back" in await fetch_page_text(platform, f"/r/{link}/cancel")
        await set_chargeback(2500)
        text = await fetch_page_text(platform, f"/r/{link}/cancel")
        assert "isn’t refunded a second time" in text and "You get €" not in text
        body = {"payment": payment, "amount_minor": 1250}
        assert (await platform.organizer.post(f"{path}/refunds", json=body)).is_client_error
        await cancel_as_attendee(platform, link)

        async def is_offset():
            balance = (await platform.organizer.get(path)).json()["registration"]["payment"]
            return balance.get("charged_back_minor") == 1250

        await eventually(is_offset)
        assert "€25 charged back" in await fetch_page_text(platform, f"/r/{link}")
        assert (await refunds(), page.refunded_minor) == ([], 0)
        text = await (await sign_in()).open(f"/console/events/{event}/people/{registration}")
        assert "refund nothing" in text and "Send the money, then" not in text
        await set_chargeback(0)
        await wait_for_refund(provider, payment, 1250)


async def test_refund_confirmation_excludes_chargebacks_and_failed_refunds():
    """Three people paid €25. Bo's payment was charged back, and a refund of €5 to Cy failed.

    That leaves €45 (25 + 20) to refund online, and €30 (25 + 5) that is not sent.
    """
    provider = SimulatedProvider()
    async with running_console(payment_providers={"stripe": provider}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        event = await platform.open_event(payment={"online": {}}, pools=[{"key": "main", "capacity": 9}])
        path = f"/v1/events/{event}"
        owner = await sign_in()
        (_, _, ada_payment), (_, _, bo_payment), (cy, _, cy_payment) = [
            await buy_online(platform, provider, event, name) for name in ("Ada", "Bo", "Cy")
        ]
        body = {"payment": cy_payment, "amount_minor": 500, "accept_less": True}
        refunded = await platform.organizer.post(f"/v1/registrations/{cy}/refunds", json=body)
        await wait_for_refund(provider, cy_payment, 500)
        assert provider.fail_refund(refunded.json()["refunds"][0]["id"])
        page = provider.page_of(bo_payment)
        page.disputed, page.withdrawn_minor = True, 2500
        for payment in (bo_payment, cy_payment):
            await send_payment_webhook(platform, payment)

        async def both_are_listed():
            return len((await platform.organizer.get(f"{path}/online-payment-problems")).json()["items"]) == 2

        await eventually(both_are_listed)
        await platform.organizer.post(f"{path}/online-payment-problems/{bo_payment}/dismiss")

        async def preview(**action_body):
            job = await platform.organizer.post(f"{path}/actions", json=action_body)
            return await owner.open(f"/console/events/{event}/jobs/{job.json()['id']}")

        text = await preview(action="return_part", percent=10)
        assert "In total, €4.50 is refunded" in text and "Another €2.50 is not sent" in text
        await owner.open(f"/console/events/{event}")
        confirmation = await owner.client.post(
            f"/console/events/{event}", data=owner.hidden_fields() | {"action": "cancel"}
        )
        assert "€45 (orders: 2)" in confirmation.text and "Another €30 is not sent" in confirmation.text
        await platform.organizer.post(f"{path}/cancel")
        text = await preview(action="return_part", percent=10)
        assert "In total, €4.50 is refunded" in text and "Another €2.50 is not sent" in text
        assert "You keep the rest" in text and "stay valid" not in text
        text = await preview(action="return_money")
        assert "In total, €45 is refunded" in text and "Another €30 is not sent" in text
        await owner.send({"action": "begin"})
        await wait_for_refund(provider, ada_payment, 2500)
        await wait_for_refund(provider, cy_payment, 2000)
        assert page.refunded_minor == 0


@pytest.mark.parametrize(
    ("detail", "expected"),
    [
        ("expired_or_canceled_card", "the card has expired or was cancelled"),
        ("Stripe refused (400): charge_disputed", "the payment is disputed"),
        ("Stripe refused (400): charge_disputed, Disputed: ch_1", "the payment is disputed"),
        ("Mollie refused (422): The period is over", "Mollie refused (422): The period is over"),
        ("the bank has taken the money back", "the bank has reversed the payment"),
        (
            "the provider had already made another refund of this payment",
            "another refund of this payment had just been made at your payment provider",
        ),
        ("a_new_code", "ask your payment provider why"),
        ("", ""),
    ],
)
def test_refund_failure_codes_are_translated_into_plain_text(detail, expected):
    assert describe_refund_failure(detail, "en") == expected


async def test_payment_after_cancellation_is_undecided_until_refund_is_granted():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**TRANSFER_PAYMENT)
        ada = await order_by_transfer(platform, event, "Ada")
        await platform.organizer.post(f"/v1/registrations/{ada['id']}/cancel")
        await platform.organizer.post(f"/v1/registrations/{ada['id']}/payments", json={"amount_minor": 2500})
        owner = await sign_in()
        pages = (f"people/{ada['id']}", "people?payment=refund_owed")
        for is_decided in (False, True):
            text = await owner.open(f"/console/events/{event}/payments")
            assert ("€25 to refund" in text, "€25 undecided" in text) == (is_decided, not is_decided)
            for page in pages:
                text = await owner.open(f"/console/events/{event}/{page}")
                assert ("€25 to refund" in text) == is_decided, page
                assert ("undecided" in text.lower()) != is_decided, page
            await platform.organizer.post(f"/v1/registrations/{ada['id']}/money-returns", json={})


@pytest.mark.parametrize("snapshot", ["", "transfers/paid-online"])
@pytest.mark.parametrize("action", ["returned", "dealt_with"])
async def test_failed_refund_is_owed_to_payer_rather_than_new_holder(action, snapshot):
    """Ada pays and transfers the ticket to Bo.

    In the snapshot, rules 10 have decided both. The order does not name her, so she is mailed separately.
    """
    provider = SimulatedProvider()
    async with running_console(payment_providers={"stripe": provider}, snapshot=snapshot) as (
        platform,
        _,
        sign_in,
    ):
        await platform.wait_for_rules_adoption()
        if snapshot:
            event, registration, payment = map(platform.recorded.get, ("event", "registration", "payment"))
        else:
            await platform.organizer.put(
                "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
            )
            event = await platform.open_event(payment={"online": {}})
            registration, _, payment = await buy_online(platform, provider, event)
            await platform.organizer.post(f"/v1/registrations/{registration}/transfer", json=BO)
        path = f"/v1/registrations/{registration}"
        await platform.organizer.post(f"{path}/cancel")
        await platform.organizer.post(f"{path}/money-returns", json={})
        await wait_for_refund(provider, payment, 2500)
        await fail_first_refund(platform, provider, event, payment)
        holder_page = (await platform.public.get(f"/r/{platform.signer.link(registration, 2)}?lang=en")).text
        assert "Order cancelled" in holder_page
        assert "your card" not in holder_page
        assert amounts_by_kind(holder_page) == {}
        owner = await sign_in()
        payments_path = f"/console/events/{event}/payments"
        page = f"/console/events/{event}/people/{registration}"
        payer_note = "belongs to Ada (ada@example.org)"
        text = await owner.open(page)
        assert payer_note in text
        assert "Refund: \N{MINUS SIGN}€25" in text and "Refund failed: €25" in text
        assert payer_note in await owner.open(payments_path)
        await owner.send({"action": action, "payment": payment}, payments_path)
        if action == "dealt_with":
            text = await owner.open(page)
            assert payer_note in text and "refunded automatically" not in text
            return
        assert "Record a refund of €25?" in owner.confirmation
        assert "2 people get an e-mail." in owner.confirmation
        assert payer_note not in await owner.open(page)
        direct_recipients = [
            to for to, _, text in series_mails(platform) if "€25" in text and "refunded you directly" in text
        ]
        assert direct_recipients == (["ada@example.org"] if snapshot else [])


async def test_amount_due_after_partial_refund_can_be_waived():
    provider = SimulatedProvider()
    async with running_console(payment_providers={"stripe": provider}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        event = await platform.open_event(payment={"online": {}})
        order = (await platform.register(event, order_body("Ada"))).json()
        registration = order["registration"]["id"]
        link = order["link"]
        response = await platform.public.post(
            f"/v1/registrations/{link}/online-payments",
            json={},
            headers={"idempotency-key": new_idempotency_key()},
        )
        provider.pay(response.json()["id"])
        await platform.public.get(f"/r/{link}/paid")
        ada = await sign_in()
        page = f"/console/events/{event}/people/{registration}"
        assert 'value="enough"' not in await ada.open(page)
        refund = {"payment": response.json()["id"], "amount_minor": 500}
        path = f"/v1/registrations/{registration}"
        await platform.organizer.post(
            f"{path}/refunds", json=refund, headers={"idempotency-key": new_idempotency_key()}
        )
        assert 'value="enough"' in await ada.open(page)
        await ada.send({"action": "enough", "key": new_idempotency_key()}, page)
        assert (await platform.organizer.get(path)).json()["registration"]["payment"]["due_minor"] == 0


async def test_refunds_are_paid_with_bank_transfer_file():
    async with running_console() as (platform, _, sign_in):
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await refund_client.create_paid_order("Ada", IBAN)
        bo = await refund_client.create_paid_order("Bo")
        await refund_client.refund(ada, bo)
        owner = await sign_in()
        page = f"/console/events/{refund_client.event}/payments/refunds"
        assert page in await owner.open(f"/console/events/{refund_client.event}/payments")
        assert "no account yet" in await owner.open(page)
        await owner.send({"action": "ask"}, page)
        assert owner.confirmation.startswith("Ask people for their bank account? 1 person gets an e-mail.")
        await owner.open(page)
        text = await owner.send({"action": "make"}, page)
        assert "File with 1 transfer, €25" in text
        (file,) = set(re.findall(r"refund-[0-9a-f]{16}", text))
        response = await owner.client.get(f"{page}/{file}")
        assert response.headers["content-type"] == "application/xml"
        assert IBAN in response.text
        await owner.open(page)
        await owner.send({"action": "sent", "file": file}, page)
        assert owner.confirmation.startswith(
            "Has the bank received the file for €25? 1 person gets an e-mail."
        )
        assert (await refund_client.amount_due(ada), await refund_client.amount_due(bo)) == (0, -2500)
        bob = await sign_in(Role.VIEWER)
        assert 'name="action"' not in await bob.open(page)


async def test_the_sums_and_the_list_of_payments_agree():
    """What was received is net of refunds, and an overpayment is no sale."""
    async with running_console() as (platform, _, sign_in):
        payments = EventPaymentsClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await order_by_transfer(platform, payments.event, "Ada")
        for amount_minor in (5100, -2550):
            body = {"amount_minor": amount_minor}
            paid = await platform.organizer.post(f"/v1/registrations/{ada['id']}/payments", json=body)
            assert paid.status_code == 200
        owner = await sign_in()
        text = await owner.open(f"/console/events/{payments.event}/payments")
        assert (figures(text)["Payments"], figures(text)["Refunded"]) == ("€51", "€25.50")
        assert "recorded by hand" in text
        assert re.findall(r'<td class="at-end number">([^<]+)<', text) == ["\N{MINUS SIGN}€25.50", "€51.00"]
        assert '= Received <b class="number">€25.50<' in text
        assert figures(await owner.open(f"/console/events/{payments.event}"))["Sales"] == "€25"
        text = await owner.open(f"/console/events/{payments.event}/people/{ada['id']}")
        assert re.findall(r'<span class="number">([^<]+)<', text)[-5:-2] == [
            "€25.00",
            "€51.00",
            "\N{MINUS SIGN}€25.50",
        ]


async def test_refund_due_is_shown_once_for_several_payments():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**TRANSFER_PAYMENT)
        ada = await order_by_transfer(platform, event, "Ada")
        for _ in range(2):
            await platform.organizer.post(
                f"/v1/registrations/{ada['id']}/payments", json={"amount_minor": 2500}
            )
        text = await (await sign_in()).open(f"/console/events/{event}/payments")
        assert text.count("€25 to refund") == 1


async def test_cash_refund_does_not_link_to_bank_transfer_file():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(payment={"at_door": True})
        owner = await sign_in()
        assert "No payments to show." in await owner.open(f"/console/events/{event}/payments")
        ada = (await platform.register(event, order_body())).json()["registration"]
        path = f"/v1/registrations/{ada['id']}"
        await platform.organizer.post(f"{path}/payments", json={"amount_minor": 5000, "source": "at_door"})
        text = await owner.open(f"/console/events/{event}/payments")
        assert "€25 to refund" in text
        assert "/payments/refunds" not in text


async def test_organizer_grants_undecided_refund_and_it_is_paid_online():
    provider = SimulatedProvider()
    async with running_console(payment_providers={"stripe": provider}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        event = await platform.open_event(payment={"online": {}}, returning=True)
        buyer, link = await create_held_order(platform, event)
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        await platform.public.get(f"/r/{link}/paid")
        assert (await platform.public.post(f"/v1/registrations/{link}/cancel", json={})).is_success
        page = (await platform.public.get(f"/r/{link}")).text
        assert amounts_by_kind(page) == {"Paid": "€25.00", "Not decided yet": "€25.00"}

        owner = await sign_in()
        text = await owner.open(f"/console/events/{event}/people/{buyer}")
        assert "Send the money, then" not in text
        assert "Keep the money" in text
        text = await owner.send({"action": "return", "amount": "25.00"})
        assert "What was paid online leaves your account at the payment provider." in owner.confirmation
        assert "The refund is granted." in text
        assert "Keep the money" not in text

        async def refunded_amount():
            return provider.page_of(payment).refunded_minor

        assert await eventually(refunded_amount) == 2500


async def test_provider_refusal_is_shown_to_buyer_and_organizer(monkeypatch):
    provider = SimulatedProvider()
    async with running_console(payment_providers={"stripe": provider}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_test_1"}
        )
        event = await platform.open_event(payment={"online": {}})
        _, link = await create_held_order(platform, event)
        monkeypatch.setattr(provider, "open", _raise_expired_key)
        paid = await platform.public.post(
            f"/r/{link}/pay", data={"key": new_idempotency_key()}, follow_redirects=True
        )
        assert "The payment page couldn’t be opened." in paid.text
        owner = await sign_in()
        page = f"/console/events/{event}"
        text = await owner.open(page)
        assert "Your payment provider refused the last online payment." in text
        assert "nobody pays real money, but the tickets are valid" in text
        assert "api_key_expired" in await owner.open(f"{page}/payments/online")
        monkeypatch.undo()
        await start_online_payment(platform, link)
        assert "refused the last online payment" not in await owner.open(page)


async def _raise_expired_key(*_):
    raise Rejected("api_key_expired")


async def test_invalid_refund_amount_is_refused_before_confirmation():
    provider = SimulatedProvider()
    async with running_console(payment_providers={"stripe": provider}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        event = await platform.open_event(payment={"online": {}})
        buyer, link = await create_held_order(platform, event)
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        await platform.public.get(f"/r/{link}/paid")
        owner = await sign_in()
        await owner.open(f"/console/events/{event}/people/{buyer}")
        for amount in ("100.00", "some", "0", "-3"):
            text = await owner.send({"action": "give_back", "payment": payment, "amount": amount})
            assert owner.confirmation == "", amount
            assert 'id="amount-error"' in text, amount
        await owner.send({"action": "give_back", "payment": payment, "amount": "3"})
        assert owner.confirmation.startswith("Refund €3 to Ada?")


async def test_buyer_of_cancelled_event_sees_refund_as_undecided_until_granted():
    provider = SimulatedProvider()
    async with running_console(payment_providers={"stripe": provider}) as (platform, _, _):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        event = await platform.open_event(payment={"online": {}})
        buyer, link = await create_held_order(platform, event)
        provider.pay((await start_online_payment(platform, link))["id"])
        await platform.public.get(f"/r/{link}/paid")
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        undecided = "The organizer has yet to decide on a refund."
        assert undecided in (await platform.public.get(f"/r/{link}")).text
        assert (await platform.organizer.post(f"/v1/registrations/{buyer}/money-returns", json={})).is_success
        assert undecided not in (await platform.public.get(f"/r/{link}")).text


async def test_partial_refund_for_cancelled_event_warns_that_rest_is_kept():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**TRANSFER_PAYMENT)
        ada = (await platform.register(event, order_body("Ada") | {"payment": "transfer"})).json()
        registration = ada["registration"]["id"]
        owner = await sign_in()
        person_path = f"/console/events/{event}/people/{registration}"
        await platform.organizer.post(
            f"/v1/registrations/{registration}/payments", json={"amount_minor": 1000}
        )
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        assert "Total €10 " in await fetch_page_text(platform, f"/r/{ada['link']}/details")
        for typed, keeps in (("4", True), ("6", False)):
            await owner.open(person_path)
            await owner.send({"action": "paid", "amount": typed, "refund": "1"}, person_path)
            assert (
                owner.confirmation.startswith("Record a refund")
                and ("you keep the rest" in owner.confirmation) is keeps
            )


async def test_nobody_owes_anything_for_a_cancelled_event():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(payment={"at_door": True})
        ada = (await platform.register(event, order_body("Ada") | {"payment": "at_door"})).json()
        event_path = f"/console/events/{event}"
        owner = await sign_in()
        person_path = f"{event_path}/people/{ada['registration']['id']}"

        async def debt_indicators():
            pages = [
                await owner.open(path)
                for path in (event_path, f"{event_path}/payments", f"{event_path}/people", person_path)
            ]
            pages.append((await platform.public.get(f"/r/{ada['link']}")).text)
            path = f"/v1/events/{event}/export?format=readable"
            book = CalamineWorkbook.from_filelike(io.BytesIO((await platform.organizer.get(path)).content))
            headings, row = book.get_sheet_by_index(0).to_python()
            owed = ("<dt>Due</dt>", "<dt>Due</dt>", "€25 due", "Due", "to pay at the door")
            return [words in page for words, page in zip(owed, pages, strict=True)], dict(
                zip(headings, row, strict=True)
            )

        shows_debt, row = await debt_indicators()
        assert shows_debt == [True] * 5
        assert row["Status"] == "Confirmed, not paid"
        assert row["Still owed"] == 25
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        shows_debt, row = await debt_indicators()
        assert shows_debt == [False] * 5
        assert row["Status"] == "Cancelled by the organizer"
        assert row["Still owed"] == 0
        await platform.organizer.post(
            f"/v1/registrations/{ada['registration']['id']}/payments", json={"amount_minor": 1000}
        )
        text = await owner.open(f"{event_path}/payments")
        assert "€10.00" in text and "€15 due" not in text


async def test_ending_test_mode_lists_events_with_only_online_payment():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await platform.open_event(title="Ball", payment={"online": {}})
        await platform.open_event(title="Fair", payment={"online": {}, "at_door": True})
        owner = await sign_in()
        page = "/console/payment-account"
        await owner.open(page)
        await owner.send({"action": "remove"}, page)
        assert "only online payments: Ball. Their sales stop until" in owner.confirmation
        text = await owner.open(f"/console/events/{event}")
        assert "Nobody can pay online: no payment provider" in text
        assert "Needs you" in text


async def test_refund_promised_after_venue_change_cannot_be_kept():
    """Such refunds are automatic, and cancelling the moved event refunds everything."""
    provider = SimulatedProvider()
    async with running_console(payment_providers={"stripe": provider}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        event = await platform.open_event(payment={"online": {}})
        orders = [await create_held_order(platform, event, name) for name in ("Ada", "Bo")]
        payments = [(await start_online_payment(platform, link))["id"] for _, link in orders]
        for (_, link), payment in zip(orders, payments, strict=True):
            provider.pay(payment)
            await platform.public.get(f"/r/{link}/paid")
        await platform.organizer.patch(f"/v1/events/{event}", json={"venue": "New Barn"})
        ada = orders[0][0]
        await platform.organizer.post(f"/v1/registrations/{ada}/cancel")
        owner = await sign_in()
        text = await owner.open(f"/console/events/{event}/people/{ada}")
        assert "Keep the money" not in text
        await wait_for_recorded_refund(platform, provider, payments[0], 2500)
        await owner.open(f"/console/events/{event}")
        confirmation = await owner.client.post(
            f"/console/events/{event}", data=owner.hidden_fields() | {"action": "cancel"}
        )
        assert "Everybody is refunded: €25" in confirmation.text
        assert "Those who bought before the event changed" in confirmation.text, (
            "later buyers have no promise"
        )
        assert 'name="return_money" hidden>\n1</textarea>' in confirmation.text
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        text = await owner.open(f"/console/events/{event}/people/{orders[1][0]}")
        for label in ("Add a ticket", "Cancel ticket", "Pass on", "Cancel order", "Resend tickets"):
            assert label not in text
        assert ">confirmed<" not in text


async def test_payments_before_and_after_event_cancellation_count_as_refundable():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(payment={"transfer": BANK})
        order = (await platform.register(event, order_body("Ada"))).json()
        path = f"/v1/registrations/{order['registration']['id']}/payments"
        await platform.organizer.post(path, json={"amount_minor": 1000})
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        await platform.organizer.post(path, json={"amount_minor": 1500})
        owner = await sign_in()

        async def is_counted():
            text = await owner.open(f"/console/events/{event}/payments")
            return figures(text)["To refund"] == "€25"

        await eventually(is_counted)
