"""The money of a course is one sum: its fee, what the organizer decides, and the transfer back."""

import re
from datetime import date

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import a_console, mails
from tests.support.house import strong_key
from tests.support.invoices.bookings import a_course, invoices
from tests.support.invoices.business import SELLER, sheets_of_month
from tests.support.payments.shop import a_shop, eventually
from tests.support.series.course_transfers import a_school, booked, reference_on
from tests.support.series.priced_dates import PRICED
from tests.support.series.series import jump
from tests.support.site.order_page import give_back_offer, sums, words_on
from veltrix.domain import limits
from veltrix.domain.money.orders import order_of
from veltrix.formatting.formatter import Formatter
from veltrix.ports.members import Role

pytestmark = pytest.mark.usefixtures("nothing_is_cached")

HALF = {"returning": True, "refund_steps": [{"hours": 0, "percent": 50}]}
ACCOUNT = {"account_holder": "Ada Lovelace", "iban": "DE02120300000000202051"}


@pytest.fixture(autouse=True)
def _corrected_soon(monkeypatch):
    monkeypatch.setattr(limits, "INVOICE_QUIET_S", 0.5)


async def paid(house, euros, rules=HALF, **more):
    """Somebody has transferred so much for six dates of €25.00: their page, the ids of their dates, the desk
    of the first one, and their reference."""
    own, ids, desk = await booked(house, rules, **more)
    reference = reference_on((await house.public.get(own)).text)
    if euros:
        await desk.send(f"{reference};{euros},00")
    return own.partition("?")[0], ids, desk, reference


async def given_back(house, own):
    """The sums on the page of somebody who has given the course back."""
    await house.public.post(f"{own}/dates/cancel", data={"key": strong_key()})
    return sums((await house.public.get(own)).text)


async def invoiced(house, first, total_minor):
    """The invoice that holds, once it has this sum."""

    async def written():
        return (await invoices(house, first))[-1] == (False, total_minor)

    await eventually(written)
    return (await house.service.base.ports.queries.registration(first)).invoices[-1]


async def move(house, registration, day):
    """Move the date of a registration to another day."""
    event = (await house.service.base.ports.queries.registration(registration)).event
    times = {"starts_at": f"{day}T19:00", "ends_at": f"{day}T21:00"}
    assert (await house.organizer.patch(f"/v1/events/{event}", json=times)).is_success


def kept_on(page):
    """The amount that the console offers to keep."""
    return re.search(r'name="amount" value="([^"]+)">\s*<input[^>]*>\s*<button[^>]*value="keep_all"', page)[1]


def last_mail(house):
    """The text of the newest mail about several dates."""
    return " ".join(mails(house)[-1][1].get_body(("plain",)).get_content().split())


async def test_what_is_kept_names_the_days_that_somebody_had(monkeypatch):
    """Also if dates move before the invoice is corrected. A later move needs no invoice."""
    async with a_school() as house:
        own, ids, _, _ = await paid(house, 150, invoice="true")
        days = [line.day for line in (await invoiced(house, ids[0], 15000)).lines]
        queries = house.service.base.ports.queries
        monkeypatch.setattr(limits, "INVOICE_QUIET_S", 60.0)
        await given_back(house, own)
        await move(house, ids[0], "2031-03-19")
        await move(house, ids[1], "2031-03-26")
        reconciler, first = house.service.base.billing.reconciler, await queries.registration(ids[0])

        async def is_outdated():
            return (
                await reconciler.bills.load(await queries.registration(first.id), order_of(first))
            ).is_outdated()

        async def is_corrected():
            wall_clock.advance(60_000)
            return not await is_outdated()

        await eventually(is_corrected)
        assert [line.day for line in (await invoiced(house, ids[0], 7500)).lines] == days
        await move(house, ids[2], "2031-04-02")
        assert not await is_outdated()
        assert len(await invoices(house, ids[0])) == 3


@pytest.mark.parametrize(("euros", "kept", "back"), [(60, "€60.00", None), (85, "€75.00", "€10.00")])
async def test_the_fee_is_that_of_the_whole_course(euros, kept, back):
    """As far as it was paid. Question, page, mail, invoice and books say the same."""
    async with a_school() as house:
        own, ids, _, _ = await paid(house, euros, invoice="true")
        offer = await give_back_offer(house, own)
        assert (offer["Fee"], offer.get("You get back")) == (kept, back)
        shown = await given_back(house, own)
        assert (shown["Fee"], shown.get("You get back")) == (kept, back)
        assert (f"To be refunded: {back[:-3]} " if back else f"a fee of {kept[:-3]}.") in last_mail(house)
        await invoiced(house, ids[0], min(euros, 75) * 100)
        assert [row[-1] for row in (await sheets_of_month(house))[2][4:]] == [0, 0, max(0, euros - 75), 0]


@pytest.mark.parametrize(("more_minor", "back"), [(0, "€123.45"), (310, "€126.55")])
async def test_people_get_back_what_they_read_before(more_minor, back):
    """Half of six times €41.15 is rounded once. What they paid too much comes with it."""
    async with a_school() as house:
        ticket = PRICED["categories"][0]
        odd = [ticket | {"price": {"amount_minor": 4115, "currency": "EUR"}}]
        own, ids, _, _ = await paid(house, 0, HALF | {"categories": odd}, invoice="true")
        money = {"amount_minor": 24690 + more_minor}
        await house.organizer.post(f"/v1/registrations/{ids[0]}/dates/payments", json=money)
        assert (await give_back_offer(house, own))["You get back"] == back
        shown = await given_back(house, own)
        assert (shown["Fee"], shown["You get back"]) == ("€123.45", back)
        await invoiced(house, ids[0], 12345)


async def test_what_was_kept_before_is_no_part_of_what_comes_back():
    """One of two tickets of a date was cancelled, and the organizer has kept its fee."""
    async with a_school() as house:
        own, ids, _, _ = await paid(house, 300, seats="2")
        first = f"/v1/registrations/{ids[0]}"
        seat = (await house.service.base.ports.queries.registration(ids[0])).seats[-1].number
        for path, body in (
            ("cancel", {"seat": seat}),
            ("money-returns", {"keep": True}),
            ("payments", {"amount_minor": -1250}),
        ):
            done = await house.organizer.post(f"{first}/{path}", json=body)
            assert done.is_success, done.text
        assert await give_back_offer(house, own) == {"You get back": "€137.50", "Fee": "€137.50"}
        assert (await given_back(house, own))["You get back"] == "€137.50"


async def test_the_page_asks_for_a_transfer_by_the_day_of_the_invoice():
    """A correction gives people their days anew."""
    async with a_school() as house:
        jump(house, "2031-01-10T12:00")
        own, ids, _, _ = await paid(house, 0, invoice="true")
        before = await invoiced(house, ids[0], 15000)
        jump(house, "2031-01-12T12:00")
        await house.organizer.post(f"/v1/registrations/{ids[-1]}/cancel", json={})
        due = (await invoiced(house, ids[0], 12500)).due
        assert due != before.due
        day = Formatter("en", house.clock.now_ms()).day(date.fromisoformat(due))
        assert f"Please transfer €125 by {day}<" in (await house.public.get(own)).text


async def test_a_date_that_stays_leads_to_the_cancelled_ones_and_their_money():
    """The organizer cancels the others after the first evening, refunds them, and finds the bank file."""
    async with a_console() as (house, _, browser):
        own, ids, _, _ = await paid(house, 150)
        ada, now_ms = await browser(), wall_clock.now_ms()
        jump(house, "2031-03-20T12:00")
        await house.organizer.post(f"/v1/registrations/{ids[0]}/dates/cancel")
        page = (await house.public.get(f"{own}?all=1")).text
        gone = page.partition("Cancelled dates")[2].partition("</section>")[0]
        assert (gone.count('href="/r/'), sums(gone)) == (5, {"Not decided yet": "€125.00"})
        assert (await house.organizer.post(f"/v1/registrations/{ids[1]}/dates/money-returns")).is_success
        wall_clock.move_to(now_ms)  # her session would be over
        second = (await house.service.base.ports.queries.registration(ids[1])).event
        page = await ada.open(f"/console/events/{second}/people/{ids[1]}")
        (link,) = re.findall(r'href="([^"]+/payments/refunds)"', page)
        assert "€125.00" in await ada.open(link)


@pytest.mark.parametrize(("before", "late"), [(0, 100), (60, 40)])
async def test_the_fee_can_be_kept_of_a_transfer_that_is_recorded_late(before, late):
    """The pages speak of the course, and one decision has one mail and one invoice."""
    async with a_console() as (house, _, browser):
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        own, ids, desk, reference = await paid(house, before, invoice="true")
        await given_back(house, own)

        async def corrected():
            return len(await invoices(house, ids[0])) > 1

        await eventually(corrected)
        await move(house, ids[-1], "2031-04-23")
        await desk.send(f"{reference} late;{late},00")
        (question,) = await desk.questions()
        assert (await desk.answer(question)).is_success
        assert "23 April" not in last_mail(house), "they never had that day"
        page = (await house.public.get(own)).text
        assert ("For all 6 dates" in page, "not decided yet" in page) == (True, True)
        assert sums(page)["You get back"] == "€25.00"
        ada, told = await browser(), len(mails(house))
        series = (await house.organizer.get(f"/v1/events/{desk.event}")).json()["series"]
        page = await ada.open(f"/console/series/{series}/money")
        assert words_on(page).endswith(f"Of which undecided €{75 - before}")
        page = await ada.open(f"/console/events/{desk.event}/people/{ids[0]}")
        assert "for all dates" in page
        assert kept_on(page) == f"{75 - before}.00"
        await ada.send({"action": "keep_all", "amount": kept_on(page)})
        assert "for all dates that were cancelled together" in ada.asked
        shown = sums((await house.public.get(own)).text)
        assert shown == {"Fee": "€75.00", "Paid": "€100.00", "You get back": "€25.00"}
        assert "will be refunded by bank transfer. The organizer keeps a fee of €75." in last_mail(house)
        assert (len(mails(house)), "23 April" in last_mail(house)) == (told + 1, False)
        assert (await invoiced(house, ids[0], 7500)).ends == "2031-04-22"
        assert len(await invoices(house, ids[0])) == (5 if before else 3)


@pytest.mark.parametrize(("keep", "back"), [(True, "€10.00"), (False, "€85.00")])
async def test_one_decision_is_for_all_dates_that_the_organizer_cancelled(keep, back):
    """What was promised counts for the whole course."""
    async with a_console() as (house, _, browser):
        own, ids, desk, _ = await paid(house, 85)
        await house.organizer.post(f"/v1/registrations/{ids[0]}/dates/cancel")
        ada = await browser()
        page = await ada.open(f"/console/events/{desk.event}/people/{ids[0]}")
        assert ("Refund €75, or keep it?" in page, "€10 was promised" in page) == (True, True)
        if keep:
            await ada.send({"action": "keep_all", "amount": kept_on(page)})
            assert ada.asked.startswith("Keep €75 of what Ada")
        else:
            assert (await house.organizer.post(f"/v1/registrations/{ids[-1]}/dates/money-returns")).is_success
        assert sums((await house.public.get(own)).text)["You get back"] == back
        await ada.send({"action": "paid_all", "amount": back[1:], "refund": "1"})
        assert (f"{back[:-3]} " in ada.asked, f"been refunded {back[:-3]} " in last_mail(house)) == (
            True,
            True,
        )
        assert "You get back" not in sums((await house.public.get(own)).text)


@pytest.mark.parametrize(("euros", "back"), [(150, 75), (110, 35)])
async def test_a_course_goes_back_with_one_transfer(euros, back):
    """It is listed with the first date, also if that owes nothing, and is in no second file. One mail tells
    of it, and the books have one row each way."""
    async with a_console() as (house, _, browser):
        own, ids, desk, reference = await paid(house, euros)
        await given_back(house, own)
        assert "/payments/refunds" in await (await browser()).open(f"/console/events/{desk.event}/payments")
        await house.public.post(f"{own}/refund-account", data=ACCOUNT)
        first, api = f"/v1/events/{desk.event}", house.organizer
        fifth = "/v1/events/" + (await house.service.base.ports.queries.registration(ids[4])).event
        for path in (first, fifth):
            (row,) = (await api.get(f"{path}/transfer-refunds")).json()["items"]
            assert (row["amount_minor"], row["account"]) == (back * 100, ACCOUNT)
        file = (await api.post(f"{first}/refund-files")).json()
        assert (file["people"], file["amount_minor"]) == (1, back * 100)
        assert (await api.post(f"{fifth}/refund-files")).json()["type"].endswith("no_refund_by_file")
        xml = (await api.get(f"{first}/refund-files/{file['id']}")).text
        assert (re.findall(r"<InstdAmt[^>]*>([^<]+)", xml), reference in xml) == ([f"{back}.00"], True)
        told = len(mails(house))
        for _ in range(2):
            assert not (await api.post(f"{first}/refund-files/{file['id']}/sent")).json()["refused"]
        assert sums((await house.public.get(own)).text)["Refunded"] == f"€{back}.00"
        assert (len(mails(house)), f"been refunded €{back} " in last_mail(house)) == (told + 1, True)
        assert [row[-1] for row in (await sheets_of_month(house))[1]] == [euros, -back]


async def test_the_series_and_its_cancellation_name_sums():
    """Of all dates, and of those that are cancelled."""
    async with a_console() as (house, _, browser):
        _, ids, _, _ = await paid(house, 85)
        second = (await house.service.base.ports.queries.registration(ids[1])).event
        ada, series = await browser(), (await house.organizer.get("/v1/series")).json()["items"][0]["id"]
        page = await ada.open(f"/console/series/{series}/money")
        assert ("€85<" in page, "€65<" in page) == (True, True)
        page = await ada.open(f"/console/series/{series}/later?what=cancel&event={second}")
        assert "Refund €60 " in words_on(page)


async def test_a_card_gets_everything_back_with_one_decision():
    """Where nothing was promised."""
    async with a_shop(partitions=3) as (house, provider, _):
        links = await a_course(house, provider)
        first = (await house.public.get(f"/v1/registrations/{links[0]}")).json()["registration"]["id"]
        dates = f"/v1/registrations/{first}/dates"
        refund = (await house.organizer.post(f"{dates}/cancel")).json()["refund"]
        assert refund == {"refund_minor": 7500, "undecided": True, "keepable_minor": 7500, "online": True}
        assert (await house.organizer.post(f"{dates}/money-returns")).is_success
        assert "€75 will be refunded to the card" in last_mail(house)

        async def returned():
            return "refund" not in (await house.organizer.get(dates)).json()

        await eventually(returned)


async def test_dates_that_are_over_are_not_offered_for_cancelling():
    """The button could only be refused."""
    async with a_console() as (house, _, browser):
        _, ids, desk = await booked(house)
        path = f"/console/events/{desk.event}/people/{ids[0]}"
        assert "Cancel all dates" in await (await browser()).open(path)
        wall_clock.move_to("2031-06-01T12:00", "UTC")
        page = await (await browser(Role.MANAGER)).open(path)
        assert ("Ada Lovelace" in page, "Cancel all dates" in page) == (True, False)
