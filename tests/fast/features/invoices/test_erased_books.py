"""Tests that no stored accounting export names a person after their erasure."""

from tests.support.invoices.business import invoicing_platform, post_payment, register_buyer, workbook_rows
from tests.support.payments.shop import eventually
from tests.support.platform import local_today
from veltrix.foundation.spreadsheets import xlsx_export


async def erase_ada(platform, event):
    erased = await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": "ada@example.org"})
    assert erased.is_success, erased.text


async def test_an_erasure_deletes_the_exported_books():
    async with invoicing_platform() as (platform, event):
        await register_buyer(platform, event)
        body = {"month": str(local_today())[:7], "files": False}
        job = (await platform.organizer.post("/v1/invoice-books", json=body)).json()

        async def has_file():
            return (await platform.organizer.get(f"/v1/jobs/{job['id']}/file")).is_success

        await eventually(has_file)
        await erase_ada(platform, event)
        assert not await has_file()


async def test_books_that_were_read_before_an_erasure_are_read_again(monkeypatch):
    write_workbook = xlsx_export.write_workbook
    async with invoicing_platform() as (platform, event):
        registration, _ = await register_buyer(platform, event)
        await post_payment(platform, registration, 11900)
        month = str(local_today())[:7]
        assert "Ada" in str(await workbook_rows(platform, month))

        async def erase_and_write(*arguments):
            monkeypatch.setattr(xlsx_export, "write_workbook", write_workbook)
            await erase_ada(platform, event)
            return await write_workbook(*arguments)

        monkeypatch.setattr(xlsx_export, "write_workbook", erase_and_write)
        assert "Ada" not in str(await workbook_rows(platform, month))
