"""Tests of the console page for an event's ticket types, add-ons, access codes and limits.

Form fields are prefixed with their row: `t0` is the first ticket type, `t0.s0` its first price step, `x0` an
add-on, `c0` an access code, `b0` a code batch and `p0` a capacity pool.

A price step, such as an early-bird price, is stored as its own ticket type, which the next one names in
`after`. The field `gone` deletes a row, `off` takes it off sale, `who` sets who may buy it, and `least` is
the minimum of a buyer-chosen price. Submitting `do` reveals optional fields without saving.
"""

from __future__ import annotations

import re
from typing import Any

import msgspec
import pytest

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.invoices.business import SELLER
from tests.support.platform import EVENT, order_body
from tests.support.series.series import create_weekly_series, wait_for_series
from veltrix.foundation.schemas.events import EventOut
from veltrix.pages.console.tickets.form_fields import fields_of
from veltrix.ports.members import Role

pytestmark = pytest.mark.extended

CONFERENCE: dict[str, Any] = {
    "time_zone": "Europe/Berlin",
    "pools": [
        {"key": "hall", "capacity": 400},
        {"key": "early", "capacity": 100},
        {"key": "rust", "capacity": 30},
    ],
    "categories": [
        {
            "key": "early",
            "title": "Early bird",
            "pools": ["hall", "early"],
            "price": {"amount_minor": 14900},
            "tax_percent": 19,
        },
        {
            "key": "regular",
            "title": "Regular",
            "pools": ["hall"],
            "price": {"amount_minor": 19900},
            "tax_percent": 19,
            "after": "early",
        },
        {"key": "speaker", "title": "Speaker", "pools": ["hall"], "hidden": True},
        {
            "key": "rust",
            "title": "Workshop Rust",
            "pools": ["rust"],
            "price": {"amount_minor": 2000},
            "addon_to": ["early", "regular"],
            "group": "morning",
        },
    ],
    "code_batches": [{"key": "speakers", "count": 20, "categories": ["speaker"]}],
    "access_codes": [
        {
            "code": "early",
            "label": "Friends",
            "discount": {"percent": 7.5},
            "uses": 3,
            "closes_at": "2027-03-01T12:00:00Z",
        }
    ],
    "check_in_lists": [{"key": "day", "categories": ["early", "regular"]}],
    "payment": {"at_door": True},
}
CHANGED_BY_SAVING = ("version", "changed_at")


async def get_event(platform: Any, event: str) -> Any:
    return (await platform.organizer.get(f"/v1/events/{event}")).json()


async def submit_form(platform: Any, browser: Any, event: str, **changes: str) -> str:
    """Submit the form with these changes and return the page. `__` in a name stands for a dot."""
    path = f"/console/events/{event}/tickets"
    await browser.open(path)
    fields = {name.replace("__", "."): text for name, text in changes.items()}
    stored = fields_of(
        msgspec.convert(await get_event(platform, event), EventOut), "en", platform.clock.now_ms()
    )
    return await browser.send(stored | fields, path)


def text_fields(page: str) -> dict[str, str]:
    """Return the names and values of a page's text and date inputs."""
    inputs = (dict(re.findall(r'([\w-]+)="([^"]*)"', tag)) for tag in re.findall(r"<input [^>]*>", page))
    return {tag["name"]: tag["value"] for tag in inputs if tag.get("type") in ("text", "date")}


async def test_saving_an_unchanged_page_changes_nothing():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**CONFERENCE)
        before = await get_event(platform, event)
        ada = await sign_in()
        await submit_form(platform, ada, event)
        assert ada.page.url.query == b"done=saved", ada.page.text
        after = await get_event(platform, event)
        assert {name: value for name, value in after.items() if name not in CHANGED_BY_SAVING} == {
            name: value for name, value in before.items() if name not in CHANGED_BY_SAVING
        }


async def create_draft(platform: Any, **changes: Any) -> str:
    """Create a draft with one ticket type, as the page for new events does."""
    single_ticket_type = {
        "pools": [{"key": "all", "capacity": 400}],
        "categories": [{"key": "seat", "title": "Seat"}],
    }
    response = await platform.organizer.post(
        "/v1/events", json=EVENT | single_ticket_type | {"slug": "draft"} | changes
    )
    return str(response.json()["id"])


async def test_form_creates_early_bird_price_speaker_codes_and_alternative_workshops():
    async with running_console() as (platform, _, sign_in):
        event = await create_draft(platform)
        ada = await sign_in()
        await submit_form(
            platform, ada, event, p0__seats="400", t0__title="Regular", t0__price="199", t0__tax="19",
            t0__s0__until="2027-03-01", t0__s0__sold="100", t0__s0__price="149", t0__s0__title="Early bird",
            t1__title="Speaker", t1__who="hidden", b0__count="20", b0__label="Speakers", b0__for__speaker="1",
            x0__title="Workshop Rust", x0__price="20", x0__seats="30", x0__group="Morning",
            x1__title="Workshop Go", x1__price="20", x1__seats="30", x1__group="morning",
        )  # fmt: skip
        assert ada.page.url.query == b"done=saved", ada.page.text
        saved = await get_event(platform, event)
        early, regular, speaker, rust, go = saved["categories"]
        assert [early["title"]["values"], early["price"]["amount_minor"]] == [{"en": "Early bird"}, 14900]
        assert (early["closes_at"], early["tax_percent"]) == ("2027-03-01T23:00:00.000Z", 19)
        assert regular["key"] == "seat"
        assert regular["after"] == early["key"]
        assert regular["price"]["amount_minor"] == 19900
        assert speaker["hidden"] is True
        assert speaker["needs_code"] is True
        assert speaker["price"]["amount_minor"] == 0
        assert rust["group"] == "morning"
        assert go["group"] == "morning"
        assert rust["addon_to"] == []
        assert rust["pools"] == [rust["key"]]
        pools = {pool["key"]: pool["capacity"] for pool in saved["pools"]}
        assert [pools[key] for key in early["pools"]] == [400, 100]
        assert saved["payment"]["at_door"]
        (batch,) = saved["code_batches"]
        assert (batch["count"], batch["locks"]) == (20, False)


@pytest.mark.parametrize("payment", [None, {"at_door": True}])
@pytest.mark.parametrize("place", [{"venue": "Hall"}, {"venue": None, "join_url": "https://example.org/j"}])
async def test_the_first_price_of_an_open_event_leads_to_payment_and_vat(place, payment):
    """Online events default to online payment. The overview reminds organizers who skip the VAT step."""
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        assert (await platform.organizer.put("/v1/invoice-details", json=SELLER)).is_success
        event = await create_draft(platform, **place, payment=payment)
        ada = await sign_in()
        await platform.organizer.post(f"/v1/events/{event}/open")
        base = f"/console/events/{event}"
        await submit_form(platform, ada, event, t0__price="20")
        assert ada.page.url.path == f"{base}/settings/methods"
        methods = (await get_event(platform, event))["payment"]
        is_online = "join_url" in place
        assert (methods["at_door"], methods["online"] is not None) == (not is_online, is_online)
        await ada.send(form_of(ada.page.text))
        assert ada.page.url.path == f"{base}/vat"
        assert "need a VAT rate" in await ada.open(base)
        await ada.open(f"{base}/vat")
        assert "need a VAT rate" not in await ada.send({"percent": "19"})
        await submit_form(platform, ada, event, t0__price="25")
        assert ada.page.url.path == f"{base}/tickets"


async def test_first_price_of_an_online_draft_enables_online_payment():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await create_draft(platform, venue=None, join_url="https://example.org/j")
        await submit_form(platform, await sign_in(), event, t0__price="20")
        assert (await get_event(platform, event))["payment"]["online"] is not None


# (field, input, expected error). The one case without an error is valid.
INVALID_INPUTS = (
    ("t0.price", "much", "is not an amount"),
    ("t0.s0.sold", "few", "is not a whole number"),
    ("t0.s0.price", "-", "is not an amount"),
    ("t0.least", "300", "use 0 up to the usual price"),
    ("t0.tax", "120", "is too large"),
    ("t0.title", "", "Please fill this in."),
    ("p0.seats", "many", "is not a whole number"),
    ("x0.seats", "many", "is not a whole number"),
    ("c0.value", "120", "is too large"),
    ("c0.for.regular", "1", ""),
    ("b0.count", "0", "is too small"),
    ("seats_each", "0", "is too small"),
)


async def test_invalid_input_is_marked_at_its_field_and_other_input_is_kept():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**CONFERENCE)
        ada = await sign_in()
        for name, text, error in INVALID_INPUTS:
            page = await submit_form(
                platform, ada, event, t0__summary="Two days", **{name.replace(".", "__"): text}
            )
            if not error:
                assert ada.page.url.query == b"done=saved", name
                continue
            assert ada.page.status_code == 422, name
            assert re.findall(r'<input id="([\w.]+)"[^>]*aria-invalid="true"', page) == [name]
            assert error in page, name
            assert text_fields(page)[name] == text
            assert ('value="Two days"' in page) is name.startswith("t0.")
            # The row editor opens only for errors in a ticket type, add-on, code or batch.
            assert page.count('id="editor"') == ("." in name and name[0] != "p")


async def test_amounts_and_percentages_are_parsed_in_the_users_locale():
    async with running_console() as (platform, _, sign_in):
        event = await create_draft(platform)
        ada = await sign_in()
        path = f"/console/events/{event}/tickets?lang=de"
        await ada.open(f"{path}&edit=t-seat")
        fields = {
            "t0.price": "1.250",
            "currency": "CHF",
            "c0.code": "Freunde",
            "c0.kind": "percent",
            "c0.value": "7,5 %",
        }
        await ada.send(fields, path)
        saved = await get_event(platform, event)
        assert saved["categories"][0]["price"] == {"amount_minor": 125000, "currency": "CHF"}
        assert saved["access_codes"][0]["discount"]["percent"] == 7.5
        assert "Alles: 7,5\u00a0% Rabatt" in await ada.open(path)


async def test_revealing_optional_fields_keeps_input_and_saves_nothing():
    async with running_console() as (platform, _, sign_in):
        event = await create_draft(platform)
        ada = await sign_in()
        path = f"/console/events/{event}/tickets"
        assert not text_fields(await ada.open(path))
        page = await ada.open(f"{path}?add=t")
        assert list(text_fields(page)) == ["t1.title", "t1.price", "t1.admits"]
        page = await ada.send({"t1.title": "Crew", "t1.price": "20", "do": "step"})
        page = await ada.send(text_fields(page) | {"t1.s0.price": "1", "t1.s0.sold": "1", "do": "step"})
        page = await ada.send(
            text_fields(page) | {"t1.s1.price": "15", "t1.s1.sold": "50", "do": "remove s0"}
        )
        assert "t1.s0.price" not in text_fields(page)
        page = await ada.send(text_fields(page) | {"do": "least"})
        assert (await get_event(platform, event))["version"] == 1
        page = await ada.send(text_fields(page) | {"t1.least": "10"})
        prices = [
            (ticket_type["price"]["amount_minor"], ticket_type["minimum_minor"])
            for ticket_type in (await get_event(platform, event))["categories"]
        ]
        assert prices == [(0, None), (1500, None), (2000, 1000)]
        assert "€15 for the first 50" in page
        assert {"t1.least", "t1.s0.price"} <= text_fields(await ada.open(f"{path}?edit=t-crew")).keys()


@pytest.mark.parametrize(("letter", "field"), [("t", "t1.title"), ("c", "c0.code"), ("b", "b0.count")])
async def test_empty_new_row_marks_its_required_field(letter, field):
    async with running_console() as (platform, _, sign_in):
        event = await create_draft(platform)
        ada = await sign_in()
        page = await ada.send(text_fields(await ada.open(f"/console/events/{event}/tickets?add={letter}")))
        assert re.findall(r'<input id="([\w.]+)"[^>]*aria-invalid', page) == [field]


async def test_the_menu_of_a_row_moves_and_deletes_it():
    """Deleting needs confirmation, and is refused for a ticket type that a code depends on."""
    async with running_console() as (platform, _, sign_in):
        event = await create_draft(platform, **CONFERENCE)
        ada = await sign_in()

        async def press(action: str, row: str) -> str:
            await ada.open(f"/console/events/{event}/tickets")
            return await ada.send({"action": action, "row": row})

        await press("up", "t-speaker")
        keys = [ticket_type["key"] for ticket_type in (await get_event(platform, event))["categories"]]
        assert keys == ["speaker", "early", "regular", "rust"]
        assert "Speaker · This is still needed by “speakers”" in await press("delete", "t-speaker")
        await press("delete", "b-speakers")
        assert "Tickets bought with it stay valid" in ada.confirmation
        await press("delete", "t-speaker")
        assert ada.confirmation.startswith("Delete “Speaker”?")
        assert len((await get_event(platform, event))["categories"]) == 3
        await press("delete", "t-speaker")
        assert ada.page.status_code == 412


async def test_a_code_is_shown_with_a_link_that_applies_it():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**CONFERENCE)
        ada = await sign_in()
        path = f"/console/events/{event}/tickets"
        await ada.open(f"{path}?add=c")
        await ada.send({"c1.code": "Talk & Tea", "c1.for.speaker": "1"})
        await ada.open(f"{path}?edit=c-{(await get_event(platform, event))['access_codes'][1]['id']}")
        page = await ada.send({"c1.uses": "5", "c1.for.speaker": "1"})
        assert ">Talk &amp; Tea<" in page and "0 of 5 used" in page
        link = re.findall(r'data-copy="([^"]+)"', page)[-1]
        assert re.search(r"/e/acme/[\w-]+\?code=Talk%20%26%20Tea$", link)
        assert (
            "Speaker" not in (await platform.public.get(link.partition("?")[0], follow_redirects=True)).text
        )
        assert "Speaker" in (await platform.public.get(link, follow_redirects=True)).text


async def test_an_old_code_is_shown_by_its_label():
    """Rules 10 stored `CONFERENCE` without the text of its code."""
    async with running_console(snapshot="codes/conference") as (platform, _, sign_in):
        event = platform.recorded["event"]
        ada = await sign_in()
        page = await ada.open(f"/console/events/{event}/tickets")
        assert ">Friends<" in page and "?code=" not in page


async def test_code_added_to_a_series_applies_to_its_occurrences():
    async with running_console() as (platform, _, sign_in):
        series = await create_weekly_series(platform)
        ada = await sign_in()
        assert 'name="c0.code"' in await ada.open(f"/console/events/{series}/tickets?add=c")
        await ada.send({"c0.code": "FRIENDS", "c0.kind": "free"})
        await wait_for_series(platform, series)
        assert ">FRIENDS<" in await ada.open(f"/console/events/{series}/tickets")
        dates = (await platform.organizer.get(f"/v1/series/{series}/dates")).json()["items"]
        codes = [(await get_event(platform, date["event"]))["access_codes"] for date in dates[:3]]
        assert [[code["code"] for code in occurrence_codes] for occurrence_codes in codes] == [
            ["FRIENDS"]
        ] * 3


async def test_event_vat_rate_applies_to_all_ticket_types_without_their_own_rate():
    async with running_console() as (platform, _, sign_in):
        event = await create_draft(platform, **CONFERENCE)
        ada = await sign_in()

        async def rates() -> list[float]:
            return [
                ticket_type["tax_percent"] for ticket_type in (await get_event(platform, event))["categories"]
            ]

        await submit_form(
            platform, ada, event, t1__price="5", t2__title="Student", t2__price="9", x0__tax="7"
        )
        assert await rates() == [19, 19, 19, 19, 7]
        assert "t0.tax" not in text_fields(await ada.open(f"/console/events/{event}/tickets?edit=t-regular"))
        assert text_fields(await ada.open(f"/console/events/{event}/tickets?edit=x-rust"))["x0.tax"] == "7%"
        assert "Workshop Rust keeps its own rate" in await ada.open(f"/console/events/{event}/vat")
        for mistake in ("much", "120"):
            assert "aria-invalid" in await ada.send({"percent": mistake})
        assert "too many decimals" in await ada.send({"percent": "14.975"})
        await ada.send({"percent": "8,1"})
        assert await rates() == [8.1, 8.1, 8.1, 8.1, 7]
        await ada.open(f"/console/events/{event}/vat")
        await ada.send({"percent": ""})
        assert await rates() == [0] * 5


async def test_concurrent_edits_are_merged_unless_they_conflict():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**CONFERENCE)
        ada = await sign_in()
        bo = await sign_in()
        path = f"/console/events/{event}/tickets"
        await ada.open(f"{path}?edit=t-regular")
        await bo.open(f"{path}?edit=t-speaker")
        await ada.send({"t0.price": "210", "t0.summary": "Both days"}, path)
        await bo.send({"t1.title": "Speakers"}, path)
        assert bo.page.url.query == b"done=merged"
        saved = {
            ticket_type["key"]: ticket_type
            for ticket_type in (await get_event(platform, event))["categories"]
        }
        assert saved["regular"]["price"]["amount_minor"] == 21000
        assert saved["speaker"]["title"]["values"]["en"] == "Speakers"
        await ada.open(f"{path}?edit=t-regular")
        await bo.open(f"{path}?edit=t-regular")
        await ada.send({"t0.price": "220"}, path)
        page = await bo.send({"t0.price": "230"}, path)
        assert bo.page.status_code == 412
        assert 'value="230"' in page
        assert "220" in page


async def test_sold_ticket_type_can_be_taken_off_sale_but_not_deleted():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**CONFERENCE)
        ada = await sign_in()
        await platform.register(event, order_body(ticket_type="regular"))
        page = await submit_form(platform, ada, event, t0__gone="1")
        assert "has been sold once" in page
        page = await submit_form(platform, ada, event, p0__seats="0")
        assert "give at least 1" in page
        page = await ada.open(f"/console/events/{event}/tickets")
        end_sale_link = re.search(r'href="([^"]+/tickets/regular/end)"', page)
        assert end_sale_link
        assert "Cancel it for everybody" in await ada.open(end_sale_link[1])
        await submit_form(platform, ada, event, t0__off="1")
        assert ada.confirmation.startswith("Require a code to register?")  # speakers have one
        assert (await platform.register(event, order_body("Eve", ticket_type="regular"))).status_code == 409
        await submit_form(platform, ada, event, t0__off="")
        assert (await platform.register(event, order_body("Eve", ticket_type="regular"))).status_code == 201
        await submit_form(platform, ada, event, x0__gone="1")
        assert "Workshop Rust" not in await ada.open(f"/console/events/{event}/tickets")
        draft = await create_draft(platform, **CONFERENCE)
        page = await submit_form(platform, ada, draft, t1__gone="1")
        assert "is still needed by “speakers”" in page
        await submit_form(platform, ada, draft, t1__gone="1", b0__gone="1")
        saved = await get_event(platform, draft)
        assert [ticket_type["key"] for ticket_type in saved["categories"]] == ["early", "regular", "rust"]
        assert saved["code_batches"] == []


async def test_one_ticket_type_of_a_code_locked_event_can_be_made_public():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(access_codes=[{"code": "members"}])
        ada = await sign_in()
        assert (await platform.register(event, order_body())).json()["refusal"] == "access_code_required"
        await submit_form(platform, ada, event, t0__who="")
        assert (await platform.register(event, order_body())).status_code == 201
        assert (await platform.register(event, order_body("Eve", ticket_type="vip"))).json()[
            "refusal"
        ] == "access_code_required"
        assert (
            await platform.register(event, order_body("Eve", ticket_type="vip", access_code="members"))
        ).status_code == 201


async def test_new_price_step_inherits_pools_check_in_lists_and_add_ons():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**CONFERENCE)
        ada = await sign_in()
        await submit_form(platform, ada, event, t0__s1__until="2031-04-01", t0__s1__price="179")
        saved = await get_event(platform, event)
        (step,) = (
            ticket_type
            for ticket_type in saved["categories"]
            if ticket_type["price"]["amount_minor"] == 17900
        )
        assert step["after"] == "early"
        assert step["pools"] == ["hall"]
        assert step["title"]["values"] == {"en": "Regular"}
        assert step["key"] in saved["check_in_lists"][0]["categories"]
        assert step["key"] in next(
            ticket_type["addon_to"] for ticket_type in saved["categories"] if ticket_type["key"] == "rust"
        )


async def test_batch_codes_are_available_as_a_printable_page_and_as_csv():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**CONFERENCE)
        ada = await sign_in()
        batch = (await platform.organizer.get(f"/v1/events/{event}/code-batches/speakers")).json()
        first = batch["codes"][0]["code"]
        await platform.register(event, order_body(ticket_type="speaker", access_code=first))
        page = await ada.open(f"/console/events/{event}/tickets/codes/speakers")
        assert page.count("<code>") == 20
        assert re.search(rf"<code>{first}</code>\s*<span", page)
        table = await ada.open(f"/console/events/{event}/tickets/codes/speakers/file")
        assert table.splitlines()[0] == "\ufeffCode,Used,Address"
        assert f"{first},Used,http" in table
        page = await ada.open(f"/console/events/{event}/tickets")
        assert "1 of 20 used" in page
        assert "Unlocks: Speaker" in page


async def test_page_is_read_only_for_viewers():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**CONFERENCE)
        viewer = await sign_in(Role.VIEWER)
        page = await viewer.open(f"/console/events/{event}/tickets?edit=t-regular")
        assert '<fieldset class="stack" disabled>' in page
        assert not re.search(r'<button(?![^>]*type="button")', page.partition("<main")[2])


async def test_limit_covers_all_price_steps_and_deleting_all_ticket_types_is_refused():
    async with running_console() as (platform, _, sign_in):
        event = await create_draft(platform, **CONFERENCE)
        ada = await sign_in()
        await submit_form(platform, ada, event, t0__seats="180")
        early, regular = (await get_event(platform, event))["categories"][:2]
        assert set(regular["pools"]) < set(early["pools"])
        assert "of 180 sold" in await ada.open(f"/console/events/{event}/tickets")
        await submit_form(platform, ada, event, t0__s0__sold="", t0__s0__until="2031-01-31")
        assert [pool["key"] for pool in (await get_event(platform, event))["pools"]] == [
            "hall",
            "rust",
            "regular-2",
        ]
        page = await submit_form(
            platform, ada, event, t0__gone="1", t1__gone="1", x0__gone="1", b0__gone="1", c0__gone="1"
        )
        assert ada.page.status_code == 422
        assert 'class="notice bad"' in page


@pytest.mark.parametrize("row", ["t1", "x0"])
async def test_unlimited_ticket_type_grows_with_the_event_capacity(row):
    async with running_console() as (platform, _, sign_in):
        event = await create_draft(platform, pools=[{"key": "main", "capacity": 6}])
        ada = await sign_in()
        await submit_form(platform, ada, event, **{f"{row}__title": "Child"})
        await submit_form(platform, ada, event, p0__seats="20")
        assert [pool["capacity"] for pool in (await get_event(platform, event))["pools"]] == [20, 20]


async def test_waitlisted_people_do_not_count_as_sold():
    """The default event has three seats, so two of the five people are waitlisted."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        ada = await sign_in()
        for name in ("Ann", "Bo", "Cy", "Di", "Ed"):
            await platform.register(event, order_body(name))
        page = await submit_form(platform, ada, event, p0__seats="2")
        assert "give at least 3" in page
        await submit_form(platform, ada, event, p0__seats="4")
        assert (await get_event(platform, event))["pools"][0]["capacity"] == 4


async def test_part_of_a_price_can_have_its_own_tax_rate():
    """The part, here the food at a dinner, is scaled down for a cheaper price step."""
    async with running_console() as (platform, _, sign_in):
        event = await create_draft(platform)
        ada = await sign_in()
        dinner = {
            "t0__title": "Dinner",
            "t0__price": "45",
            "t0__tax": "19",
            "t0__part": "food",
            "t0__part_tax": "7",
        }
        text = await submit_form(platform, ada, event, **dinner, t0__part_price="46")
        assert ada.page.url.query != b"done=saved"
        assert re.search(r'id="t0.part_price"[^>]*aria-invalid', text)
        text = await submit_form(platform, ada, event, **dinner, t0__worth="99999999999")
        assert "This amount is too small or too large." in text, "the limits must not be stated in cents"
        early = {"t0__s0__until": "2027-03-01", "t0__s0__price": "15"}
        await submit_form(platform, ada, event, **dinner, **early, t0__part_price="30", t0__worth="40")
        assert ada.page.url.query == b"done=saved", ada.page.text
        first, last = (await get_event(platform, event))["categories"]
        parts = [
            [part["amount_minor"], part["tax_percent"]]
            for ticket_type in (first, last)
            for part in ticket_type["tax_parts"]
        ]
        assert parts == [[1000, 7], [3000, 7]]
        assert last["worth_minor"] == 4000
        await submit_form(platform, ada, event, t0__worth="0")
        assert re.search(
            r'id="t0.worth"[^>]* value="0"', await ada.open(f"/console/events/{event}/tickets?edit=t-seat")
        )
        assert (await get_event(platform, event))["categories"][-1]["worth_minor"] == 0
        await submit_form(platform, ada, event, t0__part="", t0__part_price="", t0__part_tax="")
        assert (await get_event(platform, event))["categories"][-1]["tax_parts"] == []


async def test_access_codes_are_hidden_from_viewers():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(access_codes=[{"code": "SESAME"}])
        viewer = await sign_in(Role.VIEWER)
        (code,) = (await platform.organizer.get(f"/v1/events/{event}")).json()["access_codes"]
        for query in ("", f"?edit=c-{code['id']}"):
            path = f"/console/events/{event}/tickets{query}"
            assert "SESAME" in await (await sign_in()).open(path)
            assert "SESAME" not in (await viewer.client.get(path)).text
