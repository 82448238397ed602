"""Tests of the console's finances page: bank statement import and totals across all events.

Statement rows are "date,amount,payer,IBAN,text", and are matched to orders by the payment reference in the
text. A "question" is an unmatched payment that awaits the organizer's decision. `StatementImporter` imports
and inspects payments through the API, and `figures` returns the labelled numbers of a page.
"""

from __future__ import annotations

import re

from tests.support.console.browsing import running_console
from tests.support.console.money import figures
from tests.support.invoices.business import export_accounting
from tests.support.payments.questions import StatementImporter, statement
from tests.support.payments.refund_files import RefundFileClient
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from veltrix.formats.texts import CONSOLE_LANGUAGES, texts
from veltrix.ports.members import Role

PAGE = "/console/finances"


async def create_two_unpaid_orders(platform):
    """Create orders of 25 euros for Ada (event Spring) and Bob (event Autumn)."""
    return [
        await order_by_transfer(
            platform, await platform.open_event(**TRANSFER_PAYMENT, slug=title.lower(), title=title), name
        )
        for name, title in (("Ada", "Spring"), ("Bob", "Autumn"))
    ]


async def upload(browser, file):
    """Upload a bank statement and return the resulting page."""
    await browser.open(PAGE)
    fields = {"csrf": browser.hidden_fields()["csrf"], "action": "record"}
    files = {"file": ("bank.csv", file.encode())}
    browser.page = await browser.client.post(PAGE, data=fields, files=files, follow_redirects=True)
    return browser.page.text


async def test_statement_is_imported_and_unmatched_payment_is_assigned():
    async with running_console() as (platform, _, sign_in):
        ada, bob = await create_two_unpaid_orders(platform)
        owner = await sign_in()
        importer = StatementImporter(platform)
        assert "open question" not in await owner.open(PAGE)
        await upload(owner, "")
        assert owner.page.status_code == 422
        rows = (
            f"25.00,Ada,,{ada['payment']['reference']}",
            "9.00,Aunt,,for him",
            "lots,Eve,,oops",
            "-5.00,,,fee",
        )
        page = await upload(owner, statement(*(f"2026-04-20,{row}" for row in rows)))
        for expected in (
            "1 payment recorded (€25)",
            ">Spring</a>",
            "lots Eve oops",
            ">outgoing<",
            f"{PAGE}#questions",
        ):
            assert expected in page
        assert "Not for any event" in await owner.open(PAGE)
        (question,) = await importer.questions()
        assert "Autumn" in await owner.open(f"{PAGE}?payment={question['id']}")
        assert "Bob" in await owner.open(f"{PAGE}?payment={question['id']}&event={bob['event']}&find=bob")
        page = await owner.send({"action": "divide", f"amount.{bob['id']}": "8"})
        assert "must add up" in page
        assert "Bob" in page
        assert "open question" not in await owner.send({"action": "divide", f"amount.{bob['id']}": "9"})
        assert await importer.paid(ada, bob) == [2500, 900]


async def test_the_page_asks_for_columns_that_are_not_recognized():
    async with running_console() as (platform, _, sign_in):
        ada, _ = await create_two_unpaid_orders(platform)
        owner = await sign_in()
        await upload(owner, f"A1,B1,C1,D1\n2026-04-20,25.00,99.00,{ada['payment']['reference']}\n")
        assert owner.page.url.path.startswith(f"{PAGE}/files/")
        page = await owner.send(
            {"column.A": "day", "column.B": "amount", "column.D": "text", "action": "record"}
        )
        assert "1 payment recorded (€25)" in page


async def test_restricted_member_imports_and_sees_only_payments_of_own_events():
    """A payment that the member dismisses stays open for unrestricted members."""
    async with running_console() as (platform, _, sign_in):
        ada, bob = await create_two_unpaid_orders(platform)
        manager = await sign_in(Role.MANAGER, events=(ada["event"],))
        importer = StatementImporter(platform)
        await importer.results("2031-04-19,25.00,Bob,,secret ticket", "2031-04-19,3.00,Eve,,secret gift")
        hidden = await importer.questions()
        rows = [f"2031-04-20,25.00,,,{person['payment']['reference']}" for person in (ada, bob)]
        page = await upload(manager, statement(*rows, gift := "2031-04-20,7.00,Dora,,a gift"))
        assert "1 is for another event" in page
        assert "Autumn" not in page
        assert "secret" not in page
        assert await importer.paid(ada, bob) == [2500, 0]
        assert "secret" not in await manager.open(PAGE)
        await manager.send({"action": "divide", f"amount.{bob['id']}": "7"})
        assert manager.page.status_code == 422
        await manager.open(PAGE)
        assert "open question" not in await manager.send({"action": "dismiss"})
        for question in hidden:
            await manager.send({"action": "dismiss", "payment": question["id"]})
            assert manager.page.status_code == 404
        assert "1 was imported before" in await upload(manager, statement(gift))
        assert await importer.results(gift) == ["no_reference"]


async def test_the_page_adds_up_all_events_and_lists_a_month():
    """Ada has paid too much, and Bob nothing. A member of his event sees none of her money."""
    async with running_console() as (platform, _, sign_in):
        ada, bob = await create_two_unpaid_orders(platform)
        payment = {"amount_minor": 3000, "source": "transfer", "day": "2026-04-20"}
        assert (
            await platform.organizer.post(f"/v1/registrations/{ada['id']}/payments", json=payment)
        ).is_success
        owner = await sign_in()
        april = f"{PAGE}?month=2026-04"
        page = await owner.open(april)
        assert figures(page) == {
            "Payments": "€30",
            "Refunded": "€0",
            "Due or reserved": "€25",
            "To refund": "€5",
        }
        assert re.search(r">Ada<.*Bank transfer.*Spring.*€30\.00", page, re.DOTALL)
        for href in (f"/console/events/{ada['event']}/payments", "/console/invoices", f"{PAGE}/books"):
            assert f'href="{href}"' in page
        page = await owner.open(f"{PAGE}?month=2026-05")
        assert figures(page)["Payments"] == "€0"
        assert figures(page)["Due or reserved"] == "€25"
        assert ">Ada<" not in page
        assert re.search(r"Spring.*€5\.00.*Autumn.*€25\.00", await owner.open(f"{PAGE}/open"), re.DOTALL)
        page = await (await sign_in(Role.VIEWER, events=(bob["event"],))).open(april)
        assert figures(page)["Payments"] == "€0"
        assert ">Ada<" not in page
        assert "/console/invoices" not in page


async def test_recording_payments_without_a_file_asks_for_one():
    async with running_console() as (_, _, sign_in):
        owner = await sign_in()
        await owner.open(PAGE)
        fields = {"csrf": owner.hidden_fields()["csrf"], "action": "record"}
        for files in (None, {"file": ("", b"")}):
            response = await owner.client.post(PAGE, data=fields, files=files)
            assert response.status_code == 422
            assert texts("en", "console")["files"]["missing"] in response.text


async def test_an_event_shows_the_same_open_refunds_as_finances():
    """The price of a cancelled order is undecided until the organizer chooses to refund or keep it.

    Both prices (€50) are undecided, while Bob's overpayment of €8 must be refunded. The page mentions the
    undecided amount only if it differs from the total.
    """
    async with running_console() as (platform, _, sign_in):
        refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
        owner = await sign_in()
        for name, paid_minor, total, mentions_undecided in (
            ("Ada", 2500, "€25", False),
            ("Bob", 3300, "€58", True),
        ):
            order = await order_by_transfer(platform, refund_client.event, name)
            await refund_client.pay(order, paid_minor)
            await refund_client.cancel(order)
            page = await owner.open(f"/console/events/{refund_client.event}/payments")
            assert figures(page).get("To refund") == total
            assert ("Including €50 undecided" in page) == mentions_undecided


def test_the_link_to_a_refund_file_is_named_like_its_button():
    for language in CONSOLE_LANGUAGES:
        words = texts(language, "console")
        assert words["asks"]["bank_file"] == words["bank_refunds"]["make"], language


async def test_a_shortened_list_of_refunds_links_to_all_events():
    async with running_console() as (platform, _, sign_in):
        owner = await sign_in()
        events = [await platform.open_event(**TRANSFER_PAYMENT) for _ in range(4)]
        for event in events:
            assert "Show all" not in await owner.open(PAGE)
            await RefundFileClient(platform, event).pay(await order_by_transfer(platform, event, "Ada"), 3000)
        (link,) = re.findall(r'href="([^"]+)"[^>]*>Show all<', await owner.open(PAGE))
        page = await owner.open(link)
        assert all(event in page for event in events)


async def test_monthly_books_show_the_export_of_the_selected_month():
    async with running_console() as (platform, _, sign_in):
        for month in ("2026-04", "2026-05"):
            await export_accounting(platform, month)
        owner = await sign_in()
        for query, selected, exports in (
            ("?month=2026-04", "April 2026", ["April 2026"]),
            ("?month=2026-06", "June 2026", []),
            ("", "May 2026", ["May 2026"]),
        ):
            page = " ".join((await owner.open(f"{PAGE}/books{query}")).split())
            assert f"selected>{selected}<" in page
            assert re.findall(r"(\w+ 2026)</h2>", page) == exports
