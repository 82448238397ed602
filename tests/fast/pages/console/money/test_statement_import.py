"""Tests of importing a bank statement whose columns or number format the console does not recognize.

The user assigns a meaning to each column ("column.A" and so on). The action "check" shows a preview, and
"record" stores the payments.
"""

from tests.support.console.browsing import running_console
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import order_body

CSV_WITH_UNKNOWN_HEADINGS = "A1,B1,C1,D1\n2026-05-04,{},25.00,99.00\n"


async def upload_statement(browser, event, name, content, action):
    """Upload a bank statement and return the resulting page."""
    path = f"/console/events/{event}/payments/files"
    await browser.open(path)
    fields = {"csrf": browser.hidden_fields()["csrf"], "kind": "payments", "action": action}
    browser.page = await browser.client.post(
        path, data=fields, files={"file": (name, content)}, follow_redirects=True
    )
    return browser.page.text


async def test_unknown_columns_are_mapped_then_previewed_and_recorded():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**TRANSFER_PAYMENT)
        ada = (await platform.register(event, order_body("Ada", payment="transfer"))).json()["registration"]
        eve = await sign_in()
        text = await upload_statement(
            eve, event, "x.csv", CSV_WITH_UNKNOWN_HEADINGS.format(ada["payment"]["reference"]), "check"
        )
        assert "What do the columns mean?" in text
        assert "2026-05-04" in text
        chosen = {"column.A": "day", "column.B": "text", "column.D": ""}
        text = await eve.send(chosen | {"action": "check"})
        assert eve.page.status_code == 422
        assert "is not among the columns" in text
        for action, paid_minor in (("check", 0), ("record", 2500)):
            assert "€25.00" in await eve.send(chosen | {"column.C": "amount", "action": action})
            after = (await platform.organizer.get(f"/v1/registrations/{ada['id']}")).json()["registration"]
            assert after["payment"]["paid_minor"] == paid_minor


async def test_ambiguous_amount_asks_for_decimal_separator():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**TRANSFER_PAYMENT)
        eve = await sign_in()
        await upload_statement(eve, event, "x.csv", "Datum;Zweck;Betrag\n04.05.2026;x;1.250\n", "check")
        text = await eve.send(
            {"column.A": "day", "column.B": "text", "column.C": "amount", "action": "check"}
        )
        assert "&#39;1.250&#39; can mean two amounts" in text
        chosen = {"column.B": "text", "column.C": "amount", "action": "check"}
        assert "€1,250.00" in await eve.send(chosen | {"decimal": "comma"})
        assert "€1.25" in await eve.send(chosen | {"decimal": "point"})
