"""Browser test of a summer camp's registration form, from defining questions to uploading signed forms.

In field names, `q0.` is the first question in the organizer's editor, `n.` the quantity of a ticket type, and
`s0.` the first ticket.
"""

from __future__ import annotations

from tests.support.browser import browser
from tests.support.console.in_browser import check_page, served_console
from tests.support.site.camp import CAMP

QUESTIONS = [
    {"label": "Born", "kind": "date", "min_age": "8", "max_age": "14"},
    {"label": "Allergies", "kind": "yes_no"},
    {"label": "Which", "only_if": "allergies true"},
    {"label": "Consent", "kind": "file", "allow_later": "1", "help": "Sign https://example.org/form.pdf"},
]
PRICES = {
    "categories": [CAMP["categories"][0] | {"price": {"amount_minor": 20_000}}, CAMP["categories"][1]],
    "payment": {"at_door": True},
    "quantity_discounts": [{"min_tickets": 2, "percent": 20, "categories": ["child"]}],
}
PAGE_TEXT_JS = "document.querySelector('main').innerText"


async def fill_fields(tab, prefix, values):
    for name, value in values.items():
        await tab.run(f"""{{
            const fields = [...document.querySelectorAll('[name="{prefix}{name}"]:not([type=hidden])')];
            const box = fields.find((box) => /radio|checkbox/.test(box.type) && box.value === "{value}");
            if (box) box.click(); else fields[0].value = "{value}";
            fields[0].dispatchEvent(new Event("input", {{bubbles: true}}));
        }}""")


async def choose_file(tab, index, content, expected):
    await tab.run(f"""{{
        const [picker, files] = [document.getElementById("s{index}.q.consent.upload"), new DataTransfer()];
        files.items.add(new File(["{content}"], "signed {index}.pdf"));
        picker.files = files.files;
        picker.dispatchEvent(new Event("change", {{bubbles: true}}));
    }}""")
    await tab.until(f"{PAGE_TEXT_JS}.includes('{expected}')")


async def test_a_parent_registers_two_children_and_sends_one_form_later(tmp_path):
    """Uploads survive a reload and a validation error. Pages pass accessibility checks at phone width."""
    async with served_console() as (platform, url, link):
        event = await platform.open_event(**CAMP | PRICES | {"form": {}})
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(link)
            await tab.follow("Sign in")
            await tab.open(f"{url}/console/events/{event}/settings/questions")
            for row, question in enumerate(QUESTIONS):
                await tab.open_dialog("Add question")
                await tab.click("More options")
                await fill_fields(
                    tab, f"q{row}.", question | {"required": "1", "each": "1", "ticket.child": "1"}
                )
                await check_page(tab)
                await tab.follow("Save")
            await tab.open(f"{url}/e/{event}")
            await fill_fields(tab, "n.", {"child": "2"})
            await tab.follow("Continue")
            assert "Which" not in await tab.run(PAGE_TEXT_JS)
            await fill_fields(tab, "", {"name": "Ada", "email": "ada@example.org"})
            await fill_fields(
                tab,
                "s0.",
                {"attendee": "Mia", "q.born": "2021-03-04", "q.allergies": "true", "q.which": "Nuts"},
            )
            await fill_fields(tab, "s1.", {"attendee": "Ben", "q.born": "2029-03-04", "q.allergies": "false"})
            await choose_file(tab, 0, "A letter", "Choose a PDF")
            await choose_file(tab, 0, "%PDF-1.7", "signed 0.pdf")
            await tab.leave("location.reload()")
            await tab.leave("document.getElementById('order').click()")
            page = await tab.run(PAGE_TEXT_JS)
            assert "age below 8" in page and "signed 0.pdf" in page and page.count("Which") == 1
            tab.errors[:] = [error for error in tab.errors if "422" not in error]
            await check_page(tab)
            await fill_fields(tab, "s1.", {"q.born": "2019-03-04"})
            await tab.leave("document.getElementById('order').click()")
            await check_page(tab)
            assert "€360" in await tab.run(PAGE_TEXT_JS)  # two tickets of €200, with 20% off the second
            order = await tab.run("location.href")
            await tab.open(f"{url}/console/events/{event}/answer-files")
            assert "1 of 2" in await tab.run(PAGE_TEXT_JS)
            await check_page(tab)
            await tab.leave("document.querySelector('.items a').click()")
            await check_page(tab)
            download = (
                "fetch(document.querySelector('[href*=answer-files]').href).then((file) => file.text())"
            )
            assert await tab.run(download) == "%PDF-1.7"
            await tab.open(order)
            await tab.follow("Upload now")
            await choose_file(tab, 1, "%PDF-1.7", "signed 1.pdf")
            await check_page(tab)
            await tab.follow("Save")
            assert "missing" not in await tab.run(PAGE_TEXT_JS)
