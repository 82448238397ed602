"""Tests the console's form for a new event: defaults, validation, preview and opening the sale.

The chosen `kind` (free, conference and so on) is a template that supplies ticket types and questions.
`build_event_body` converts form fields to the API request body. `sign_in()` returns a team member's simulated
browser, and `platform.organizer` is an API client.
"""

import re
from datetime import UTC, datetime

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.console.opening import SELLER
from veltrix.features.upgrades.drafts import convert_draft
from veltrix.formats.texts import CONSOLE_LANGUAGES, texts
from veltrix.pages.console.common.forms import slugify
from veltrix.pages.console.setup.event_presets import PRESETS
from veltrix.pages.console.setup.new_event import build_event_body, parse_start_and_end

NEW_EVENT_FORM = {
    "kind": "other",
    "title": "Müller's Dev Days",
    "begins": "2031-06-10T09:00",
    "ends": "2031-06-10T17:30",
    "time_zone": "Europe/Berlin",
    "seats": "1.000",
    "price": "199,50",
    "at_door": "1",
}
NOW = datetime(2026, 12, 21, tzinfo=UTC)


async def test_event_is_created_as_draft_and_opened_in_console():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        await ada.open("/console/events/new")
        await ada.send(NEW_EVENT_FORM)
        assert ada.page.url.query == b"done=created"
        event = ada.page.url.path.rpartition("/")[2]
        await ada.send({"action": "open"})
        await ada.open("/console/legal")
        await ada.send(SELLER)
        await ada.open(f"/console/events/{event}/opening")
        await ada.send({})
        created = (await platform.public.get(f"/v1/events/{event}")).json()
        assert (created["status"], created["slug"]) == ("open", "muellers-dev-days")
        assert [ticket_type["price"]["amount_minor"] for ticket_type in created["categories"]] == [19950]
        assert created["pools"] == [{"key": "all", "capacity": 1000}]
        assert "Müller&#39;s Dev Days" in await ada.open("/console")


@pytest.mark.extended
@pytest.mark.parametrize("language", CONSOLE_LANGUAGES)
@pytest.mark.parametrize(
    "kind", [kind for kind in PRESETS if kind not in ("appointments", "performances", "tours")]
)
async def test_every_kind_of_event_can_be_opened(kind, language):
    """Each kind is tested with and without a price. Generated texts use the language of the page."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        page = f"/console/events/new?lang={language}"
        for price in ("", "120"):
            await ada.open(page)
            await ada.send(NEW_EVENT_FORM | {"kind": kind, "seats": "", "price": price}, page)
            event = ada.page.url.path.split("/")[3]
            assert ada.page.url.path.endswith("/days/plan") == (kind == "course")
            opened = await platform.organizer.post(f"/v1/events/{event}/open")
            assert opened.status_code == 200, opened.text
            created = opened.json()
            titles = [created["title"], *(ticket_type["title"] for ticket_type in created["categories"])]
            assert created["description"] is None, "nothing is published that the organizer did not write"
            assert not created["programme"] and not any(ticket["summary"] for ticket in created["categories"])
            labels = [question["label"] for question in created["form"]["questions"]]
            assert {text["default"] for text in (*titles, *labels)} == {language}
            assert created["pools"][0]["capacity"] == PRESETS[kind].seats
            highest_price = max(ticket_type["price"]["amount_minor"] for ticket_type in created["categories"])
            assert highest_price == (12000 if price and kind != "free" else 0)


def test_the_early_price_ends_two_months_before():
    """An event that starts sooner gets no early price."""
    for begins, keys in (("2031-06-10T09:00", ["early", "regular"]), ("2027-02-20T09:00", ["regular"])):
        created = build_event_body(NEW_EVENT_FORM | {"kind": "conference", "begins": begins, "ends": ""}, NOW)
        assert [ticket_type["key"] for ticket_type in created["categories"]][: len(keys)] == keys
    early, regular, *_ = build_event_body(NEW_EVENT_FORM | {"kind": "conference"}, NOW)["categories"]
    assert early["closes_at"] == "2031-04-11T00:00:00+02:00"
    # The early price is about 20% lower, and the regular ticket goes on sale after it.
    assert (early["price"]["amount_minor"], regular["after"]) == (15900, "early")


def test_early_morning_end_time_moves_to_next_day():
    """An end shortly before the start is left unchanged, as an input error."""
    begins = "2031-06-10T20:00"
    for ends, end in (
        ("2031-06-10T02:00", "2031-06-11T02:00"),
        ("2031-06-11T02:00", "2031-06-11T02:00"),
        ("2031-06-10T23:00", "2031-06-10T23:00"),
        ("2031-06-10T19:00", "2031-06-10T19:00"),
        ("2031-06-12T02:00", "2031-06-12T02:00"),
        ("", "2031-06-10T23:00"),
    ):
        assert parse_start_and_end({"begins": begins, "ends": ends}) == {"starts_at": begins, "ends_at": end}


def test_a_draft_with_separate_day_and_time_is_converted():
    old = {"title": "Party", "day": "2031-06-10", "starts": "20:00", "ends": "02:00", "t0.price": "5"}
    created = build_event_body(convert_draft(old | {"rows": "3", "seats": "100", "time_zone": "UTC"}), NOW)
    assert (created["starts_at"], created["ends_at"]) == ("2031-06-10T20:00", "2031-06-11T02:00")
    assert created["categories"][0]["price"]["amount_minor"] == 500
    assert convert_draft(old | {"last_day": "2031-06-12"})["ends"] == "2031-06-12T02:00"


async def test_second_event_with_same_title_gets_numbered_slug():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        for _ in range(2):
            await ada.open("/console/events/new")
            await ada.send(NEW_EVENT_FORM)
        slugs = [event["slug"] for event in (await platform.organizer.get("/v1/events")).json()["items"]]
        assert sorted(slugs) == ["muellers-dev-days", "muellers-dev-days-2"]


@pytest.mark.parametrize("language", CONSOLE_LANGUAGES)
async def test_mistakes_are_shown_at_their_fields(language):
    """The input is preserved, and the message is in the language of the page."""
    words = texts(language, "console")["new_event"]
    page = f"/console/events/new?lang={language}"
    async with running_console() as (_, _sign_ins, sign_in):
        ada = await sign_in()
        await ada.open(page)
        for field, value, error_message in (
            ("title", " ", words["needs_title"]),
            ("begins", "", words["needs_begin"]),
            ("ends", "2031-06-09T08:00", words["ends_before"]),
            ("seats", "many", None),
        ):
            text = await ada.send(NEW_EVENT_FORM | {field: value}, page)
            assert ada.page.status_code == 422
            (invalid_field,) = re.findall(r'<input id="(\w+)"[^>]*aria-invalid="true"', text)
            assert invalid_field == field
            assert f'value="{value}"' in text
            assert error_message is None or f">{error_message}<" in text
        assert words["needs_pay"] in await ada.send(NEW_EVENT_FORM | {"at_door": ""}, page)


async def test_prices_are_read_in_the_language_of_the_page():
    """An ambiguous amount is refused with an explanation at its field."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        await ada.open("/console/events/new")
        text = await ada.send(NEW_EVENT_FORM | {"currency": "GBP", "price": "1.250", "seats": "1.5"})
        error_messages = dict(re.findall(r'<p class="error" id="([\w.]+)-error">\s*([^<]+?)\s*<', text))
        assert error_messages == {
            "price": "This can mean two amounts: write 1250 for £1,250.00, or 1.25 for £1.25.",
            "seats": "This is not a whole number: write it like 25.",
        }
        assert 'value="1.250"' in text
        assert '<option value="GBP" selected>' in text
        await ada.send(NEW_EVENT_FORM | {"currency": "GBP", "price": "£1,250"})
        assert ada.page.url.query == b"done=created"
        assert '<option value="GBP" selected>' in await ada.open("/console/events/new")
        await ada.open("/console/events/new?lang=de")
        await ada.send(NEW_EVENT_FORM | {"currency": "EUR", "price": "1.250"}, "/console/events/new?lang=de")
        created = (await platform.organizer.get("/v1/events")).json()["items"]
        assert [event["categories"][0]["price"] for event in created] == [
            {"amount_minor": 125000, "currency": currency} for currency in ("GBP", "EUR")
        ]


async def test_live_preview_shows_input_and_ignores_invalid_values():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        page = await ada.open("/console/events/new")
        assert re.findall(r'name="kind" value="(\w+)"', page) == ["free", "other", "conference"]
        assert "50 seats" in page
        form_input = {"title": "Soirée <b>", "begins": "", "price": "12"}
        preview = await ada.send(form_input, "/console/events/new/preview")
        assert "Soirée &lt;b&gt;" in preview and "€12" in preview
        await ada.open("/console/events/new")
        await ada.send(form_input | {"price": "much"}, "/console/events/new/preview")
        assert ada.page.status_code == 204
        await ada.open("/console/events/new")
        for changes, priced in (({}, True), ({"price": "much", "begins": "soon", "seats": "x"}, False)):
            # `look` asks for the preview within the full page, without saving.
            preview_card = (await ada.send(form_input | changes | {"look": "1"})).partition("data-previewed")[
                2
            ]
            assert "Soirée &lt;b&gt;" in preview_card
            assert ("€12" in preview_card) == priced
        assert (await platform.organizer.get("/v1/events")).json()["items"] == []


def test_slug_is_ascii_and_never_empty():
    assert slugify("Ångström & Löß, 2031!") == "angstroem-loess-2031"
    assert build_event_body({}, NOW)["slug"] == "event"


async def test_editing_a_default_text_drops_its_default_translations():
    """Otherwise other languages would still show the default text.

    The organizer's own translations are kept.
    """
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        await ada.open("/console/events/new")
        languages = {"language.en": "1", "language.de": "1"}
        await ada.send(NEW_EVENT_FORM | languages | {"kind": "conference", "price": "199", "at_door": "1"})
        path = ada.page.url.path
        await ada.open(f"{path}/settings/details")
        review = await ada.send({"description": "Bring a laptop.", "q1.label": "T-shirt"})
        await ada.send(form_of(review))
        editor = form_of(await ada.open(f"{path}/tickets?edit=t-regular"))
        review = await ada.send(
            {name: "Maps" if text == "Regular" else text for name, text in editor.items()}
        )
        await ada.send(form_of(review))
        created = (await platform.organizer.get(f"/v1/events/{path.split('/')[3]}")).json()
        maps = next(ticket_type for ticket_type in created["categories"] if ticket_type["key"] == "regular")
        changed = created["description"], created["form"]["questions"][1]["label"], maps["title"]
        assert [value["values"] for value in changed] == [
            {"en": "Bring a laptop."},
            {"en": "T-shirt"},
            {"en": "Maps"},
        ]
        assert created["form"]["questions"][0]["label"]["values"].keys() == {"en", "de"}


async def test_the_next_event_has_the_vat_and_payment_of_the_last():
    async with running_console() as (platform, _, sign_in):
        ticket = {"key": "std", "price": {"amount_minor": 500}, "tax_percent": 5.5}
        await platform.open_event(categories=[ticket], payment={"at_door": True})
        ada = await sign_in()
        defaults = form_of(await ada.open("/console/events/new"))
        await ada.send(
            defaults | {"kind": "other", "title": "Next", "begins": NEW_EVENT_FORM["begins"], "price": "9"}
        )
        created = (await platform.organizer.get(f"/v1/events/{ada.page.url.path.split('/')[3]}")).json()
        assert (created["categories"][0]["tax_percent"], created["payment"]["at_door"]) == (5.5, True)


async def test_a_new_event_begins_with_the_languages_that_the_organizer_chose():
    """The language of the console comes first, because the title is written in it."""
    async with running_console() as (platform, _, sign_in):
        await platform.organizer.put("/v1/branding", json={"languages": ["fr", "en"]})
        ada = await sign_in()
        await ada.open("/console/events/new")
        await ada.send(NEW_EVENT_FORM)
        created = (await platform.organizer.get(f"/v1/events/{ada.page.url.path.split('/')[3]}")).json()
        assert created["languages"] == ["en", "fr"]
