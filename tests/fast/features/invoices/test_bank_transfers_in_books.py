"""Tests of how imported bank transfers appear in the books (the monthly accounting export)."""

from tests.support.console.browsing import running_console
from tests.support.invoices.business import workbook_rows
from tests.support.payments.questions import StatementImporter
from tests.support.payments.refund_files import IBAN, RefundFileClient
from tests.support.payments.shop import eventually
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import running_platform
from tests.support.series.series import advance_clock_to


async def test_payment_rows_show_the_statement_payer_and_payment_reference():
    """Ada's mother pays €25, which is refunded through a file of bank transfers that is marked as sent."""
    async with running_platform() as platform:
        advance_clock_to(platform, "2031-01-02T12:00")
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        ada = await order_by_transfer(platform, refund_client.event, "Ada")
        await refund_client.import_transfer(ada, IBAN, euros=25, payer="Her Mother")
        await refund_client.refund(ada)
        await platform.organizer.post(
            f"{refund_client.path}/refund-files/{(await refund_client.create_file())['id']}/sent"
        )
        _, payments, *_ = await workbook_rows(platform, "2031-01")
        reference = ada["payment"]["reference"]
        assert [(payer, *details) for _, _, payer, _, _, *details in payments] == [
            ("Her Mother", reference, "EUR", 25),
            ("Her Mother", reference, "EUR", -25),
        ]


async def test_console_and_job_report_unmatched_payments_of_the_exported_month():
    """Two transfers match no order ("open questions" in the API), and only one of them is from April."""
    async with running_console() as (platform, _, sign_in):
        await platform.open_event(**TRANSFER_PAYMENT)
        await StatementImporter(platform).results(
            *(f"2026-{day},9.00,Kim,{IBAN},Gift" for day in ("04-20", "05-21"))
        )
        member = await sign_in()
        await member.open("/console/finances/books")
        await member.send({"action": "workbook", "month": "2026-04"})
        assert "1 bank transfer from this month needs your decision" in member.confirmation

        async def finished_job():
            (job,) = (await platform.organizer.get("/v1/jobs")).json()["items"]
            return job["status"] == "done" and job

        assert (await eventually(finished_job))["open_questions"] == 1
        assert "1 bank transfer from this month needs" in await member.open("/console/finances/books")
        await member.send({"action": "workbook", "month": "2026-03"})
        assert member.confirmation == ""
