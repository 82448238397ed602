"""Browser tests of the console's seating plan editor: adding rows, pricing and blocking seats, and CSV
import.
"""

from __future__ import annotations

import pytest

from tests.support.console.in_browser import check_page, served_console
from veltrix.formats.texts import texts

SUBMIT = "document.querySelector('dialog[open] form.stack').requestSubmit()"
SELECTION = "document.querySelector('main [name=selection]').value"


async def send_pointer_event(tab, kind, row, seat):
    await tab.run(f"""{{
      const seat = document.querySelector('[data-row="{row}"] [data-seat="{seat}"]');
      const box = seat.getBoundingClientRect();
      const at = {{clientX: box.x + box.width / 2, clientY: box.y + box.height / 2}};
      const mouse = {{bubbles: true, buttons: 1, pointerType: "mouse"}};
      seat.dispatchEvent(new PointerEvent("{kind}", {{...at, ...mouse}}));
    }}""")


@pytest.mark.alike
@pytest.mark.parametrize("width", [320, 1200])
async def test_seating_plan_is_typed_priced_blocked_and_replaced_by_an_import(tab, width):
    """Ten rows with the default of 16 seats give 160 seats. Blocking four leaves 156."""
    async with served_console() as (platform, url, sign_in_link):
        base = f"{url}/console/events/{await platform.open_event()}"
        await tab.emulate(width=width, dark=False, language="en")
        await tab.open(sign_in_link)
        await tab.follow(texts("en", "console")["sign_in"]["button"])
        await tab.open(f"{base}/seating")
        await tab.open_dialog("Add rows or tables")
        await tab.fill({"Rows": ""})
        await tab.focus("Rows")
        await tab.type("A-H, J-K")
        await tab.until("document.querySelectorAll('#plan-preview [data-seat]').length === 160")
        await check_page(tab)
        await tab.leave(SUBMIT)

        await send_pointer_event(tab, "pointerdown", "A", 1)
        await send_pointer_event(tab, "pointermove", "C", 16)
        assert await tab.run(SELECTION) == "A; B; C"
        await tab.open_dialog("Price area")
        await tab.fill({"Name": "Front", "Price (EUR)": "24"})
        await check_page(tab)
        await tab.leave(SUBMIT)

        for seat in (5, 6, 7, 9):
            await send_pointer_event(tab, "click", "K", seat)
        assert await tab.run(SELECTION) == "K: 5-7 9"
        await tab.follow("Block")
        assert "Seating plan · 156" in await tab.run("document.body.innerText")
        await check_page(tab)

        await tab.open_dialog("Import or copy")
        await check_page(tab)
        await tab.run("""{
          const files = new DataTransfer(), field = document.querySelector("dialog [type=file]");
          files.items.add(new File(["Row,Seat\\nA,1-5\\n"], "hall.csv"));
          field.files = files.files;
          field.dispatchEvent(new Event("change", {bubbles: true}));
        }""")
        await tab.until("document.querySelectorAll('#plan-preview [data-seat]').length === 5")
        await check_page(tab)
        await tab.leave(SUBMIT)
        assert "Seating plan · 5" in await tab.run("document.body.innerText")


async def test_ambiguous_csv_asks_for_columns_and_previews_the_ignored_cells(tab):
    async with served_console() as (platform, url, sign_in_link):
        event = await platform.open_event()
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(sign_in_link)
        await tab.follow(texts("en", "console")["sign_in"]["button"])
        await tab.open(f"{url}/console/events/{event}/seating")
        await tab.open_dialog("Import or copy")
        await tab.run("""{
          const files = new DataTransfer(), field = document.querySelector("dialog [type=file]");
          files.items.add(new File(["Row,Seat,Note\\nA,6,new\\nB,8\\nTotal,14"], "hall.csv"));
          field.files = files.files;
          field.dispatchEvent(new Event("change", {bubbles: true}));
        }""")
        await tab.until("document.querySelector('dialog[open] .mapping') !== null")
        await check_page(tab)
        await tab.run("""{
          const column = document.querySelector("[name='column.B']");
          column.value = "count";
          column.form.requestSubmit();
        }""")
        await tab.until("document.querySelectorAll('#plan-preview [data-seat]').length === 14")
        assert "Note · Total (A4) · 14 (B4)" in await tab.run("document.body.innerText")
        await check_page(tab)
        await tab.leave(SUBMIT)
        assert "B: 1-8" in (await platform.organizer.get(f"/v1/events/{event}")).json()["hall"]
