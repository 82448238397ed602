"""Tests who pays for a date (occurrence) of a booking after its ticket is transferred to another person.

Ada books six dates at €25 each and gives one to Bo. If she has an invoice, she still owes all six.
`signer.link(id, holder=n)` builds the link of a registration's n-th holder.
"""

import re

import pytest

from tests.support.console.browsing import mails
from tests.support.invoices.business import SELLER
from tests.support.payments.shop import eventually, online_shop, send_payment_webhook
from tests.support.platform import new_idempotency_key, order_body
from tests.support.series.bookings import book, booking_body
from tests.support.series.course_transfers import (
    ACCOUNT,
    book_course_by_transfer,
    invoicing_platform,
    reference_on,
)
from tests.support.series.courses import create_course_series
from tests.support.series.priced_dates import balances
from tests.support.site.order_page import amounts_by_kind
from veltrix.domain.identifiers import received_id

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]


async def transfer(platform, ids, index, *, whole):
    """Transfer one date to Bo, and return the ids of the registrations that now hold the six tickets.

    If `whole` is true, the registration changes its holder. Otherwise the ticket moves to a new registration.
    """
    ticket_number = (await platform.ledger.registration(ids[index])).items[0].number
    body = {"contact": order_body("Bo")["contact"]} | ({} if whole else {"seat": ticket_number})
    assert (await platform.organizer.post(f"/v1/registrations/{ids[index]}/transfer", json=body)).is_success
    return [*ids[:index], ids[index] if whole else received_id(ids[index], ticket_number), *ids[index + 1 :]]


async def payers(platform, ids):
    """Return the payers of these registrations. A payer is identified by their `account.order`."""
    accounts = [(await platform.ledger.registration(registration)).account for registration in ids]
    return {payment.payer for account in accounts for payment in account.payments}


@pytest.mark.parametrize("whole", [False, True])
@pytest.mark.parametrize(("index", "by_hand"), [(0, False), (2, False), (2, True)])
async def test_paying_the_invoice_total_also_pays_the_transferred_occurrence(whole, index, by_hand):
    async with invoicing_platform() as platform:
        page_path, ids, payments = await book_course_by_transfer(platform, invoice="true")
        reference = reference_on((await platform.public.get(page_path)).text)
        link = platform.signer.link(ids[-1], holder=1)
        current_ids = await transfer(platform, ids, index, whole=whole)
        page = (await platform.public.get(f"/r/{link}")).text
        assert amounts_by_kind(page)["To pay"] == "€150.00"
        assert re.findall(r"Please transfer (\S+)", page) == ["€150"]
        if by_hand:
            path = f"/v1/registrations/{ids[0]}/dates"
            assert (await platform.organizer.get(path)).json()["due_minor"] == 15000
            assert (
                await platform.organizer.post(f"{path}/payments", json={"amount_minor": 15000})
            ).is_success
            assert (await payments.import_statement(f"{reference};150,00"))["payments"][0][
                "reason"
            ] == "recorded_before"
        else:
            assert (await payments.import_statement(f"{reference};150,00"))["payments"][0][
                "result"
            ] == "recorded"
        assert await balances(platform, current_ids) == [2500] * 6
        assert await payers(platform, current_ids) == {
            (await platform.ledger.registration(ids[-1])).account.order
        }
        mail = mails(platform)[-1][1]
        text = mail.get_body(("plain",)).get_content()
        assert "ada@example.org" in mail["to"]
        assert "received €150" in text
        assert "To pay" not in text
        assert text.count("Tuesday") == 5 or "5 dates" in text


async def test_a_mistaken_payment_is_reversed_in_the_transferred_occurrence_too():
    async with invoicing_platform() as platform:
        _, ids, _ = await book_course_by_transfer(platform, invoice="true")
        current_ids = await transfer(platform, ids, index=2, whole=False)
        path = f"/v1/registrations/{ids[0]}/dates/payments"
        assert (await platform.organizer.post(path, json={"amount_minor": 15000})).is_success
        (payment,) = (await platform.ledger.registration(current_ids[2])).account.payments
        body = {"amount_minor": -15000, "mistaken": True, "payment": payment.id}
        assert (await platform.organizer.post(path, json=body)).is_success
        assert await balances(platform, current_ids) == [0] * 6


async def test_without_an_invoice_the_buyers_reference_pays_for_what_they_kept():
    """The reference belongs to the transferred occurrence, but the new holder owes that one."""
    async with invoicing_platform() as platform:
        page_path, ids, payments = await book_course_by_transfer(platform)
        reference = reference_on((await platform.public.get(page_path)).text)
        await transfer(platform, ids, index=0, whole=True)
        page = (await platform.public.get(f"/r/{platform.signer.link(ids[-1], holder=1)}")).text
        assert amounts_by_kind(page)["To pay"] == "€125.00"
        assert (await payments.import_statement(f"{reference};125,00"))["payments"][0]["result"] == "recorded"
        assert await balances(platform, ids) == [0] + [2500] * 5


async def test_the_new_holder_pays_only_for_their_own_occurrence():
    """The payment is recorded as the new holder's, and lowers the buyer's amount due."""
    async with invoicing_platform() as platform:
        _, ids, payments = await book_course_by_transfer(platform, invoice="true")
        await transfer(platform, ids, index=0, whole=True)
        page = (await platform.public.get(f"/r/{platform.signer.link(ids[0], holder=2)}")).text
        assert amounts_by_kind(page) == {"To pay": "€25.00"}
        await payments.import_statement(f"{reference_on(page)};25,00")
        assert await balances(platform, ids) == [2500] + [0] * 5
        assert await payers(platform, ids) == {(await platform.ledger.registration(ids[0])).account.order}
        page = (await platform.public.get(f"/r/{platform.signer.link(ids[-1], holder=1)}")).text
        assert amounts_by_kind(page)["To pay"] == "€125.00"


@pytest.mark.parametrize("whole", [False, True])
@pytest.mark.parametrize("paid_meanwhile", [False, True])
async def test_one_online_payment_pays_the_whole_invoice(whole, paid_meanwhile):
    """The new holder may pay in the meantime. The amount paid twice is then refunded to the buyer."""
    async with online_shop() as (platform, provider, _):
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        _, events = await create_course_series(
            platform, payment={"transfer": ACCOUNT, "online": {"minutes": 30}}
        )
        created = (await book(platform, booking_body(events, payment="transfer"))).json()
        link = created["dates"][0]["link"]
        dates = (await platform.public.get(f"/v1/registrations/{link}/dates")).json()["dates"]
        ids = [entry["registration"] for entry in dates]
        buyer = {"name": "Ada", "street": "1 Road", "postal_code": "10115", "city": "Berlin", "country": "DE"}
        invoice = await platform.organizer.post(f"/v1/registrations/{ids[0]}/invoices", json={"buyer": buyer})
        assert invoice.is_success, invoice.text
        current_ids = await transfer(platform, ids, index=2, whole=whole)
        assert "Pay €150 now for 6 dates" in (await platform.public.get(f"/r/{link}")).text
        await platform.public.post(f"/r/{link}/pay", data={"key": new_idempotency_key()})
        payment = (await platform.ledger.registration(ids[0])).payment.opened.id
        assert not (await platform.ledger.registration(current_ids[2])).payment.opened
        assert provider.pay(payment)
        if paid_meanwhile:
            await platform.organizer.post(
                f"/v1/registrations/{current_ids[2]}/payments", json={"amount_minor": 2500}
            )
        await send_payment_webhook(platform, payment)

        async def is_settled():
            account = (await platform.ledger.registration(current_ids[2])).account
            refunded = [refund.amount_minor for refund in account.refunds]
            is_paid = await balances(platform, current_ids) == [2500] * 6
            return is_paid and refunded == [2500] * paid_meanwhile

        await eventually(is_settled)
        assert await payers(platform, current_ids) == {
            (await platform.ledger.registration(ids[0])).account.order
        }
