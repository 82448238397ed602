"""A new event, from a few fields to open registration."""

import re
from datetime import UTC, datetime

import pytest

from tests.support.console.browsing import a_console
from tests.support.console.forms import form_of
from tests.support.console.opening import SELLER
from veltrix.console.common.forms import short_name
from veltrix.console.setup.event_presets import KINDS, kept_translations
from veltrix.console.setup.new_event import event_of, from_earlier_form, times_of
from veltrix.texts import CONSOLE_LANGUAGES, texts

FIELDS = {
    "kind": "talk",
    "title": "Müller's Dev Days",
    "begins": "2031-06-10T09:00",
    "ends": "2031-06-10T17:30",
    "time_zone": "Europe/Berlin",
    "seats": "1.000",
    "price": "199,50",
    "at_door": "1",
}
NOW = datetime(2026, 12, 21, tzinfo=UTC)


async def test_an_event_is_made_and_opened_on_pages():
    """A draft from the form, then opened; people can register for it."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        await ada.open("/console/events/new")
        await ada.send(FIELDS)
        assert ada.page.url.query == b"done=created"
        event = ada.page.url.path.rpartition("/")[2]
        await ada.send({"action": "open"})
        await ada.send(SELLER | {"tax": "none", "returning": "yes"}, f"/console/events/{event}/opening")
        made = (await house.public.get(f"/v1/events/{event}")).json()
        assert (made["status"], made["slug"]) == ("open", "muellers-dev-days")
        assert [each["price"]["amount_minor"] for each in made["categories"]] == [19950, 9900]
        assert made["pools"] == [{"key": "all", "capacity": 1000}]
        assert "Müller&#39;s Dev Days" in await ada.open("/console")


@pytest.mark.parametrize("language", CONSOLE_LANGUAGES)
@pytest.mark.parametrize(
    "kind", [kind for kind in KINDS if kind not in ("appointments", "performances", "tours")]
)
async def test_every_kind_of_event_can_be_opened(kind, language):
    """With a price and without one. All its texts are in the language of the page."""
    async with a_console() as (house, _, browser):
        ada, page = await browser(), f"/console/events/new?lang={language}"
        for price in ("", "120"):
            await ada.open(page)
            await ada.send(FIELDS | {"kind": kind, "seats": "", "price": price}, page)
            event = ada.page.url.path.split("/")[3]
            assert ada.page.url.path.endswith("/days/plan") == (kind == "course")
            opened = await house.organizer.post(f"/v1/events/{event}/open")
            assert opened.status_code == 200, opened.text
            made = opened.json()
            named = [made["title"], *(each["title"] for each in made["categories"])]
            assert made["description"] is None, "nothing is published that the organizer did not write"
            assert not made["programme"] and not any(ticket["summary"] for ticket in made["categories"])
            asked = [each["label"] for each in made["form"]["questions"]]
            assert {each["default"] for each in (*named, *asked)} == {language}
            assert made["pools"][0]["capacity"] == KINDS[kind].seats
            dearest = max(each["price"]["amount_minor"] for each in made["categories"])
            assert dearest == (12000 if price and kind != "free" else 0)


def test_the_early_price_ends_two_months_before():
    """Then the regular one follows. An event that is near has no early price."""
    for begins, keys in (("2031-06-10T09:00", ["early", "regular"]), ("2027-02-20T09:00", ["regular"])):
        made = event_of(FIELDS | {"kind": "conference", "begins": begins, "ends": ""}, NOW)
        assert [each["key"] for each in made["categories"]][: len(keys)] == keys
    early, regular, *_ = event_of(FIELDS | {"kind": "conference"}, NOW)["categories"]
    assert early["closes_at"] == "2031-04-11T00:00:00+02:00"
    assert (early["price"]["amount_minor"], regular["after"]) == (15900, "early")


def test_a_party_may_end_on_the_next_morning():
    """Nobody thinks of it as two days. An end just before the start stays a mistake."""
    begins = "2031-06-10T20:00"
    for ends, end in (
        ("2031-06-10T02:00", "2031-06-11T02:00"),
        ("2031-06-11T02:00", "2031-06-11T02:00"),
        ("2031-06-10T23:00", "2031-06-10T23:00"),
        ("2031-06-10T19:00", "2031-06-10T19:00"),
        ("2031-06-12T02:00", "2031-06-12T02:00"),
        ("", "2031-06-10T23:00"),
    ):
        assert times_of({"begins": begins, "ends": ends}) == {"starts_at": begins, "ends_at": end}


def test_a_form_that_was_begun_in_the_last_release_goes_on():
    """It asked for a day and two times, and for kinds of tickets with prices."""
    old = {"title": "Party", "day": "2031-06-10", "starts": "20:00", "ends": "02:00", "t0.price": "5"}
    made = event_of(from_earlier_form(old | {"rows": "3", "seats": "100", "time_zone": "UTC"}), NOW)
    assert (made["starts_at"], made["ends_at"]) == ("2031-06-10T20:00", "2031-06-11T02:00")
    assert made["categories"][0]["price"]["amount_minor"] == 500
    assert from_earlier_form(old | {"last_day": "2031-06-12"})["ends"] == "2031-06-12T02:00"


async def test_a_second_event_of_the_same_name_gets_an_address_of_its_own():
    """Names may repeat, addresses may not."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        for _ in range(2):
            await ada.open("/console/events/new")
            await ada.send(FIELDS)
        slugs = [each["slug"] for each in (await house.organizer.get("/v1/events")).json()["items"]]
        assert sorted(slugs) == ["muellers-dev-days", "muellers-dev-days-2"]


@pytest.mark.parametrize("language", CONSOLE_LANGUAGES)
async def test_mistakes_are_shown_at_their_fields(language):
    """What was typed stays, and the field has a sentence in the words of the page."""
    words, page = texts(language, "console")["new_event"], f"/console/events/new?lang={language}"
    async with a_console() as (_, _sign_ins, browser):
        ada = await browser()
        await ada.open(page)
        for field, value, fault in (
            ("title", " ", words["needs_title"]),
            ("begins", "", words["needs_begin"]),
            ("ends", "2031-06-09T08:00", words["ends_before"]),
            ("seats", "many", None),
        ):
            text = await ada.send(FIELDS | {field: value}, page)
            assert ada.page.status_code == 422
            (shown,) = re.findall(r'<input id="(\w+)"[^>]*aria-invalid="true"', text)
            assert shown == field
            assert f'value="{value}"' in text
            assert fault is None or f">{fault}<" in text
        assert words["needs_pay"] in await ada.send(FIELDS | {"at_door": ""}, page)


async def test_prices_are_read_in_the_language_of_the_page():
    """In the currency that was chosen. What can mean two amounts is asked about, beside its field."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        await ada.open("/console/events/new")
        text = await ada.send(FIELDS | {"currency": "GBP", "price": "1.250", "seats": "1.5"})
        faults = dict(re.findall(r'<p class="error" id="([\w.]+)-error">\s*([^<]+?)\s*<', text))
        assert faults == {
            "price": "This can mean two amounts: write 1250 for £1,250.00, or 1.25 for £1.25.",
            "seats": "This is not a whole number: write it like 25.",
        }
        assert 'value="1.250"' in text
        assert '<option value="GBP" selected>' in text
        await ada.send(FIELDS | {"currency": "GBP", "price": "£1,250"})
        assert ada.page.url.query == b"done=created"
        assert '<option value="GBP" selected>' in await ada.open("/console/events/new")
        await ada.open("/console/events/new?lang=de")
        await ada.send(FIELDS | {"currency": "EUR", "price": "1.250"}, "/console/events/new?lang=de")
        made = (await house.organizer.get("/v1/events")).json()["items"]
        assert [each["categories"][0]["price"] for each in made] == [
            {"amount_minor": 125000, "currency": currency} for currency in ("GBP", "EUR")
        ]


async def test_the_page_of_the_event_appears_beside_the_form():
    """From the first look on, with what was typed so far. What cannot be read changes nothing."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        page = await ada.open("/console/events/new")
        assert re.findall(r'name="kind" value="(\w+)"', page) == ["free", "other", "conference"]
        assert "50 seats" in page
        typed = {"title": "Soirée <b>", "begins": "", "price": "12"}
        shown = await ada.send(typed, "/console/events/new/preview")
        assert "Soirée &lt;b&gt;" in shown and "€12" in shown
        await ada.open("/console/events/new")
        await ada.send(typed | {"price": "much"}, "/console/events/new/preview")
        assert ada.page.status_code == 204
        await ada.open("/console/events/new")
        for changes, priced in (({}, True), ({"price": "much", "begins": "soon", "seats": "x"}, False)):
            card = (await ada.send(typed | changes | {"look": "1"})).partition("data-previewed")[2]
            assert ("Soirée &lt;b&gt;" in card, "€12" in card) == (True, priced)
        assert (await house.organizer.get("/v1/events")).json()["items"] == []


def test_a_name_gives_an_address():
    """In ASCII, and never empty."""
    assert short_name("Ångström & Löß, 2031!") == "angstroem-loess-2031"
    assert event_of({}, NOW)["slug"] == "event"


async def test_a_new_name_replaces_the_one_that_an_event_began_with_in_all_languages():
    """Otherwise readers of other languages would see our words. People's own translations stay."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        await ada.open("/console/events/new")
        languages = {"language.en": "1", "language.de": "1"}
        await ada.send(FIELDS | languages | {"kind": "conference", "price": "199", "at_door": "1"})
        path = ada.page.url.path
        await ada.open(f"{path}/settings/details")
        await ada.send({"description": "Bring a laptop.", "q1.label": "T-shirt"})
        editor = form_of(await ada.open(f"{path}/tickets?edit=t-reduced"))
        await ada.send({name: "Maps" if text == "Reduced" else text for name, text in editor.items()})
        made = (await house.organizer.get(f"/v1/events/{path.split('/')[3]}")).json()
        maps = next(each for each in made["categories"] if each["key"] == "reduced")
        changed = made["description"], made["form"]["questions"][1]["label"], maps["title"]
        assert [each["values"] for each in changed] == [
            {"en": "Bring a laptop."},
            {"en": "T-shirt"},
            {"en": "Maps"},
        ]
        assert made["form"]["questions"][0]["label"]["values"].keys() == {"en", "de"}
    own = {"default": "en", "values": {"en": "Maps", "de": "Karten"}}
    assert kept_translations(own, "Maps!") == {"de": "Karten"}


async def test_the_next_event_has_the_vat_and_payment_of_the_last():
    """So they are asked once."""
    async with a_console() as (house, _, browser):
        ticket = {"key": "std", "price": {"amount_minor": 500}, "tax_percent": 5.5}
        await house.open_event(categories=[ticket], payment={"at_door": True})
        ada = await browser()
        usual = form_of(await ada.open("/console/events/new"))
        await ada.send(usual | {"kind": "other", "title": "Next", "begins": FIELDS["begins"], "price": "9"})
        made = (await house.organizer.get(f"/v1/events/{ada.page.url.path.split('/')[3]}")).json()
        assert (made["categories"][0]["tax_percent"], made["payment"]["at_door"]) == (5.5, True)


async def test_a_new_event_begins_with_the_languages_that_the_organizer_chose():
    """The language of the console comes first, because the title is written in it."""
    async with a_console() as (house, _, browser):
        await house.organizer.put("/v1/branding", json={"languages": ["fr", "en"]})
        ada = await browser()
        await ada.open("/console/events/new")
        await ada.send(FIELDS)
        made = (await house.organizer.get(f"/v1/events/{ada.page.url.path.split('/')[3]}")).json()
        assert made["languages"] == ["en", "fr"]
