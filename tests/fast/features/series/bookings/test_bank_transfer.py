"""Tests paying for a course (a series whose dates are sold only together) with one bank transfer.

The sample course has six dates at €25 each, with one registration per date. A bank statement line such as
"pottery;60,00" has the transfer's text and its amount in euros. `balances` returns the cents paid for each
date. The API calls an unmatched transfer a payment question.
"""

import re

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import mails, running_console
from tests.support.invoices.business import sheets_of_month, text_of_pdf
from tests.support.payments.shop import eventually
from tests.support.platform import new_idempotency_key, running_platform
from tests.support.series.bookings import book, booking_body
from tests.support.series.course_transfers import (
    ACCOUNT,
    book_course_by_transfer,
    invoicing_platform,
    reference_on,
)
from tests.support.series.courses import create_course_series
from tests.support.series.priced_dates import TIMES, balances
from tests.support.site.order_page import amounts_by_kind
from veltrix.domain import limits
from veltrix.domain.events.local_times import instant_ms

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]


async def test_page_mail_and_invoice_ask_for_the_same_transfer():
    """The pages of later dates show the same payment reference as the first."""
    async with invoicing_platform() as platform:
        page_path, ids, _ = await book_course_by_transfer(platform, invoice="true")
        page = (await platform.public.get(page_path)).text
        reference = reference_on(page)
        assert "Scan with your banking app" in page
        assert re.findall(r"Please transfer (\S+)", page) == ["€150"]
        last_date_url = platform.service.foundation.links.page(
            platform.service.foundation.signer.link(ids[-1], holder=1)
        )
        assert (
            reference_on((await platform.public.get(last_date_url[last_date_url.index("/r/") :])).text)
            == reference
        )
        ((_, mail),) = mails(platform)
        text = " ".join(mail.get_body(("plain",)).get_content().split())
        assert "Please transfer €150 " in text
        assert reference in text
        pdf = await platform.organizer.get(f"/v1/registrations/{ids[0]}/invoices/1/pdf")
        invoice_text = text_of_pdf(pdf.content)
        assert "Please pay €150.00 before" in invoice_text
        assert reference in invoice_text


async def test_invoice_errors_are_shown_at_their_fields():
    async with invoicing_platform() as platform:
        series, events = await create_course_series(platform, payment={"transfer": ACCOUNT})
        form = {"ticket": "std", "invoice": "true", "invoice.name": "Example Engines Ltd"}
        form |= {"key": new_idempotency_key(), "name": "Ada Lovelace", "email": "ada@example.org"}
        form |= {f"d.{event}": "1" for event in events} | {"invoice.vat_id": "DE1"}
        page = (await platform.public.post(f"/e/acme/{series}/dates", data=form)).text
        assert re.search(r'id="invoice\.\w+-error">\w', page)
        assert re.search(r"</b> Please check the marked fields.\s*</p>", page)


async def test_bank_statement_pays_all_dates_and_reimport_records_nothing():
    async with invoicing_platform() as platform:
        page_path, ids, payments = await book_course_by_transfer(platform)
        reference = reference_on((await platform.public.get(page_path)).text)
        first = f"{reference} first;60,00"
        second = f"{reference} rest;90,00"
        assert [item["result"] for item in (await payments.import_statement(first))["payments"]] == [
            "recorded"
        ]
        assert await balances(platform, ids) == [2500, 2500, 1000, 0, 0, 0]
        assert "Please transfer €90 " in (await platform.public.get(page_path)).text
        assert "To pay: €90" in mails(platform)[-1][1].get_body(("plain",)).get_content()
        for results in (["known", "recorded"], ["known", "known"]):
            assert [
                item["result"] for item in (await payments.import_statement(first, second))["payments"]
            ] == results
        assert await balances(platform, ids) == [2500] * 6
        assert [mail["subject"].split(":")[0] for _, mail in mails(platform)[1:]] == ["Payment received"] * 2
        second_mail = mails(platform)[-1][1].get_body(("plain",)).get_content()
        assert "4 dates, Tuesdays" in second_mail, "the first two dates were already paid"


@pytest.mark.parametrize("manual_euros", [[60], [150], [25, 30, 20]])
async def test_import_skips_course_payments_already_recorded_manually(manual_euros):
    async with running_console() as (platform, _, sign_in):
        page_path, ids, payments = await book_course_by_transfer(platform)
        reference = reference_on((await platform.public.get(page_path)).text)
        member = await sign_in()
        for euros in manual_euros:
            await member.open(f"/console/events/{payments.event}/people/{ids[0]}")
            await member.send({"action": "paid_all", "amount": str(euros), "source": "transfer"})
        report = await payments.import_statement(*(f"{reference};{euros},00" for euros in manual_euros))
        assert [item.get("reason") for item in report["payments"]] == ["recorded_before"] * len(manual_euros)
        assert sum(await balances(platform, ids)) == sum(manual_euros) * 100


@pytest.mark.parametrize(
    ("euros", "expected"),
    [(150, [2500] * 6), (50, [2500, 2500, 0, 0, 0, 0]), (25, [0, 2500, 0, 0, 0, 0])],
)
async def test_payment_above_the_price_of_one_date_is_recorded_once_for_the_whole_booking(euros, expected):
    """The payment is entered on the order of the second date, and the form is submitted twice."""
    async with running_console() as (platform, _, sign_in):
        _, ids, _ = await book_course_by_transfer(platform)
        booking = (await platform.organizer.get(f"/v1/registrations/{ids[1]}/dates")).json()
        path = f"/console/events/{booking['dates'][1]['event']}/people/{ids[1]}"
        member = await sign_in()
        await member.open(f"{path}?open=paid")
        form = member.hidden_fields() | {"action": "paid", "amount": str(euros), "source": "transfer"}
        for _ in range(2):
            await member.send(form, path)
            assert await balances(platform, ids) == expected


async def test_cancelled_course_has_one_refund_total_and_one_refund_account():
    """The fee is half of €150, so €10 of the €85 paid is refunded. The payment had reached four dates."""
    async with invoicing_platform() as platform:
        refund_terms = {"returning": True, "refund_steps": [{"hours": 0, "percent": 50}]}
        page_path, ids, payments = await book_course_by_transfer(platform, refund_terms)
        await payments.import_statement(f"{reference_on((await platform.public.get(page_path)).text)};85,00")
        page_path = page_path.partition("?")[0]
        await platform.public.post(f"{page_path}/dates/cancel", data={"key": new_idempotency_key()})
        page = (await platform.public.get(page_path)).text
        assert amounts_by_kind(page) == {"Fee": "€75.00", "Paid": "€85.00", "You get back": "€10.00"}

        account = {"account_holder": "Ada Lovelace", "iban": "DE02120300000000202051"}
        assert (await platform.public.post(f"{page_path}/refund-account", data=account)).status_code == 303
        for registration_id in ids[:4]:
            response = await platform.organizer.get(f"/v1/registrations/{registration_id}/refund-account")
            assert account["iban"] in response.text

        files = f"/v1/events/{payments.event}/refund-files"
        file = (await platform.organizer.post(files)).json()["id"]
        assert "can’t be changed" in (await platform.public.get(page_path)).text
        assert (await platform.organizer.post(f"{files}/{file}/sent")).is_success
        page = (await platform.public.get(page_path)).text
        assert amounts_by_kind(page)["Refunded"] == "€10.00"
        assert amounts_by_kind(page).get("You get back") is None


async def test_page_shows_the_part_of_a_refund_sent_by_bank_transfer():
    """Here two dates were paid by transfer, and the others in cash."""
    async with invoicing_platform() as platform:
        refund_terms = {"returning": True, "refund_steps": [{"hours": 0, "percent": 100}]}
        _, events = await create_course_series(platform, **refund_terms)
        link = (await book(platform, booking_body(events, payment="at_door"))).json()["dates"][-1]["link"]
        dates = (await platform.public.get(f"/v1/registrations/{link}/dates")).json()["dates"]
        for item, source in zip(dates, ["transfer"] * 2 + ["at_door"] * 4, strict=True):
            paid = await platform.organizer.post(
                f"/v1/registrations/{item['registration']}/payments",
                json={"amount_minor": 2500, "source": source},
            )
            assert paid.is_success, paid.text
        page_path = f"/r/{link}"
        await platform.public.post(f"{page_path}/dates/cancel", data={"key": new_idempotency_key()})
        page = (await platform.public.get(page_path)).text
        assert amounts_by_kind(page)["You get back"] == "€150.00"
        assert "€50 by bank transfer." in page
        assert "Which account should a refund by bank transfer go to?" in page


async def test_a_payment_without_a_reference_is_suggested_for_all_dates():
    """The payment is matched by its amount, which is the total of all dates."""
    async with invoicing_platform() as platform:
        _, ids, payments = await book_course_by_transfer(platform)
        await payments.import_statement("pottery;150,00")
        path = "/v1/payment-questions"
        (question,) = (await platform.organizer.get(path)).json()["items"]
        assert [(item["registration"], item["due_minor"]) for item in question["suggestion"]] == [
            (ids[0], 15000)
        ]
        for _ in range(2):
            assert (
                await platform.organizer.post(f"{path}/{question['id']}/record", json={})
            ).status_code == 200
        assert await balances(platform, ids) == [2500] * 6


async def test_console_assigns_an_unmatched_payment_to_the_whole_course():
    async with running_console() as (platform, _, sign_in):
        _, ids, payments = await book_course_by_transfer(platform)
        await payments.import_statement("pottery;150,00")
        (question,) = await payments.questions()
        member = await sign_in()
        page = await member.open(f"/console/events/{payments.event}/payments?payment={question['id']}")
        assert "owes €150" in page
        assert "€25" not in page
        result_page = await member.send(
            {"action": "divide", "payment": question["id"], f"amount.{ids[0]}": "150"}
        )
        assert "Saved." in result_page
        assert "Only this date has changed" not in result_page


@pytest.mark.parametrize("text", ["{reference}", "pottery"])
async def test_imported_transfer_keeps_the_bank_statement_date(text):
    async with invoicing_platform() as platform:
        page_path, ids, payments = await book_course_by_transfer(platform)
        wall_clock.move_to("2031-02-02T12:00")
        await payments.import_statement(
            text.format(reference=reference_on((await platform.public.get(page_path)).text)) + ";150,00"
        )
        for question in await payments.questions():
            assert (await payments.answer(question)).is_success
        for registration_id in (ids[0], ids[-1]):
            registration = (await platform.organizer.get(f"/v1/registrations/{registration_id}")).json()[
                "registration"
            ]
            assert [money.get("day") for money in registration["payment"]["money"]] == ["2031-01-04"]


async def test_accounting_export_links_the_course_payment_to_its_invoice():
    async with invoicing_platform() as platform:
        page_path, _, payments = await book_course_by_transfer(platform, invoice="true")
        await payments.import_statement(f"{reference_on((await platform.public.get(page_path)).text)};150,00")
        (invoice,), money_rows, _, _ = await sheets_of_month(platform)
        assert [row[3] for row in money_rows] == [invoice[0]]


async def test_console_reminds_of_and_records_the_course_total():
    async with running_console() as (platform, _, sign_in):
        _, ids, payments = await book_course_by_transfer(platform)
        member = await sign_in()
        path = f"/console/events/{payments.event}/people/{ids[0]}"
        assert "€150 has not arrived yet" in await member.open(path)
        await member.send({"action": "remind"})

        async def messages():
            return (await platform.organizer.get(f"/v1/events/{payments.event}/messages")).json()["items"]

        assert "€150 is still due for your dates" in str(await eventually(messages))
        await member.send({"action": "paid_all", "amount": "150", "source": "transfer", "day": "2026-01-05"})
        last = (await platform.organizer.get(f"/v1/registrations/{ids[-1]}")).json()["registration"][
            "payment"
        ]
        assert [(item["source"], item["amount_minor"]) for item in last["money"]] == [("transfer", 2500)]


async def test_course_without_a_usable_payment_method_has_no_booking_button():
    """Bank transfer is the only method and closes three days before the start.

    The clock moves to one day before.
    """
    async with running_platform() as platform:
        series, _ = await create_course_series(platform, payment={"transfer": ACCOUNT | {"ends_days": 3}})
        assert "Book the course" in (await platform.public.get(f"/e/acme/{series}")).text
        wall_clock.freeze(instant_ms(TIMES["starts_at"], "Europe/Berlin") - limits.DAY_MS)
        page = (await platform.public.get(f"/e/acme/{series}")).text
        assert "Book the course" not in page
        assert "please contact the organizer" in page
