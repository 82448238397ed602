"""The law that an export changes nothing in its own event, and gives a copy the same orders."""

import io
from collections import Counter
from random import Random

import pytest
import xlsxwriter

from tests.support.groups import GALA, GIFT, TABLE, act, buy
from tests.support.imports.files import import_file
from tests.support.imports.sheets import XLSX
from tests.support.platform import running_platform
from tests.support.released.contents import content_of
from tests.support.rescheduling import open_event_client

pytestmark = pytest.mark.extended

TYPES = [kind | {"minimum_minor": 500} if kind["key"] == "gift" else kind for kind in GALA["categories"]]
FORMATS = [
    ("csv", "en"),
    ("excel", "en"),
    ("xlsx", "en"),
    ("readable", "en"),
    ("readable", "de"),
    ("readable", "fr"),
]


def random_items(random, has_extras):
    def extras():
        return {"addons": ["meal"]} if has_extras and random.random() < 0.5 else {}

    for key in random.sample(["std", "std", "table", "table", "gift"], random.randint(1, 5)):
        yield {"category": key} | ({"price_minor": random.randint(500, 9000)} if key == "gift" else extras())
        if key == "table":
            yield TABLE | {"joins_group": True} | extras()


async def place_random_orders(event, random, has_extras):
    """Place orders, and change some, so that they differ from what was ordered."""
    for name in ("Ada", "Bob", "Cleo", "Dan"):
        order = await buy(event, *random_items(random, has_extras), name=name)
        has_ticket = any(item["category"] != "gift" for item in order["seats"])
        if random.random() < 0.4:
            await act(event, order, "cancel", seat=random.choice(order["seats"])["number"])
        elif random.random() < 0.4 and has_ticket:  # a donation cannot be transferred
            await act(
                event, order, "transfer", contact={"name": "Eve", "email": f"{name}.friend@example.org"}
            )


async def orders_of(event):
    """Count the orders by their contact, and by each person's or donation's type, role, extras and price."""
    orders = Counter()
    for order in (await event.call("GET", "/registrations?status=confirmed&consistency=strong"))["items"]:
        items = [item for item in order["seats"] if item["status"] == "active"]
        extras = Counter(item.get("addon_to") for item in items)
        stored = await event.platform.ledger.registration(order["id"])
        donated = {item.number: item.price_minor + item.covered_minor for item in stored.donations()}
        people = [
            (item["category"], "part_of" in item, extras[item["number"]], donated.get(item["number"]))
            for item in items
            if "addon_to" not in item
        ]
        orders[order["contact"]["email"], *people] += 1
    return orders


@pytest.mark.parametrize("by", ["registration", "seat"])
@pytest.mark.parametrize(("file_format", "language"), FORMATS)
async def test_exporting_and_importing_changes_nothing(file_format, language, by, full):
    async with running_platform() as platform:
        for seed in range(20 if full else 2):
            has_extras = seed % 2 == 1
            settings = GALA | {"categories": TYPES[: None if has_extras else -1]}
            event, copy = [
                await open_event_client(platform, settings, slug=f"{name}-{seed}") for name in "ab"
            ]
            await place_random_orders(event, Random(f"{file_format} {language} {by} {seed}"), has_extras)
            expected = await orders_of(event)
            path = f"{event.path}/export?format={file_format}&by={by}"
            export = await platform.organizer.get(path, headers={"accept-language": language})
            for target in event, copy:
                rows, _ = await import_file(
                    platform, target.id, export.content, export.headers["content-type"]
                )
                assert await orders_of(target) == expected, (seed, rows)


async def test_an_export_without_chosen_prices_gets_a_warning():
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA)
        copy = await open_event_client(platform, GALA, slug="copy", categories=TYPES)
        await buy(event, GIFT)
        export = await platform.organizer.get(f"{event.path}/export?format=csv")
        rows, _ = await import_file(platform, copy.id, export.content, "text/csv")
        assert "suggested price" in str(rows)


async def test_the_readable_export_counts_a_table_once():
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA)
        await buy(event, TABLE, TABLE)
        export = await platform.organizer.get(f"{event.path}/export?format=readable")
        assert content_of(export.content)["Sheet1"][1]["Tickets"] == "2 × Table"


async def test_a_workbook_of_release_1_1_counts_people():
    file = io.BytesIO()
    with xlsxwriter.Workbook(file) as workbook:
        sheet = workbook.add_worksheet()
        sheet.write_row(0, 0, ["Name", "E-mail", "Tickets", "Status", "Note", "Tags", "Registered on"])
        sheet.write_row(
            1, 0, ["Ada", "ada@example.org", "4 × Table", "Confirmed", "", "", "2027-01-13 10:00"]
        )
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA)
        await import_file(platform, event.id, file.getvalue(), XLSX)
        assert list(await orders_of(event)) == [
            ("ada@example.org", ("table", False, 0, None), *[("table", True, 0, None)] * 3)
        ]
