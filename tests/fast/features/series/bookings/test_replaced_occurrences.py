"""Tests invoices, refunds and monthly accounting exports when a course date is cancelled or replaced in a
later month.

A course is a series sold only as a whole; the sample has six €25 dates from 18 March 2031. The export of a
past month must not change afterwards.
"""

import re

import pytest

from tests.support.invoices.business import ADDRESS, request_invoice, sheets_of_month, text_of_pdf
from tests.support.payments.shop import eventually
from tests.support.platform import running_platform
from tests.support.series.course_transfers import ACCOUNT, book_course_by_transfer, invoicing_platform
from tests.support.series.courses import ADA, create_course_series, hidden_inputs
from tests.support.series.date_changes import fetch_registration, submit_date_change
from tests.support.series.series import advance_clock_to, wait_for_series
from tests.support.series.series import fetch_dates as dates_of

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]

REFUNDABLE_BY_TRANSFER = {
    "payment": {"transfer": ACCOUNT},
    "returning": True,
    "refund_steps": [{"hours": 24, "percent": 100}],
}
REFUND_ACCOUNT = {"account_holder": "Ada Lovelace", "iban": "DE02120300000000202051"}


async def pay_and_replace_last_date(platform, paid_minor):
    """Pay `paid_minor` of a €150 course in February, and rebook its cancelled last date in March.

    The course has begun by then. Return the id of the new registration.
    """
    advance_clock_to(platform, "2031-02-10T12:00")
    series, events = await create_course_series(platform, **REFUNDABLE_BY_TRANSFER)
    page = f"/e/acme/{series}/dates"
    chosen = {"ticket": "std"} | {f"d.{event}": "1" for event in events}
    form = hidden_inputs((await platform.public.get(page, params=chosen)).text) | ADA
    booked = await platform.public.post(page, data=form | {"payment": "transfer", "invoice": "true"})
    link = re.findall(r"/r/(\w+)", booked.headers["location"])[0]
    dates = (await platform.public.get(f"/v1/registrations/{link}/dates")).json()["dates"]
    first_path = f"/v1/registrations/{dates[0]['registration']}"

    async def has_invoice():
        return (await platform.organizer.get(f"{first_path}/invoices")).json()["items"]

    await eventually(has_invoice)
    payment = {"amount_minor": paid_minor, "source": "transfer", "reference": "statement 4"}
    await platform.organizer.post(f"{first_path}/dates/payments", json=payment)
    await platform.organizer.put(
        f"/v1/registrations/{dates[-1]['registration']}/refund-account", json=REFUND_ACCOUNT
    )
    advance_clock_to(platform, "2031-03-20T12:00")
    await platform.organizer.post(f"/v1/events/{events[-1]}/cancel", json={})
    await platform.organizer.patch(f"/v1/series/{series}", json={"dates": ["2031-06-03T19:00"]})
    await wait_for_series(platform, series)
    added_event = (await dates_of(platform, series))[-1]["event"]
    last_link = dates[-1]["link"]

    async def is_added_date_offered():
        return f"date={added_event}" in (await platform.public.get(f"/r/{last_link}/date")).text

    await eventually(is_added_date_offered)
    rebooked = await submit_date_change(platform, last_link, added_event)
    return (await fetch_registration(platform, re.findall(r"/r/(\w+)", rebooked.headers["location"])[0]))[
        "id"
    ]


async def unpaid_amounts_in_february(platform):
    """Return the unpaid amount of each open invoice in February's accounting export."""
    started = await platform.organizer.post("/v1/invoice-books", json={"month": "2031-02", "files": False})

    async def finished_job():
        job = (await platform.organizer.get(f"/v1/jobs/{started.json()['id']}")).json()
        return job["status"] == "done" and job

    return [invoice["open_minor"] for invoice in (await eventually(finished_job))["open_invoices"]]


@pytest.mark.parametrize(("paid_minor", "still_due"), [(15000, []), (13500, ["€15.00"])])
async def test_new_invoice_does_not_request_money_already_paid(paid_minor, still_due):
    """In `pay_and_replace_last_date`, rules 10 gave the new date its own invoice after moving the payment."""
    async with running_platform(
        snapshot=f"bookings/replaced-date-paid-{paid_minor}", partitions=3
    ) as platform:
        path = f"/v1/registrations/{platform.recorded['order']}/invoices"
        invoice_text = text_of_pdf((await platform.organizer.get(f"{path}/1/pdf")).content)
        assert re.findall(r"Please pay (€[\d.]+\d)", invoice_text) == still_due


async def test_replacement_date_keeps_the_refund_deadlines_of_the_course():
    """The course has begun, so no refund is promised, and the organizer has to decide about the €25."""
    async with invoicing_platform() as platform:
        path = f"/v1/registrations/{await pay_and_replace_last_date(platform, paid_minor=15000)}"
        await platform.organizer.post(f"{path}/cancel", json={})
        payment = (await platform.organizer.get(path)).json()["registration"]["payment"]
        assert (payment.get("undecided_minor"), payment.get("promised_minor")) == (2500, None)


async def test_replacement_date_keeps_the_refund_account():
    async with invoicing_platform() as platform:
        response = await platform.organizer.get(
            f"/v1/registrations/{await pay_and_replace_last_date(platform, paid_minor=15000)}/refund-account"
        )
        assert REFUND_ACCOUNT["iban"] in response.text


async def test_replacement_leaves_the_previous_months_export_unchanged():
    async with invoicing_platform() as platform:
        await pay_and_replace_last_date(platform, paid_minor=13500)
        assert await unpaid_amounts_in_february(platform) == [1500]
        _, money_movements, *_ = await sheets_of_month(platform, "2031-02")
        assert [euros for *_, euros in money_movements] == [135]


async def test_invoice_is_not_open_when_a_refund_precedes_its_correction_by_a_month_end():
    """The refund is recorded at the end of February, and the invoice is corrected in March."""
    async with invoicing_platform() as platform:
        advance_clock_to(platform, "2031-02-10T12:00")
        _, ids, _ = await book_course_by_transfer(
            platform,
            {"returning": True, "refund_steps": REFUNDABLE_BY_TRANSFER["refund_steps"]},
            invoice="true",
        )
        first_path, last_path = (
            f"/v1/registrations/{registration_id}" for registration_id in (ids[0], ids[-1])
        )

        async def documents():
            return (await platform.organizer.get(f"{first_path}/invoices")).json()["items"]

        await eventually(documents)
        await platform.organizer.post(f"{first_path}/dates/payments", json={"amount_minor": 15000})
        advance_clock_to(platform, "2031-02-28T23:59")
        await platform.organizer.post(f"{last_path}/cancel", json={})
        await platform.organizer.post(f"{last_path}/payments", json={"amount_minor": -2500})
        advance_clock_to(platform, "2031-03-01T00:05")
        await platform.organizer.post(f"{first_path}/invoices", json={"buyer": ADDRESS})
        assert len(await documents()) == 3
        assert await unpaid_amounts_in_february(platform) == []


async def test_an_invoice_stays_open_when_only_its_first_date_is_cancelled():
    """The other dates are still owed."""
    async with invoicing_platform() as platform:
        advance_clock_to(platform, "2031-02-10T12:00")
        _, ids, _ = await book_course_by_transfer(platform, {}, invoice="true")
        first_path = f"/v1/registrations/{ids[0]}"

        async def documents():
            return (await platform.organizer.get(f"{first_path}/invoices")).json()["items"]

        await eventually(documents)
        advance_clock_to(platform, "2031-03-02T12:00")
        event = (await platform.organizer.get(first_path)).json()["registration"]["event"]
        await platform.organizer.post(f"/v1/events/{event}/cancel", json={})
        assert await unpaid_amounts_in_february(platform) == [15000]


async def test_cancelling_an_event_leaves_its_invoice_open_in_earlier_exports():
    async with invoicing_platform() as platform:
        advance_clock_to(platform, "2031-02-10T12:00")
        times = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}
        event = await platform.open_event(payment={"at_door": True}, **times)
        await request_invoice(platform, (await platform.register(event)).json()["registration"]["id"])
        assert await unpaid_amounts_in_february(platform) == [2500]
        advance_clock_to(platform, "2031-03-02T12:00")
        await platform.organizer.post(f"/v1/events/{event}/cancel", json={})
        assert await unpaid_amounts_in_february(platform) == [2500]
