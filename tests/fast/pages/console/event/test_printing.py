"""Tests of the console page that designs name badges, certificates and attendee lists and prints them as PDF.

`sign_in` returns the test browser of a new team member; its `send` submits a form of the open page. The field
`labels` is the badge size in millimetres, or "own" for a custom width and height.
"""

import re
from html import unescape

from pypdfium2 import PdfDocument

from tests.support.console.browsing import running_console
from tests.support.platform import order_body
from tests.support.printing import text_of
from veltrix.ports.members import Role


async def test_the_design_is_saved_and_printed():
    """Only people who match the URL's filter are printed.

    An invalid size shows an error and keeps the input.
    """
    async with running_console() as (platform, _, sign_in):
        form = {"questions": [{"key": "firm", "label": "Company"}]}
        event = await platform.open_event(pools=[{"key": "main", "capacity": 3}], form=form)
        for name in ("Ada", "Bob"):
            await platform.register(event, order_body(name, answers={"firm": "Löwen GmbH"}))
        ada = await sign_in()
        page = f"/console/events/{event}/print"
        assert page in await ada.open(f"/console/events/{event}/files")
        await ada.open(f"{page}?q=ada")
        badge = {"labels": "own", "width": "80", "height": "", "question": "firm", "coloured": "1"}
        text = await ada.send(badge | {"colour.std": "#1d4ed8", "action": "print"}, f"{page}?q=ada")
        assert ada.page.status_code == 422
        assert "is not a valid value" in text and 'value="80"' in text
        await ada.send(badge | {"height": "50", "colour.std": "#1d4ed8", "action": "print"}, f"{page}?q=ada")
        assert ada.page.headers["content-type"] == "application/pdf"
        (badge,) = PdfDocument(ada.page.content)
        assert "Ada" in text_of(badge) and "Löwen GmbH" in text_of(badge)
        design = (await platform.organizer.get(f"/v1/events/{event}/print-design")).json()["badges"]
        assert (design["labels"], design["colours"]) == ("80x50", {"std": "#1d4ed8"})
        preview_urls = re.findall(r'<img data-picture\s+src="([^"]+)"', await ada.open(page))
        await ada.open(unescape(preview_urls[0]))
        assert ada.page.headers["content-type"] == "image/png"


async def test_certificate_and_list_designs_are_saved_for_all_events_and_printed():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        await platform.register(event, order_body("Ada"))
        ada = await sign_in()
        page = f"/console/events/{event}/print"
        for kind, fields in (("certificates", {"heading": "Thanks"}), ("lists", {"signature": "1"})):
            assert f'name="kind" value="{kind}"' in await ada.open(f"{page}?kind={kind}")
            await ada.send(fields | {"for_all": "1", "action": "print"}, page)
            assert ada.page.headers["content-type"] == "application/pdf"
        assert "Signature" in text_of(PdfDocument(ada.page.content)[0])
        general = (await platform.organizer.get("/v1/print-design")).json()
        assert (general["certificates"]["heading"], general["lists"]["signature"]) == ("Thanks", True)
        viewer = await sign_in(Role.VIEWER)
        text = await viewer.open(page)
        assert f'action="{page}/badges"' in text and "data-design" not in text


async def test_one_badge_is_printed_from_a_persons_page():
    """The link leads to a form that prints only this registration."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(pools=[{"key": "main", "capacity": 3}])
        orders = [(await platform.register(event, order_body(name))).json() for name in ("Ada", "Bob")]
        ada = await sign_in()
        registration_id = orders[1]["registration"]["id"]
        text = await ada.open(f"/console/events/{event}/people/{registration_id}")
        assert f"/console/events/{event}/print?registrations={registration_id}" in text
        await ada.open(f"/console/events/{event}/print/badges?registrations={registration_id}&labels=90x55")
        assert ["Bob" in text_of(page) for page in PdfDocument(ada.page.content)] == [True]


async def test_event_menu_links_to_print_page():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        overview = await (await sign_in()).open(f"/console/events/{event}")
        assert f'href="/console/events/{event}/print"' in overview
