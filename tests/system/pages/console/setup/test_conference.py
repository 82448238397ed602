"""Browser test that sets up a first conference in the console and counts the visible fields and words.

The totals must stay within a budget, so that the setup does not become longer unnoticed.
"""

import json

from tests.support.console.in_browser import check_page, served_console

FIELDS_MAX = 36
WORDS_MAX = 850
COUNT_FIELDS_AND_WORDS = """{
  const root = document.querySelector("dialog:modal") ?? document.body;
  const fields = [...root.querySelectorAll("input, select, textarea")]
    .filter((field) => field.checkVisibility());
  const words = (text) => text.split(/\\s+/).filter((word) => /[\\p{L}\\d]/u.test(word)).length;
  const hidden = fields.flatMap((field) => [...field.options ?? []]).filter((option) => !option.selected);
  [fields.length, words(root.innerText) - words(hidden.map((option) => option.text).join(" "))];
}"""
SET_FIELDS = """for (const [name, value] of Object.entries(VALUES)) {
  const field = document.querySelector(`[name$="${name}"]:not([type=hidden])`);
  if (!field.checkVisibility()) throw new Error(`${name} is not shown`);
  field[value === true ? "checked" : "value"] = value;
  field.dispatchEvent(new Event("input", { bubbles: true }));
}"""
"""JavaScript that fills in VALUES, whose keys are the endings of field names."""
EVENT = {"title": "Harbour Conference", "begins": "2031-03-18T09:00", "ends": "2031-03-19T17:00"}
EVENT |= {"venue": "Dock 5, Hamburg", "seats": "250", "price": "249", "pay": "online transfer"}
SELLER = {"address": "Kai 1, 20457 Hamburg", "imprint": "Harbour Events, Kai 1, Hamburg"}
SELLER |= {"contact": "office@example.org", "privacy": "example.org/privacy", "terms": "# Terms\nBe nice."}


class Walkthrough:
    """Fills in pages and dialogs, and counts the visible fields and words of each."""

    def __init__(self, tab):
        self.tab = tab
        self.counts = {}

    async def fill_and_count(self, name, values=None, parent_page=""):
        """Fill in the current page and count it, minus the words already counted for `parent_page`."""
        await self.tab.run(SET_FIELDS.replace("VALUES", json.dumps(values or {})))
        fields, words = await self.tab.run(COUNT_FIELDS_AND_WORDS)
        self.counts[name] = (fields, words - (self.counts[parent_page][1] if parent_page else 0))
        await check_page(self.tab)

    async def complete_dialog(self, name, values, button="Save"):
        """Open, fill in and submit a dialog, and assert that it returns to the same page."""
        page = await self.tab.run("location.pathname")
        await self.tab.open_dialog(name)
        await self.fill_and_count(name, values)
        await self.tab.follow(button)
        assert await self.tab.run("location.pathname + location.search") == page


async def test_a_conference_takes_few_fields_and_words(tab):
    """The limits are half of what release 0.7 needed."""
    async with served_console() as (platform, url, sign_in_link):
        await platform.organizer.put("/v1/branding", json={"name": "Harbour Events"})
        await tab.emulate(width=1280, dark=False, language="en")
        await tab.open(sign_in_link)
        await tab.follow("Sign in")
        walkthrough = Walkthrough(tab)
        await walkthrough.fill_and_count("Events")
        await tab.follow("New event")
        await tab.run("document.querySelector('[value=conference]').click()")
        await walkthrough.fill_and_count("New event", EVENT | {"iban": "DE89 3704 0044 0532 0130 00"})
        await tab.follow("Create draft")
        path = await tab.run("location.pathname")
        await walkthrough.fill_and_count("Checklist")
        await walkthrough.complete_dialog("Connect: Online payment", {}, "Start test mode")
        await walkthrough.complete_dialog("Change: VAT", {"percent": "19"})
        await walkthrough.complete_dialog("Change: Refunds", {"terms": "full-336"})  # 336 hours are 14 days
        await walkthrough.complete_dialog("Add: Who sells", SELLER)
        await walkthrough.complete_dialog("Set up: Invoices", {"vat_id": "DE123456788"})
        await tab.follow("Change: Questions")
        await walkthrough.fill_and_count("Questions")
        # `.each` asks the question for each ticket.
        await walkthrough.complete_dialog("Add question", {".label": "T-shirt size", ".each": True})
        await tab.follow("Tickets")
        await walkthrough.fill_and_count("Tickets")
        # Add a ticket (`t`), two extras (`x`) and an access code (`c`).
        for name, query, values in (
            ("Student", "add=t", {".title": "Student", ".price": "89"}),
            ("Rust", "add=x", {".title": "Workshop Rust", ".price": "69", ".seats": "20"}),
            ("Go", "add=x", {".title": "Workshop Go", ".price": "69", ".seats": "20"}),
            ("Code", "add=c", {".code": "SPEAKER", ".kind": "free", ".only": "regular"}),
        ):
            await tab.open(f"{url}{path}/tickets?{query}")
            await walkthrough.fill_and_count(name, values, parent_page="Tickets")
            await tab.follow("Save")
        await tab.follow("Overview")
        await tab.follow("Open sale")
        await walkthrough.fill_and_count("On sale")
        await tab.follow("Tickets")
        share_url = await tab.run("document.querySelector('[data-copy*=SPEAKER]').dataset.copy")
        readable_path = "/e/acme/harbour-conference?code=SPEAKER"
        assert share_url.endswith(readable_path)
        await tab.open(url + readable_path)
        assert "Free" in await tab.run("document.body.innerText")
        fields, words = map(sum, zip(*walkthrough.counts.values(), strict=True))
        assert fields <= FIELDS_MAX, walkthrough.counts
        assert words <= WORDS_MAX, walkthrough.counts

        event = (await platform.organizer.get(path.replace("/console", "/v1"))).json()
        assert (event["status"], event["refund_steps"]) == ("open", [{"hours": 336, "percent": 100}])
        assert {ticket["tax_percent"] for ticket in event["categories"]} == {19}
        assert event["access_codes"][0]["categories"] == ["early", "regular"]
        assert event["payment"]["transfer"]["account_holder"] == "Harbour Events"
        assert len(event["days"]) == 2
        details = (await platform.organizer.get("/v1/invoice-details")).json()
        assert (details["city"], details["country"], details["email"]) == ("Hamburg", "DE", SELLER["contact"])
