"""Content and layout of the PDFs for badges, attendance lists and certificates."""

from __future__ import annotations

from itertools import chain, combinations

import pytest
import zxingcpp

from tests.support.platform import order_body, running_platform
from tests.support.printing import pages_of, text_of
from veltrix.domain import limits

CSV = {"content-type": "text/csv"}


def glyphs_of(page):
    """Return each letter or ligature on a page with its bounding box (left, bottom, right, top)."""
    text = page.get_textpage()
    letters = text.get_text_range()
    boxes = [text.get_charbox(index) for index in range(text.count_chars())]
    letter_by_box = {box: letter for letter, box in zip(letters, boxes, strict=False) if letter.isalnum()}
    return [(letter, box) for box, letter in letter_by_box.items()]


async def test_check_in_key_prints_a_badge_only_for_the_tickets_event():
    """A label of 90 by 55 mm measures 255.1 by 155.9 points."""
    async with running_platform() as platform:
        event, other = [await platform.open_event() for _ in range(2)]
        created = (await platform.register(event, order_body("Ada"))).json()
        ticket = created["registration"]["seats"][0]["ticket"]
        door = platform.client(await platform.new_key("check-in"))
        (page,) = pages_of(await door.get(f"/v1/events/{event}/badge?ticket={ticket.lower()}&labels=90x55"))
        assert "Ada" in text_of(page)
        assert page.get_size() == pytest.approx((255.1, 155.9), abs=0.1)
        refused = await door.get(f"/v1/events/{other}/badge?ticket={ticket}")
        assert refused.json()["type"].endswith("invalid_ticket")


async def test_attendance_list_is_sorted_filtered_and_validates_parameters():
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        for name, email in (("Émile", "emile"), ("Zora", "zora"), ("Eva", "eva")):
            await platform.register(
                event, order_body(email) | {"contact": {"name": name, "email": f"{email}@example.org"}}
            )
        path = f"/v1/events/{event}/attendance-list"
        text = text_of(pages_of(await platform.organizer.get(path, headers={"accept-language": "de"}))[0])
        assert text.index("Émile") < text.index("Eva") < text.index("Zora")
        assert "Extras" in text
        assert "Zora" not in text_of(pages_of(await platform.organizer.get(f"{path}?q=eva"))[0])
        for invalid_path in (
            "attendance-list?paper=a9",
            "badges?labels=900x900",
            "badges?skip=-1",
            "badges?skip=0000000009999",
            "badges?codes=1",
        ):
            refused = await platform.organizer.get(f"/v1/events/{event}/{invalid_path}")
            assert refused.json()["type"].endswith("invalid_query"), invalid_path


async def test_a_large_event_is_printed_in_one_file(monkeypatch):
    """Large jobs are typeset in parts.

    Sorting, skipped labels and page numbers must hold across the parts. The names contain "5 0 R)", which
    resembles PDF syntax and must survive the merge.
    """
    # A batch takes two sheets of ten.
    monkeypatch.setattr("veltrix.features.printing.print_operations.BADGES_PER_BATCH", 11)
    monkeypatch.setattr("veltrix.features.printing.print_operations.ATTENDEES_PER_BATCH", 15)
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 90}])
        names = [f"Person {letter}{number} 5 0 R)" for letter in "ABCDE" for number in range(9)]
        rows = "".join(f"{name},{number}@example.org,std\n" for number, name in enumerate(names))
        imported = await platform.organizer.post(
            f"/v1/events/{event}/imports", content=f"name,email,categories\n{rows}", headers=CSV
        )
        assert imported.status_code == 200 and '"accepted":45' in imported.text, imported.text
        pages = pages_of(await platform.organizer.get(f"/v1/events/{event}/badges?codes=true&skip=3"))
        assert len(pages) == 5
        page_texts = [text_of(page) for page in pages]
        assert [text.count("Person") for text in page_texts] == [7, 10, 10, 10, 8]
        assert all(name in " ".join(page_texts) for name in names)
        assert page_texts == sorted(page_texts, key=lambda text: text[text.index("Person") :])
        codes = [barcode.text for barcode in zxingcpp.read_barcodes(pages[4].render(scale=3).to_pil())]
        assert len(set(codes)) == 8
        pages = pages_of(await platform.organizer.get(f"/v1/events/{event}/attendance-list"))
        assert [text_of(page).split()[-1] for page in pages] == ["1", "2", "3"]
        assert [text_of(page).count("Person") for page in pages] == [15] * 3


async def test_printing_beyond_the_limit_is_refused(monkeypatch):
    monkeypatch.setattr(limits, "PRINTED_MAX", 1)
    async with running_platform() as platform:
        event = await platform.open_event()
        for name in ("Ada", "Bob"):
            await platform.register(event, order_body(name))
        refused = await platform.organizer.get(f"/v1/events/{event}/badges")
        assert "more than 1 people" in refused.json()["errors"][0]["fault"]


EVENT_WITH_COMPANY_QUESTION = {
    "pools": [{"key": "main", "capacity": 9}],
    "categories": [{"key": "std", "title": "Standard"}, {"key": "vip", "title": "VIP"}],
    "form": {"questions": [{"key": "company", "label": "Company"}]},
}
ACCENTED_NAME = "Nguyễn Thị Ánh Tuyết Ấ Ǻ"
LONG_NAME = "Wolfeschlegelsteinhausenbergerdorff-Schwarzenbergstein Maximiliane"


async def test_badges_follow_the_design_and_are_sorted_by_last_name():
    async with running_platform() as platform:
        event = await platform.open_event(**EVENT_WITH_COMPANY_QUESTION)
        await platform.register(event, order_body("Ada", answers={"company": "Löwen GmbH"}))
        for name in ("Ludwig van Beethoven", "Zoë Adler", "Wolf, Sarah"):
            contact = {"name": name, "email": f"{name[:2]}@example.org".replace("ë", "e")}
            await platform.register(event, order_body() | {"contact": contact})
        path = f"/v1/events/{event}/print-design"
        design = {"labels": "L7160", "question": "company"}
        saved = await platform.organizer.put(path, json={"badges": design | {"colours": {"std": "#c2410c"}}})
        assert saved.status_code == 200, saved.text
        (page,) = pages_of(await platform.organizer.get(f"/v1/events/{event}/badges"))
        text = text_of(page)
        assert "Löwen GmbH" in text
        order = [text.index(name) for name in ("Ada", "Zoë", "Ludwig", "Wolf")]
        assert order == sorted(order)
        colours = page.render(scale=1).to_pil().convert("RGB").getcolors(1 << 20)
        assert sum(pixels for pixels, colour in colours if colour == (0xC2, 0x41, 0x0C)) > 1000


@pytest.mark.parametrize("labels", ["L4785", "L7160", "90x55", "74x105"])
async def test_long_names_and_accents_never_collide(labels):
    async with running_platform() as platform:
        event = await platform.open_event(**EVENT_WITH_COMPANY_QUESTION)
        for number, name in enumerate((ACCENTED_NAME, LONG_NAME)):
            contact = {"name": name, "email": f"{number}@example.org"}
            body = order_body(answers={"company": "Institut für Angewandte Informatik und Formale Verfahren"})
            await platform.register(event, body | {"contact": contact})
        design = {"badges": {"labels": labels, "question": "company", "codes": True}}
        await platform.organizer.put(f"/v1/events/{event}/print-design", json=design)
        pages = pages_of(await platform.organizer.get(f"/v1/events/{event}/badges"))
        assert "Maximiliane" in text_of(pages[-1])
        for (letter, box), (other_letter, other_box) in chain(
            *(combinations(glyphs_of(page), 2) for page in pages)
        ):
            overlap_x = min(box[2], other_box[2]) - max(box[0], other_box[0])
            overlap_y = min(box[3], other_box[3]) - max(box[1], other_box[1])
            assert min(overlap_x, overlap_y) < 0.7, (letter, other_letter)


async def test_only_checked_in_attendees_get_a_certificate():
    async with running_platform() as platform:
        event = await platform.open_event(**EVENT_WITH_COMPANY_QUESTION)
        registrations = [
            (await platform.register(event, order_body(name))).json()["registration"]
            for name in ("Ada", "Bob")
        ]
        scan = {"ticket": registrations[0]["seats"][0]["ticket"], "scan_id": "one"}
        await platform.organizer.post(f"/v1/events/{event}/check-ins", json=scan)
        path = f"/v1/events/{event}/certificates"
        (page,) = pages_of(await platform.organizer.get(path))
        assert "Ada took part in Party on 1 May 2031." in text_of(page).replace("\u00a0", " ")
        design = {"certificates": {"text": "To {name} for {event}", "signer": "The board"}}
        await platform.organizer.put(f"/v1/events/{event}/print-design", json=design)
        text = text_of(pages_of(await platform.organizer.get(path))[0])
        assert "To Ada for Party" in text and "The board" in text
        refused = await platform.organizer.put(
            f"/v1/events/{event}/print-design", json={"certificates": {"text": "For you"}}
        )
        assert refused.json()["errors"][0]["field"] == "/certificates/text"


async def test_event_inherits_the_organizers_design_unless_it_has_its_own():
    async with running_platform() as platform:
        first, second = [
            await platform.open_event(**EVENT_WITH_COMPANY_QUESTION, slug=slug) for slug in ("one", "two")
        ]
        await platform.organizer.put("/v1/print-design", json={"lists": {"signature": True}})
        await platform.organizer.put(f"/v1/events/{second}/print-design", json={})
        lists = [
            await platform.organizer.get(f"/v1/events/{event}/attendance-list") for event in (first, second)
        ]
        assert ["Signature" in text_of(pages_of(response)[0]) for response in lists] == [True, False]
        for kind in ("badges", "certificates", "lists"):
            preview = await platform.organizer.post(f"/v1/events/{first}/print-preview", json={"kind": kind})
            assert preview.content.startswith(b"\x89PNG"), preview.text
