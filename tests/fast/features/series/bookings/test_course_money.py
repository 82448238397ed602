"""Tests that cancellation fees and refunds for a course (a series sold only as a whole) apply to its total.

The sample course has six €25 dates, and by default half the total is kept as a fee on cancellation.
`amounts_by_kind` extracts the labelled amounts from a page. Money is "undecided" until the organizer chooses
to keep or refund it, which the API does with `money-returns`.
"""

import re
from datetime import date

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import mails, running_console
from tests.support.invoices.bookings import book_paid_dates, invoices
from tests.support.invoices.business import SELLER, sheets_of_month
from tests.support.payments.shop import eventually, online_shop
from tests.support.platform import new_idempotency_key
from tests.support.rescheduling import EventClient, move_clock_to_utc, settle
from tests.support.series.course_transfers import book_course_by_transfer, invoicing_platform, reference_on
from tests.support.series.priced_dates import PRICED
from tests.support.series.series import advance_clock_to
from tests.support.site.order_page import amounts_by_kind, cancellation_amounts, main_text
from veltrix.domain import limits
from veltrix.domain.money.orders import order_of
from veltrix.formats.formatting.formatter import Formatter
from veltrix.ports.members import Role

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]

HALF_REFUND_TERMS = {"returning": True, "refund_steps": [{"hours": 0, "percent": 50}]}
"""Buyers may cancel by themselves (`returning`), and get 50% back until the start."""
ACCOUNT = {"account_holder": "Ada Lovelace", "iban": "DE02120300000000202051"}


@pytest.fixture(autouse=True)
def _short_invoice_correction_delay(monkeypatch):
    monkeypatch.setattr(limits, "INVOICE_DEBOUNCE_S", 0.5)


async def book_and_pay(platform, euros, rules=HALF_REFUND_TERMS, **form_fields):
    """Book six dates at €25 each and pay `euros` by bank transfer.

    Return the page path, the registration ids, the first date's payments client and the payment reference.
    """
    page_path, ids, payments = await book_course_by_transfer(platform, rules, **form_fields)
    reference = reference_on((await platform.public.get(page_path)).text)
    if euros:
        await payments.import_statement(f"{reference};{euros},00")
    return page_path.partition("?")[0], ids, payments, reference


async def cancel_course(platform, page_path):
    """Cancel all dates as the buyer and return the totals on the registration page."""
    await platform.public.post(f"{page_path}/dates/cancel", data={"key": new_idempotency_key()})
    return amounts_by_kind((await platform.public.get(page_path)).text)


async def wait_for_invoice(platform, registration_id, total_minor):
    """Wait until the current invoice has this total, and return the invoice."""

    async def has_total():
        is_credit_note, newest_total_minor = (await invoices(platform, registration_id))[-1]
        return not is_credit_note and newest_total_minor == total_minor

    await eventually(has_total)
    return (await platform.service.foundation.ports.queries.registration(registration_id)).invoices[-1]


async def reschedule_date(platform, registration, day):
    """Move the date of a registration to another day."""
    event = (await platform.service.foundation.ports.queries.registration(registration)).event
    times = {"starts_at": f"{day}T19:00", "ends_at": f"{day}T21:00"}
    assert (await platform.organizer.patch(f"/v1/events/{event}", json=times)).is_success


def keepable_amount(page):
    """Return the amount that the console offers to keep."""
    return re.search(r'name="amount" value="([^"]+)">\s*<input[^>]*>\s*<button[^>]*value="keep_all"', page)[1]


def last_mail(platform):
    """Return the text of the newest mail about several dates."""
    _recipient, mail = mails(platform)[-1]
    return " ".join(mail.get_body(("plain",)).get_content().split())


async def test_fee_invoice_keeps_the_original_days_when_dates_are_rescheduled(monkeypatch):
    async with invoicing_platform() as platform:
        page_path, ids, _, _ = await book_and_pay(platform, 150, invoice="true")
        days = [line.day for line in (await wait_for_invoice(platform, ids[0], 15000)).lines]
        queries = platform.service.foundation.ports.queries
        # Delay the invoice's correction until two dates have moved.
        monkeypatch.setattr(limits, "INVOICE_DEBOUNCE_S", 60.0)
        await cancel_course(platform, page_path)
        await reschedule_date(platform, ids[0], "2031-03-19")
        await reschedule_date(platform, ids[1], "2031-03-26")
        reconciler = platform.service.foundation.billing.reconciler
        first = await queries.registration(ids[0])

        async def is_outdated():
            return (
                await reconciler.bills.load(await queries.registration(first.id), order_of(first))
            ).is_outdated()

        async def is_corrected():
            wall_clock.advance(60_000)
            return not await is_outdated()

        await eventually(is_corrected)
        assert [line.day for line in (await wait_for_invoice(platform, ids[0], 7500)).lines] == days
        await reschedule_date(platform, ids[2], "2031-04-02")
        assert not await is_outdated()
        assert len(await invoices(platform, ids[0])) == 3  # the invoice, its credit note, the fee's invoice


@pytest.mark.parametrize(
    ("euros", "expected_fee", "expected_refund"), [(60, "€60.00", None), (85, "€75.00", "€10.00")]
)
async def test_fee_is_based_on_the_course_total_and_capped_at_the_amount_paid(
    euros, expected_fee, expected_refund
):
    async with invoicing_platform() as platform:
        page_path, ids, _, _ = await book_and_pay(platform, euros, invoice="true")
        offer = await cancellation_amounts(platform, page_path)
        assert (offer["Fee"], offer.get("You get back")) == (expected_fee, expected_refund)
        totals = await cancel_course(platform, page_path)
        assert (totals["Fee"], totals.get("You get back")) == (expected_fee, expected_refund)
        assert (
            f"To be refunded: {expected_refund.removesuffix('.00')} "
            if expected_refund
            else f"a fee of {expected_fee.removesuffix('.00')}."
        ) in last_mail(platform)
        await wait_for_invoice(platform, ids[0], min(euros, 75) * 100)
        _, _, sums_sheet, _ = await sheets_of_month(platform)
        # In the monthly books, only what was paid beyond the €75 fee is unsettled.
        _, _, _, _, uninvoiced, unpaid, overpaid, open_invoices = (row[-1] for row in sums_sheet)
        assert (uninvoiced, unpaid, overpaid, open_invoices) == (0, 0, max(0, euros - 75), 0)


@pytest.mark.parametrize(("overpaid_minor", "expected_refund"), [(0, "€123.45"), (310, "€126.55")])
async def test_refund_matches_the_amount_shown_before_cancelling(overpaid_minor, expected_refund):
    """Half of six times €41.15 is rounded once. An overpayment is refunded too."""
    async with invoicing_platform() as platform:
        ticket = PRICED["categories"][0]
        odd_priced_types = [ticket | {"price": {"amount_minor": 4115, "currency": "EUR"}}]
        page_path, ids, _, _ = await book_and_pay(
            platform, 0, HALF_REFUND_TERMS | {"categories": odd_priced_types}, invoice="true"
        )
        money = {"amount_minor": 6 * 4115 + overpaid_minor}
        await platform.organizer.post(f"/v1/registrations/{ids[0]}/dates/payments", json=money)
        assert (await cancellation_amounts(platform, page_path))["You get back"] == expected_refund
        totals = await cancel_course(platform, page_path)
        assert (totals["Fee"], totals["You get back"]) == ("€123.45", expected_refund)
        await wait_for_invoice(platform, ids[0], 12345)


async def test_previously_retained_fee_is_excluded_from_the_refund():
    """Of twelve €25 tickets, one is cancelled and settled first. Half of the remaining €275 is refunded."""
    async with invoicing_platform() as platform:
        page_path, ids, _, _ = await book_and_pay(platform, 300, seats="2")
        first_path = f"/v1/registrations/{ids[0]}"
        ticket_number = (
            (await platform.service.foundation.ports.queries.registration(ids[0])).items[-1].number
        )
        for path, body in (
            ("cancel", {"seat": ticket_number}),
            ("money-returns", {"keep": True}),
            ("payments", {"amount_minor": -1250}),
        ):
            response = await platform.organizer.post(f"{first_path}/{path}", json=body)
            assert response.is_success, response.text
        assert await cancellation_amounts(platform, page_path) == {
            "You get back": "€137.50",
            "Fee": "€137.50",
        }
        assert (await cancel_course(platform, page_path))["You get back"] == "€137.50"


async def test_page_shows_the_due_date_of_the_corrected_invoice():
    async with invoicing_platform() as platform:
        advance_clock_to(platform, "2031-01-10T12:00")
        page_path, ids, _, _ = await book_and_pay(platform, 0, invoice="true")
        before = await wait_for_invoice(platform, ids[0], 15000)
        advance_clock_to(platform, "2031-01-12T12:00")
        await platform.organizer.post(f"/v1/registrations/{ids[-1]}/cancel", json={})
        due = (await wait_for_invoice(platform, ids[0], 12500)).due
        assert due != before.due
        day = Formatter("en", platform.clock.now_ms()).day(date.fromisoformat(due))
        assert f"Please transfer €125 by {day}<" in (await platform.public.get(page_path)).text


async def test_remaining_date_shows_the_cancelled_dates_and_their_refund():
    async with running_console() as (platform, _, sign_in):
        page_path, ids, _, _ = await book_and_pay(platform, 150)
        member = await sign_in()
        now_ms = wall_clock.now_ms()
        advance_clock_to(platform, "2031-03-20T12:00")
        await platform.organizer.post(f"/v1/registrations/{ids[0]}/dates/cancel")
        page = (await platform.public.get(f"{page_path}?all=1")).text
        cancelled_section = page.partition("Cancelled dates")[2].partition("</section>")[0]
        assert cancelled_section.count('href="/r/') == 5
        assert amounts_by_kind(cancelled_section) == {"Not decided yet": "€125.00"}
        assert (await platform.organizer.post(f"/v1/registrations/{ids[1]}/dates/money-returns")).is_success
        wall_clock.move_to(now_ms)  # otherwise the console session would have expired
        second_event = (await platform.service.foundation.ports.queries.registration(ids[1])).event
        page = await member.open(f"/console/events/{second_event}/people/{ids[1]}")
        (link,) = re.findall(r'href="([^"]+/payments/refunds)"', page)
        assert "€125.00" in await member.open(link)


@pytest.mark.parametrize(("euros_before", "euros_late"), [(0, 100), (60, 40)])
async def test_fee_can_be_retained_from_a_transfer_recorded_after_cancellation(euros_before, euros_late):
    """€100 arrives in total. The part of the €75 fee that was unpaid at cancellation starts out undecided."""
    async with running_console() as (platform, _, sign_in):
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        page_path, ids, payments, reference = await book_and_pay(platform, euros_before, invoice="true")
        await cancel_course(platform, page_path)

        async def corrected():
            return len(await invoices(platform, ids[0])) > 1

        await eventually(corrected)
        await reschedule_date(platform, ids[-1], "2031-04-23")
        await payments.import_statement(f"{reference} late;{euros_late},00")
        (question,) = await payments.questions()
        assert (await payments.answer(question)).is_success
        assert "23 April" not in last_mail(platform), "the date was moved after the cancellation"
        page = (await platform.public.get(page_path)).text
        assert "For all 6 dates" in page
        assert "not decided yet" in page
        assert amounts_by_kind(page)["You get back"] == "€25.00"
        member = await sign_in()
        mail_count = len(mails(platform))
        series = (await platform.organizer.get(f"/v1/events/{payments.event}")).json()["series"]
        page = await member.open(f"/console/series/{series}/money")
        assert main_text(page).endswith(f"To refund €{euros_late} = Received €100")
        (sums,) = (await platform.organizer.get(f"/v1/series/{series}/money")).json()["items"]
        assert sums["undecided_minor"] == (75 - euros_before) * 100
        page = await member.open(f"/console/events/{payments.event}/people/{ids[0]}")
        assert "for all dates" in page
        assert keepable_amount(page) == f"{75 - euros_before}.00"
        await member.send({"action": "keep_all", "amount": keepable_amount(page)})
        assert "for all dates that were cancelled together" in member.confirmation
        totals = amounts_by_kind((await platform.public.get(page_path)).text)
        assert totals == {"Fee": "€75.00", "Paid": "€100.00", "You get back": "€25.00"}
        assert "will be refunded by bank transfer. The organizer keeps a fee of €75." in last_mail(platform)
        assert len(mails(platform)) == mail_count + 1
        assert "23 April" not in last_mail(platform)
        assert (await wait_for_invoice(platform, ids[0], 7500)).ends == "2031-04-22"
        assert len(await invoices(platform, ids[0])) == (5 if euros_before else 3)


@pytest.mark.parametrize(("keep", "expected_refund"), [(True, "€10.00"), (False, "€85.00")])
async def test_one_refund_decision_covers_all_dates_cancelled_by_the_organizer(keep, expected_refund):
    async with running_console() as (platform, _, sign_in):
        page_path, ids, payments, _ = await book_and_pay(platform, 85)
        await platform.organizer.post(f"/v1/registrations/{ids[0]}/dates/cancel")
        member = await sign_in()
        page = await member.open(f"/console/events/{payments.event}/people/{ids[0]}")
        assert "Refund €75, or keep it?" in page
        assert "€10 was promised" in page
        if keep:
            await member.send({"action": "keep_all", "amount": keepable_amount(page)})
            assert member.confirmation.startswith("Keep €75 of what Ada")
        else:
            assert (
                await platform.organizer.post(f"/v1/registrations/{ids[-1]}/dates/money-returns")
            ).is_success
        assert amounts_by_kind((await platform.public.get(page_path)).text)["You get back"] == expected_refund
        await member.send({"action": "paid_all", "amount": expected_refund.removeprefix("€"), "refund": "1"})
        assert f"{expected_refund.removesuffix('.00')} " in member.confirmation
        assert f"been refunded {expected_refund.removesuffix('.00')} " in last_mail(platform)
        assert "You get back" not in amounts_by_kind((await platform.public.get(page_path)).text)


@pytest.mark.parametrize(("euros", "expected_refund"), [(150, 75), (110, 35)])
async def test_course_is_refunded_with_one_bank_transfer_and_one_mail(euros, expected_refund):
    async with running_console() as (platform, _, sign_in):
        page_path, ids, payments, reference = await book_and_pay(platform, euros)
        await cancel_course(platform, page_path)
        assert "/payments/refunds" in await (await sign_in()).open(
            f"/console/events/{payments.event}/payments"
        )
        await platform.public.post(f"{page_path}/refund-account", data=ACCOUNT)
        first_event_path = f"/v1/events/{payments.event}"
        api = platform.organizer
        fifth_event_path = (
            "/v1/events/" + (await platform.service.foundation.ports.queries.registration(ids[4])).event
        )
        for path in (first_event_path, fifth_event_path):
            (row,) = (await api.get(f"{path}/transfer-refunds")).json()["items"]
            assert (row["amount_minor"], row["account"]) == (expected_refund * 100, ACCOUNT)
        file = (await api.post(f"{first_event_path}/refund-files")).json()
        assert (file["people"], file["amount_minor"]) == (1, expected_refund * 100)
        assert (
            (await api.post(f"{fifth_event_path}/refund-files")).json()["type"].endswith("no_refund_by_file")
        )
        xml = (await api.get(f"{first_event_path}/refund-files/{file['id']}")).text
        assert re.findall(r"<InstdAmt[^>]*>([^<]+)", xml) == [f"{expected_refund}.00"]
        assert reference in xml
        mail_count = len(mails(platform))
        for _ in range(2):
            assert not (await api.post(f"{first_event_path}/refund-files/{file['id']}/sent")).json()[
                "refused"
            ]
        assert (
            amounts_by_kind((await platform.public.get(page_path)).text)["Refunded"]
            == f"€{expected_refund}.00"
        )
        assert len(mails(platform)) == mail_count + 1
        assert f"been refunded €{expected_refund} " in last_mail(platform)
        _, money_sheet, _, _ = await sheets_of_month(platform)
        assert [row[-1] for row in money_sheet] == [euros, -expected_refund]


async def test_series_money_and_cancellation_pages_show_totals():
    async with running_console() as (platform, _, sign_in):
        _, ids, _, _ = await book_and_pay(platform, 85)
        second_event = (await platform.service.foundation.ports.queries.registration(ids[1])).event
        member = await sign_in()
        series = (await platform.organizer.get("/v1/series")).json()["items"][0]["id"]
        page = await member.open(f"/console/series/{series}/money")
        assert "€85<" in page
        assert "€65<" in page
        page = await member.open(f"/console/series/{series}/later?what=cancel&event={second_event}")
        assert "Refund €60 " in main_text(page)


async def test_one_decision_refunds_a_card_payment_for_all_dates():
    async with online_shop(partitions=3) as (platform, provider, _):
        links = await book_paid_dates(platform, provider)
        first = (await platform.public.get(f"/v1/registrations/{links[0]}")).json()["registration"]["id"]
        dates = f"/v1/registrations/{first}/dates"
        refund = (await platform.organizer.post(f"{dates}/cancel")).json()["refund"]
        assert refund == {"refund_minor": 7500, "undecided": True, "keepable_minor": 7500, "online": True}
        assert (await platform.organizer.post(f"{dates}/money-returns")).is_success
        assert "€75 will be refunded to the card" in last_mail(platform)

        async def is_refunded():
            return "refund" not in (await platform.organizer.get(dates)).json()

        await eventually(is_refunded)


async def test_dates_that_are_over_are_not_offered_for_cancelling():
    async with running_console() as (platform, _, sign_in):
        _, ids, payments = await book_course_by_transfer(platform)
        path = f"/console/events/{payments.event}/people/{ids[0]}"
        assert "Cancel all dates" in await (await sign_in()).open(path)
        wall_clock.move_to("2031-06-01T12:00", "UTC")
        page = await (await sign_in(Role.MANAGER)).open(path)
        assert "Ada Lovelace" in page
        assert "Cancel all dates" not in page


async def test_extra_that_is_bought_after_a_move_bears_no_part_of_the_fee():
    book = {"key": "book", "title": "Book", "price": {"amount_minor": 1000}, "addon_to": []}
    ticket = PRICED["categories"][0] | {"price": {"amount_minor": 4115}}  # so that the fee is rounded once
    steps = [{"hours": 336, "percent": 100}, {"hours": 0, "percent": 50}]
    terms = {"returning": True, "refund_steps": steps, "categories": [ticket, book]}
    async with invoicing_platform() as platform:
        page_path, ids, _, _ = await book_and_pay(platform, 0, terms)
        path, organizer = f"/v1/registrations/{ids[0]}", platform.organizer
        await organizer.post(f"{path}/dates/payments", json={"amount_minor": 6 * 4115})
        first = EventClient(platform, (await platform.ledger.registration(ids[0])).event)
        await move_clock_to_utc("2031-03-05T09:00")
        await first.call("POST", "/reschedule", starts_at="2031-03-22T19:00", full_refund=False)
        await settle()
        for action, body in ("addons", {"seat": 1, "category": "book"}), ("payments", {"amount_minor": 1000}):
            headers = {"idempotency-key": new_idempotency_key()}
            (await organizer.post(f"{path}/{action}", json=body, headers=headers)).raise_for_status()
        page = (await platform.public.get(f"{page_path}/cancel")).text
        totals = await cancel_course(platform, page_path)
        assert (totals["Fee"], totals["You get back"]) == ("€123.45", "€133.45")
        assert "1 × Book: Full refund until" in page
