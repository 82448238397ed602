"""A date of a course is cancelled a month after it was paid, and people take another one instead."""

import re

import pytest

from tests.support.invoices.business import ADDRESS, invoiced, sheets_of_month, words
from tests.support.payments.shop import eventually
from tests.support.series.course_transfers import ACCOUNT, a_school, booked
from tests.support.series.courses import ADA, a_course, hidden
from tests.support.series.date_changes import registration, take, told
from tests.support.series.series import dates as dates_of
from tests.support.series.series import jump, settled

pytestmark = pytest.mark.usefixtures("nothing_is_cached")

TERMS = {"payment": {"transfer": ACCOUNT}, "returning": True, "refund_steps": [{"hours": 24, "percent": 100}]}
HERS = {"account_holder": "Ada Lovelace", "iban": "DE02120300000000202051"}


async def replaced(house, paid_minor):
    """Somebody pays so much of 150 euros in February, and takes another date for the last one in March, when
    the course has begun: the id of the new registration."""
    jump(house, "2031-02-10T12:00")
    series, events = await a_course(house, **TERMS)
    page, chosen = f"/e/acme/{series}/dates", {"ticket": "std"} | {f"d.{each}": "1" for each in events}
    form = hidden((await house.public.get(page, params=chosen)).text) | ADA
    booked = await house.public.post(page, data=form | {"payment": "transfer", "invoice": "true"})
    link = re.findall(r"/r/(\w+)", booked.headers["location"])[0]
    dates = (await house.public.get(f"/v1/registrations/{link}/dates")).json()["dates"]
    first = f"/v1/registrations/{dates[0]['registration']}"

    async def has_invoice():
        return (await house.organizer.get(f"{first}/invoices")).json()["items"]

    await eventually(has_invoice)
    money = {"amount_minor": paid_minor, "source": "transfer", "reference": "statement 4"}
    await house.organizer.post(f"{first}/dates/payments", json=money)
    await house.organizer.put(f"/v1/registrations/{dates[-1]['registration']}/refund-account", json=HERS)
    jump(house, "2031-03-20T12:00")
    await house.organizer.post(f"/v1/events/{events[-1]}/cancel", json={})
    await house.organizer.patch(f"/v1/series/{series}", json={"dates": ["2031-06-03T19:00"]})
    await settled(house, series)
    new, last = (await dates_of(house, series))[-1]["event"], dates[-1]["link"]

    async def offered():
        return f'<option value="{new}"' in (await house.public.get(f"/r/{last}/date")).text

    await eventually(offered)
    taken = await take(house, last, new)
    return (await registration(house, re.findall(r"/r/(\w+)", taken.headers["location"])[0]))["id"]


async def open_in_february(house):
    """What the books of that month have as still to pay, by invoice."""
    started = await house.organizer.post("/v1/invoice-books", json={"month": "2031-02", "files": False})

    async def written():
        job = (await house.organizer.get(f"/v1/jobs/{started.json()['id']}")).json()
        return job["status"] == "done" and job

    return [each["open_minor"] for each in (await eventually(written))["open_invoices"]]


@pytest.mark.parametrize(("paid_minor", "still_due"), [(15000, []), (13500, ["€15.00"])])
async def test_nobody_is_asked_for_money_that_goes_along(paid_minor, still_due):
    """Under rules 10 the new date has an invoice of its own, which is issued when the money is there."""
    async with a_school(rules_version=10) as house:
        new = await replaced(house, paid_minor)
        path = f"/v1/registrations/{new}/invoices"
        said = words((await house.organizer.get(f"{path}/1/pdf")).content)
        assert re.findall(r"Please pay (€[\d.]+\d)", said) == still_due
        event = (await house.organizer.get(f"/v1/registrations/{new}")).json()["registration"]["event"]
        assert [kind for of, kind in await told(house, 3) if of == event] == ["confirmed", "invoice"]


async def test_the_times_for_refunds_stay_those_of_the_course():
    """Nothing is promised for the new date that was over for all others."""
    async with a_school() as house:
        path = f"/v1/registrations/{await replaced(house, 15000)}"
        await house.organizer.post(f"{path}/cancel", json={})
        payment = (await house.organizer.get(path)).json()["registration"]["payment"]
        assert (payment.get("undecided_minor"), payment.get("promised_minor")) == (2500, None)


async def test_the_account_for_refunds_goes_along():
    """Nobody is asked for it again."""
    async with a_school() as house:
        known = await house.organizer.get(f"/v1/registrations/{await replaced(house, 15000)}/refund-account")
        assert HERS["iban"] in known.text


async def test_the_books_of_the_month_before_stay():
    """The money came then as one payment, and paid the invoice that there was."""
    async with a_school() as house:
        await replaced(house, 13500)
        assert await open_in_february(house) == [1500]
        assert [row[-1] for row in (await sheets_of_month(house, "2031-02"))[1]] == [135]


async def test_a_refund_whose_correction_follows_in_the_next_month_is_not_owed():
    """An invoice for several dates is corrected a minute later."""
    async with a_school() as house:
        jump(house, "2031-02-10T12:00")
        _, ids, _ = await booked(
            house, {"returning": True, "refund_steps": TERMS["refund_steps"]}, invoice="true"
        )
        first, last = (f"/v1/registrations/{each}" for each in (ids[0], ids[-1]))

        async def documents():
            return (await house.organizer.get(f"{first}/invoices")).json()["items"]

        await eventually(documents)
        await house.organizer.post(f"{first}/dates/payments", json={"amount_minor": 15000})
        jump(house, "2031-02-28T23:59")
        await house.organizer.post(f"{last}/cancel", json={})
        await house.organizer.post(f"{last}/payments", json={"amount_minor": -2500})
        jump(house, "2031-03-01T00:05")
        await house.organizer.post(f"{first}/invoices", json={"buyer": ADDRESS})
        assert len(await documents()) == 3
        assert await open_in_february(house) == []


async def test_an_invoice_stays_open_when_only_its_first_date_is_cancelled():
    """The other dates are still owed."""
    async with a_school() as house:
        jump(house, "2031-02-10T12:00")
        _, ids, _ = await booked(house, {}, invoice="true")
        first = f"/v1/registrations/{ids[0]}"

        async def documents():
            return (await house.organizer.get(f"{first}/invoices")).json()["items"]

        await eventually(documents)
        jump(house, "2031-03-02T12:00")
        event = (await house.organizer.get(first)).json()["registration"]["event"]
        await house.organizer.post(f"/v1/events/{event}/cancel", json={})
        assert await open_in_february(house) == [15000]


async def test_an_invoice_was_open_in_the_months_before_its_event_was_cancelled():
    """The books of a month do not change afterwards."""
    async with a_school() as house:
        jump(house, "2031-02-10T12:00")
        times = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}
        event = await house.open_event(payment={"at_door": True}, **times)
        await invoiced(house, (await house.register(event)).json()["registration"]["id"])
        assert await open_in_february(house) == [2500]
        jump(house, "2031-03-02T12:00")
        await house.organizer.post(f"/v1/events/{event}/cancel", json={})
        assert await open_in_february(house) == [2500]
