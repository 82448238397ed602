"""API tests that Veltrix's own attendee exports can be re-imported without duplicates or data loss.

An export has one row per order (`by=registration`) or per ticket (`by=seat`), and the "readable" format is a
translated workbook. `import_file` returns the report's rows and summary line. An import's
`arrangement` is its default for payments: paid elsewhere, or to be paid later.
"""

from __future__ import annotations

import pytest

from tests.support.imports.files import import_file, preview, report_of
from tests.support.imports.sheets import XLSX
from tests.support.platform import order_body, running_platform

pytestmark = pytest.mark.extended

EVENT = {
    "pools": [{"key": "main", "capacity": 40}],
    "categories": [
        {"key": "std", "title": "Standard"},
        {"key": "vip", "title": "VIP"},
        {"key": "dinner", "title": "Dinner, three courses", "addon_to": ["std", "vip"]},
    ],
    "form": {
        "questions": [
            {"key": "days", "label": "Days", "kind": "multiple", "choices": {"sat": "Sat", "sun": "Sun"}},
            {"key": "born", "label": "Born", "kind": "date"},
            {"key": "zip", "label": "Post code"},
            {"key": "rules", "label": "Rules", "kind": "consent"},
            {"key": "phone", "label": "Phone", "kind": "phone", "scope": "seat"},
        ]
    },
}
ANSWERS = {"days": ["sat", "sun"], "born": "1990-12-24", "zip": "01067", "rules": True}


async def create_populated_event(platform):
    """Create an event with a family, a single attendee and a cancelled registration."""
    event = await platform.open_event(**EVENT)
    family = order_body("Ada", answers=ANSWERS) | {
        "seats": [
            {"category": "std", "addons": ["dinner"], "answers": {"phone": "+49 170 1"}},
            {"category": "std", "attendee": {"name": "Bo King"}},
            {
                "category": "vip",
                "attendee": {"name": "Cy King", "email": "cy@example.org"},
                "addons": ["dinner"],
            },
        ],
        "metadata": {"Remark": "needs a wheelchair place"},
    }
    assert (await platform.register(event, family)).status_code == 201
    assert (await platform.register(event, order_body("Di", answers={"zip": "1234"}))).status_code == 201
    link = (await platform.register(event, order_body("Eve"))).json()["link"]
    await platform.public.post(f"/v1/registrations/{link}/cancel")
    return event


async def test_readable_export_by_ticket_imports_with_orders_kept_together():
    async with running_platform() as platform:
        event = await create_populated_event(platform)
        path = f"/v1/events/{event}/export?format=readable&by=seat&status=confirmed"
        exported = (await platform.organizer.get(path)).content
        other_event = await platform.open_event(**EVENT, slug="next")
        rows, _ = await import_file(platform, other_event, exported, XLSX)
        assert [row["result"] for row in rows] == ["accepted", "accepted"], rows
        assert [(name, tickets) for name, _, _, tickets in await confirmed_orders(platform, other_event)] == [
            (name, tickets) for name, _, _, tickets in await confirmed_orders(platform, event)
        ]


async def confirmed_orders(platform, event):
    """Return (name, answers, metadata, tickets) for each confirmed registration.

    Each ticket is (ticket type, attendee, answers).
    """
    orders = (await platform.organizer.get(f"/v1/events/{event}/registrations?status=confirmed")).json()[
        "items"
    ]
    return [
        (
            order["contact"]["name"], order["answers"], order["metadata"],
            [(item["category"], item.get("attendee"), item.get("answers")) for item in order["seats"]],
        )
        for order in orders
    ]  # fmt: skip


@pytest.mark.parametrize("file_format", ["csv", "excel", "xlsx"])
@pytest.mark.parametrize("by", ["registration", "seat"])
async def test_reimport_adds_nobody_to_the_same_event_and_everybody_to_another(file_format, by):
    async with running_platform() as platform:
        event = await create_populated_event(platform)
        path = f"/v1/events/{event}/export?format={file_format}&by={by}"
        exported = (await platform.organizer.get(path)).content
        media_type = XLSX if file_format == "xlsx" else "text/csv"
        before = await confirmed_orders(platform, event)
        rows, last_line = await import_file(platform, event, exported, media_type)
        assert last_line.get("summary", last_line).get("accepted") == 0, (rows, last_line)
        assert await confirmed_orders(platform, event) == before
        other_event = await platform.open_event(**EVENT, slug="next")
        rows, last_line = await import_file(platform, other_event, exported, media_type)
        # The third order is Eve's, which was cancelled.
        assert [row["result"] for row in rows] == ["accepted", "accepted", "refused"], rows
        after = await confirmed_orders(platform, other_event)
        if by == "seat":
            assert after == before
        else:
            # With one row per order, compare the orders' own data, and only the types of their tickets.
            assert [details for *details, _ in after] == [details for *details, _ in before]
            assert [[ticket_type for ticket_type, _, _ in tickets] for *_, tickets in after] == [
                [ticket_type for ticket_type, _, _ in tickets] for *_, tickets in before
            ]


async def test_the_name_of_an_uploaded_file_does_not_make_a_row_invalid():
    """The person is registered, and uploads the file later."""
    question = {"key": "permit", "label": "Permit", "kind": "file", "scope": "seat", "required": True}
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(form={"questions": [question]})
        (row,), _ = await import_file(
            platform, event, "name,email,categories,answers.permit\nAda,a@example.org,std,a.pdf"
        )
    assert row["result"] == "accepted", row


@pytest.mark.parametrize("language", ["en", "de", "fr"])
@pytest.mark.parametrize("by", ["registration", "seat"])
async def test_a_readable_export_keeps_unpaid_orders_and_bills_no_settled_one(by, language):
    """Bo's row says that he still owes money, which overrides the import's default of "paid_elsewhere"."""
    ticket = {"key": "std", "price": {"amount_minor": 4000, "currency": "EUR"}}
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event, copy = [
            await platform.open_event(slug=slug, categories=[ticket], payment={"at_door": True})
            for slug in ("first", "copy")
        ]
        await import_file(platform, event, "Name,Email,Paid\nAda,a@example.org,yes\nBo,b@example.org,no\n")
        path = f"/v1/events/{event}/export?format=readable&by={by}"
        exported = (await platform.organizer.get(path, headers={"accept-language": language})).content
        _, job = await preview(platform, copy, exported, XLSX, arrangement="paid_elsewhere")
        settled, unpaid = await report_of(platform, job)
    assert settled["person"]["arrangement"] in ("paid_elsewhere", "free"), settled
    assert unpaid["result"] == settled["result"], unpaid
    assert not unpaid["person"].get("arrangement"), unpaid


@pytest.mark.parametrize(
    ("language", "price_minor", "due_minor"),
    [("en", 4000, 0), ("de", 4000, 0), ("fr", 4000, 0), ("en", 0, 10000)],
)
async def test_a_readable_export_by_ticket_bills_no_paid_order_again(language, price_minor, due_minor):
    """The default "pay_later" must not bill a paid order. It does bill the two tickets from a free event."""

    def priced(amount_minor):
        ticket = {"key": "std", "price": {"amount_minor": amount_minor, "currency": "EUR"}}
        return {"categories": [ticket], "payment": {"at_door": True} if amount_minor else None}

    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**priced(price_minor))
        copy = await platform.open_event(slug="copy", **priced(5000))
        order = (await platform.register(event, order_body(tickets=2))).json()["registration"]["id"]
        if price_minor:
            await platform.organizer.post(f"/v1/registrations/{order}/payments", json={"amount_minor": 8000})
        path = f"/v1/events/{event}/export?format=readable&by=seat"
        exported = (await platform.organizer.get(path, headers={"accept-language": language})).content
        await platform.organizer.post(
            f"/v1/events/{copy}/imports?arrangement=pay_later",
            content=exported,
            headers={"content-type": XLSX},
        )
        (imported,) = (await platform.organizer.get(f"/v1/events/{copy}/registrations")).json()["items"]
    assert imported["payment"]["due_minor"] == due_minor
