"""A payment for a booking also pays the transferred tickets that are on its invoice."""

import re

import pytest

from tests.support.console.browsing import mails
from tests.support.house import person, strong_key
from tests.support.invoices.business import SELLER
from tests.support.payments.shop import a_shop, eventually, noticed
from tests.support.series.bookings import book, booking
from tests.support.series.course_transfers import ACCOUNT, a_school, booked, reference_on
from tests.support.series.courses import a_course
from tests.support.series.priced_dates import balances
from tests.support.site.order_page import sums
from veltrix.domain.identifiers import received_id

pytestmark = pytest.mark.usefixtures("nothing_is_cached")


async def transfer(house, ids, index, *, whole):
    """Transfer one occurrence to Bo, and return the ids of the registrations that have the tickets then."""
    seat = (await house.ledger.registration(ids[index])).seats[0].number
    body = {"contact": person("Bo")["contact"]} | ({} if whole else {"seat": seat})
    assert (await house.organizer.post(f"/v1/registrations/{ids[index]}/transfer", json=body)).is_success
    return [*ids[:index], ids[index] if whole else received_id(ids[index], seat), *ids[index + 1 :]]


async def payers(house, ids):
    accounts = [(await house.ledger.registration(registration)).account for registration in ids]
    return {payment.payer for account in accounts for payment in account.payments}


@pytest.mark.parametrize("whole", [False, True])
@pytest.mark.parametrize(("index", "by_hand"), [(0, False), (2, False), (2, True)])
async def test_paying_the_invoice_total_also_pays_the_transferred_occurrence(whole, index, by_hand):
    async with a_school() as house:
        page_path, ids, desk = await booked(house, invoice="true")
        reference, link = (
            reference_on((await house.public.get(page_path)).text),
            house.signer.link(ids[-1], 1),
        )
        current_ids = await transfer(house, ids, index, whole=whole)
        page = (await house.public.get(f"/r/{link}")).text
        assert sums(page)["To pay"] == "€150.00"
        assert re.findall(r"Please transfer (\S+)", page) == ["€150"]
        if by_hand:
            path = f"/v1/registrations/{ids[0]}/dates"
            assert (await house.organizer.get(path)).json()["due_minor"] == 15000
            assert (await house.organizer.post(f"{path}/payments", json={"amount_minor": 15000})).is_success
            assert (await desk.send(f"{reference};150,00"))["payments"][0]["reason"] == "recorded_before"
        else:
            assert (await desk.send(f"{reference};150,00"))["payments"][0]["result"] == "recorded"
        assert await balances(house, current_ids) == [2500] * 6
        assert await payers(house, current_ids) == {(await house.ledger.registration(ids[-1])).account.order}
        mail = mails(house)[-1][1]
        text = mail.get_body(("plain",)).get_content()
        assert "ada@example.org" in mail["to"]
        assert ("received €150" in text, "To pay" in text) == (True, False)
        assert text.count("Tuesday") == 5 or "5 dates" in text


async def test_a_mistaken_payment_is_reversed_in_the_transferred_occurrence_too():
    async with a_school() as house:
        _, ids, _ = await booked(house, invoice="true")
        current_ids, path = (
            await transfer(house, ids, 2, whole=False),
            f"/v1/registrations/{ids[0]}/dates/payments",
        )
        assert (await house.organizer.post(path, json={"amount_minor": 15000})).is_success
        (payment,) = (await house.ledger.registration(current_ids[2])).account.payments
        body = {"amount_minor": -15000, "mistaken": True, "payment": payment.id}
        assert (await house.organizer.post(path, json=body)).is_success
        assert await balances(house, current_ids) == [0] * 6


async def test_without_an_invoice_the_buyers_reference_pays_for_what_they_kept():
    """The reference belongs to the transferred occurrence, but the new holder owes that one."""
    async with a_school() as house:
        page_path, ids, desk = await booked(house)
        reference = reference_on((await house.public.get(page_path)).text)
        await transfer(house, ids, 0, whole=True)
        page = (await house.public.get(f"/r/{house.signer.link(ids[-1], 1)}")).text
        assert sums(page)["To pay"] == "€125.00"
        assert (await desk.send(f"{reference};125,00"))["payments"][0]["result"] == "recorded"
        assert await balances(house, ids) == [0] + [2500] * 5


async def test_the_new_holder_pays_only_for_their_own_occurrence():
    """The payment is recorded as the new holder's, and lowers the buyer's amount due."""
    async with a_school() as house:
        _, ids, desk = await booked(house, invoice="true")
        await transfer(house, ids, 0, whole=True)
        page = (await house.public.get(f"/r/{house.signer.link(ids[0], 2)}")).text
        assert sums(page) == {"To pay": "€25.00"}
        await desk.send(f"{reference_on(page)};25,00")
        assert await balances(house, ids) == [2500] + [0] * 5
        assert await payers(house, ids) == {(await house.ledger.registration(ids[0])).account.order}
        page = (await house.public.get(f"/r/{house.signer.link(ids[-1], 1)}")).text
        assert sums(page)["To pay"] == "€125.00"


@pytest.mark.parametrize("whole", [False, True])
@pytest.mark.parametrize("paid_meanwhile", [False, True])
async def test_one_online_payment_pays_the_whole_invoice(whole, paid_meanwhile):
    """The new holder may pay in the meantime. The amount paid twice is then refunded to the buyer."""
    async with a_shop() as (house, provider, _):
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        _, events = await a_course(house, payment={"transfer": ACCOUNT, "online": {"minutes": 30}})
        created = (await book(house, booking(events, payment="transfer"))).json()
        link = created["dates"][0]["link"]
        dates = (await house.public.get(f"/v1/registrations/{link}/dates")).json()["dates"]
        ids = [entry["registration"] for entry in dates]
        buyer = {"name": "Ada", "street": "1 Road", "postal_code": "10115", "city": "Berlin", "country": "DE"}
        invoice = await house.organizer.post(f"/v1/registrations/{ids[0]}/invoices", json={"buyer": buyer})
        assert invoice.is_success, invoice.text
        current_ids = await transfer(house, ids, 2, whole=whole)
        assert "Pay €150 now for 6 dates" in (await house.public.get(f"/r/{link}")).text
        await house.public.post(f"/r/{link}/pay", data={"key": strong_key()})
        payment = (await house.ledger.registration(ids[0])).payment.opened.id
        assert not (await house.ledger.registration(current_ids[2])).payment.opened
        assert provider.pay(payment)
        if paid_meanwhile:
            await house.organizer.post(
                f"/v1/registrations/{current_ids[2]}/payments", json={"amount_minor": 2500}
            )
        await noticed(house, payment)

        async def is_settled():
            account = (await house.ledger.registration(current_ids[2])).account
            refunded = [refund.amount_minor for refund in account.refunds]
            is_paid = await balances(house, current_ids) == [2500] * 6
            return is_paid and refunded == [2500] * paid_meanwhile

        await eventually(is_settled)
        assert await payers(house, current_ids) == {(await house.ledger.registration(ids[0])).account.order}
