"""Tests for how imported bank transfers appear in the books (the monthly accounting export)."""

from tests.support.console.browsing import a_console
from tests.support.house import a_house
from tests.support.invoices.business import workbook_rows
from tests.support.payments.questions import Treasurer
from tests.support.payments.refund_files import IBAN, Office
from tests.support.payments.shop import eventually
from tests.support.payments.transfers import TERMS, paid_by_transfer
from tests.support.series.series import jump


async def test_payment_rows_show_the_statement_payer_and_payment_reference():
    async with a_house() as house:
        jump(house, "2031-01-02T12:00")
        office = Office(house, await house.open_event(**TERMS))
        ada = await paid_by_transfer(house, office.event, "Ada")
        await office.import_transfer(ada, IBAN, 25, "Her Mother")
        await office.refund(ada)
        await house.organizer.post(f"{office.path}/refund-files/{(await office.make())['id']}/sent")
        _, payments, *_ = await workbook_rows(house, "2031-01")
        reference = ada["payment"]["reference"]
        assert [(row[2], *row[5:]) for row in payments] == [
            ("Her Mother", reference, "EUR", 25),
            ("Her Mother", reference, "EUR", -25),
        ]


async def test_console_and_job_report_unmatched_payments_of_the_exported_month():
    async with a_console() as (house, _, browser):
        await house.open_event(**TERMS)
        await Treasurer(house).results(*(f"2026-{day},9.00,Kim,{IBAN},Gift" for day in ("04-20", "05-21")))
        member = await browser()
        await member.open("/console/finances/books")
        await member.send({"action": "workbook", "month": "2026-04"})
        assert "1 bank transfer from this month needs your decision" in member.asked

        async def finished_job():
            (job,) = (await house.organizer.get("/v1/jobs")).json()["items"]
            return job["status"] == "done" and job

        assert (await eventually(finished_job))["open_questions"] == 1
        assert "1 bank transfer from this month needs" in await member.open("/console/finances/books")
        await member.send({"action": "workbook", "month": "2026-03"})
        assert member.asked == ""
