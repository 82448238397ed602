"""Tests the content and layout of printed badges and PDF tickets.

`labels=5395` selects Avery 5395 sheets, which have eight labels on US Letter paper (612 by 792 points).
"""

from __future__ import annotations

import io

import zxingcpp
from PIL import Image

from tests.support.platform import order_body, running_platform
from tests.support.printing import pages_of, text_of
from veltrix.adapters.isolation import Processes

NAMES = (
    "Zoë Müller",
    "Ada Lovelace",
    "محمد",
    "अमृता",
    "#strong[x] *b* $a$",
    "Donaudampfschifffahrtskapitänsmütze",
)


async def test_badges_have_names_and_codes_where_the_labels_are():
    """Skipped labels stay blank, every code can be scanned, and names are never interpreted as markup."""
    async with running_platform(isolation=Processes(max_concurrent=1)) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        for number, name in enumerate(NAMES):
            contact = {"name": name, "email": f"{number}@example.org"}
            created = await platform.register(event, order_body() | {"contact": contact})
            assert created.status_code == 201, created.text
        response = await platform.organizer.get(f"/v1/events/{event}/badges?labels=5395&skip=3&codes=true")
        first_page, second_page = pages_of(response)
        text = text_of(first_page)
        assert "#strong[x] *b* $a$" in text
        assert text.index("Ada Lovelace") < text.index("Zoë Müller"), "by name"
        left, bottom, right, top = first_page.get_mediabox()
        assert (right - left, top - bottom) == (612, 792)
        codes = [
            barcode.text
            for page in (first_page, second_page)
            for barcode in zxingcpp.read_barcodes(page.render(scale=3).to_pil())
        ]
        export = (await platform.organizer.get(f"/v1/events/{event}/export?by=seat&format=csv")).text
        assert len(set(codes)) == len(NAMES)
        assert all(code in export for code in codes)
        # The top margin is 42 points, and a label is 168 points high.
        first_row = first_page.get_textpage().get_text_bounded(
            left=0, right=612, bottom=792 - 42 - 168, top=792
        )
        assert not first_row.strip()


async def test_preview_has_one_badge_per_person_despite_several_tickets():
    async with running_platform(isolation=Processes(max_concurrent=1)) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        body = {"kind": "badges", "design": {"badges": {"codes": True}}}
        for name, badges in (("Ada", 1), ("Bo", 2)):
            assert (await platform.register(event, order_body(name, tickets=2))).status_code == 201
            preview = await platform.organizer.post(f"/v1/events/{event}/print-preview", json=body)
            assert len(zxingcpp.read_barcodes(Image.open(io.BytesIO(preview.content)))) == badges


async def test_badges_leave_out_emoji():
    """Without a font they would be boxes. A name may consist of nothing else."""
    async with running_platform(isolation=Processes(max_concurrent=1)) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        for number, name in enumerate(("Ana 🌈Ruiz ⭐", "🚀")):
            await platform.register(
                event, order_body() | {"contact": {"name": name, "email": f"{number}@example.org"}}
            )
        text = text_of(pages_of(await platform.organizer.get(f"/v1/events/{event}/badges?labels=5395"))[0])
        assert "Ana Ruiz" in " ".join(text.split())
        assert not set(text) & set("🌈⭐🚀\0\ufffe")


async def test_reused_worker_prints_nothing_of_the_previous_document():
    """Both tickets use the same template in the same process."""
    async with running_platform(isolation=Processes(max_concurrent=1)) as platform:
        event = await platform.open_event()
        names = ["Ada", "Grace"]
        for name in names:
            link = (await platform.register(event, order_body(name))).json()["link"]
            text = text_of(pages_of(await platform.public.get(f"/r/{link}/tickets.pdf"))[0])
            assert [other for other in names if other in text] == [name]
