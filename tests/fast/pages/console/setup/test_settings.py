"""Tests the console dialogs for an event's settings: saving, validation and concurrent edits.

Each dialog edits one `part` of the settings. `q0.` prefixes the first question's fields and `back.0.` the
first refund step's. `passing_on` allows ticket transfers, and `returning` lets buyers cancel.

`sign_in()` returns a team member's simulated browser, and `platform.organizer` is an API client.
"""

import re
from datetime import UTC, datetime, timedelta

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.platform import order_body
from veltrix.formats.encoding.public_facts import rfc3339
from veltrix.pages.console.setup.settings_dialogs import SETTINGS_DIALOGS
from veltrix.ports.members import Role

pytestmark = pytest.mark.extended

FULL_EVENT = {
    "title": {"default": "de", "values": {"de": "Fest", "en": "Party"}},
    "description": "Two lines\n\nof text",
    "starts_at": "2031-06-10T10:00",
    "ends_at": "2031-06-12T18:00",
    "time_zone": "Europe/Berlin",
    "windows": [{"opens_at": "2027-01-01T08:00:00Z"}],
    "pools": [{"key": "all", "capacity": 50}, {"key": "vip", "capacity": 5}],
    "categories": [
        {"key": "std", "title": "Regular", "pools": ["all"], "price": {"amount_minor": 1250}},
        {
            "key": "vip",
            "title": "VIP",
            "pools": ["all", "vip"],
            "price": {"amount_minor": 9000},
            "hidden": True,
        },
    ],
    "waitlist": {"size": 7},
    "form": {
        "version": 3,
        "questions": [
            {
                "key": "size",
                "label": {"default": "en", "values": {"en": "Shirt", "de": "Hemd"}},
                "kind": "choice",
                "scope": "seat",
                "choices": {"s": "Small", "l": {"default": "en", "values": {"en": "Large", "de": "Groß"}}},
            }
        ],
    },
    "access_codes": [{"code": "early", "label": "Early birds", "discount": {"percent": 10}, "locks": False}],
    "payment": {
        "transfer": {"account_holder": "Club", "iban": "DE89370400440532013000", "instructions": "Thanks"}
    },
}


async def read_event(platform, event):
    return (await platform.organizer.get(f"/v1/events/{event}")).json()


async def save_dialog(member, event, part, form_input):
    """Open a dialog, type into it and save."""
    page = await member.open(f"/console/events/{event}/settings/{part}")
    return await member.send(form_of(page) | form_input)


def invalid_fields(page):
    return re.findall(r'name="([\w.]+)"[^>]*aria-invalid="true"', page)


async def test_saving_the_unchanged_page_changes_nothing():
    """Whatever the form does not show stays as it is."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**FULL_EVENT)
        before = await read_event(platform, event)
        ada = await sign_in()
        for part in SETTINGS_DIALOGS:
            row = "?row=size" if part == "question" else ""
            assert "Saved." in await save_dialog(ada, event, part + row, {}), part
            assert await read_event(platform, event) == before, part


async def test_dialogs_save_texts_questions_rules_and_payment():
    """Tickets and codes stay as they are."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**FULL_EVENT)
        ada = await sign_in()
        current = await read_event(platform, event)
        await save_dialog(ada, event, "details", {"title": "Großes Fest"})
        await ada.confirm_translations()
        for part, form_input in {
            "question?row=size": {"q0.choices": "Small\nLarge\nHuge"},
            "question": {"q1.label": "Name of your firm", "q1.required": "1"},
            "waitlist": {"waitlist": ""},
            "period": {"closes": "2031-06-01T12:00"},
            "names": {"attendee_names": "1"},
            "passing": {"passing_on": ""},
            "refunds": {"terms": "", "returning_until": "48"},
            "methods": {"at_door": "1", "days": "5"},
        }.items():
            assert "Saved." in await save_dialog(ada, event, part, form_input), part
        saved = await read_event(platform, event)
        assert saved["title"]["values"] == {"de": "Großes Fest", "en": "Party"}
        assert saved["categories"] == current["categories"]
        assert saved["access_codes"] == current["access_codes"]
        first, second = saved["form"]["questions"]
        assert list(first["choices"]) == ["s", "l", "huge"]
        assert first["choices"]["l"]["values"]["de"] == "Groß"
        assert (second["key"], second["required"]) == ("name-of-your-firm", True)
        assert second["label"] == {"default": "de", "values": {"de": "Name of your firm"}}
        assert saved["waitlist"] is None
        (window,) = saved["windows"]
        assert (window["opens_at"][:16], window["closes_at"][:16]) == ("2027-01-01T08:00", "2031-06-01T10:00")
        assert (saved["passing_on"], saved["returning"], saved["returning_until"]) == (False, True, 48)
        assert (current["attendee_names"], saved["attendee_names"]) == (False, True)
        assert saved["payment"]["at_door"]
        assert (saved["payment"]["transfer"]["days"], saved["payment"]["transfer"]["iban"][:4]) == (5, "DE89")


async def test_payment_deadlines_are_saved_validated_and_reset_by_empty_input():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**FULL_EVENT)
        ada = await sign_in()

        async def payment_deadlines():
            """Return the transfer cutoff in days, and the minutes to pay for new and waitlisted orders."""
            payment = (await read_event(platform, event))["payment"]
            return payment["transfer"]["ends_days"], *payment["online"].values()

        await save_dialog(ada, event, "methods", {"online": "1"})
        await save_dialog(ada, event, "transfer", {"ends_days": "5"})
        text = await save_dialog(ada, event, "holds", {"minutes": "17", "waitlist_minutes": "120"})
        assert await payment_deadlines() == (5, 17, 120)
        assert "17 minutes for online payments" in text and "Offered until 5 days before" in text
        assert form_of(await ada.open(f"/console/events/{event}/settings/holds"))["minutes"] == "17"
        for part, name, value in (
            ("transfer", "ends_days", "91"),
            ("holds", "minutes", "2"),
            ("holds", "waitlist_minutes", "a day"),
        ):
            assert invalid_fields(await save_dialog(ada, event, part, {name: value})) == [name]
        await save_dialog(ada, event, "transfer", {"ends_days": ""})
        await save_dialog(ada, event, "holds", {"minutes": "", "waitlist_minutes": " "})
        assert await payment_deadlines() == (0, 30, 1440)


async def test_buyers_and_organizer_are_warned_when_only_payment_method_has_ended():
    """The event starts in ten days, so a bank transfer cutoff of 20 days before the start has passed."""
    async with running_console() as (platform, _, sign_in):
        day = datetime.fromtimestamp(platform.clock.now_ms() / 1000, UTC).date() + timedelta(days=10)
        times = {"starts_at": f"{day}T10:00", "ends_at": f"{day}T18:00"}
        ada = await sign_in()
        for days, at_door, ended in ((20, False, True), (5, False, False), (20, True, False)):
            payment = {
                "transfer": FULL_EVENT["payment"]["transfer"] | {"ends_days": days},
                "at_door": at_door,
            }
            event = await platform.open_event(payment=payment, **times)
            text = (await platform.public.get(f"/e/{event}")).text
            assert ("too late for a bank transfer" in text, "Continue" not in text) == (ended, ended)
            assert ("too late for bank transfers" in await ada.open(f"/console/events/{event}")) == ended


async def test_questions_are_added_moved_and_removed():
    """Removing a question needs a confirmation, because people may have answered it."""
    questions = [{"key": key, "label": key.title()} for key in ("one", "two", "three")]
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(form={"questions": questions})
        ada = await sign_in()
        await ada.open(f"/console/events/{event}/settings/questions")
        for row, action in (
            ("three", "up"),
            ("three", "up"),
            ("three", "up"),
            ("one", "down"),
            ("one", "remove"),
        ):
            await ada.send({"row": row, "action": action})
        assert ada.confirmation.startswith("Remove this question?")
        form_input = {"q2.label": "Four", "q2.kind": "choice"}
        assert invalid_fields(await save_dialog(ada, event, "question", form_input)) == ["q2.choices"]
        page = await ada.send(form_of(ada.page.text) | {"q2.choices": "A\nB"})
        assert re.findall(r'<b dir="auto">(\w+)</b>', page) == ["Three", "Two", "Four"]
        await save_dialog(ada, event, "question?row=four", {"q2.kind": "text"})
        assert (await read_event(platform, event))["form"]["questions"][2]["choices"] == {}


async def test_settings_page_shows_summaries_instead_of_inputs():
    """Payment settings appear only for paid events. Viewers get no edit links."""
    async with running_console() as (platform, _, sign_in):
        paid = await platform.open_event(**FULL_EVENT)
        ada = await sign_in()
        viewer = await sign_in(Role.VIEWER)
        page = await ada.open(f"/console/events/{paid}/settings")
        for sentence in ("Up to 7 people can wait", "Bank transfer within 14 days", "Sent 1 day before"):
            assert sentence in page
        assert not re.search('<(select|textarea|input (?!type="hidden"))', page)
        assert "Change:" not in await viewer.open(f"/console/events/{paid}/settings")
        free = await platform.open_event(slug="free", categories=[{"key": "std"}])
        assert "Change: Methods" not in await ada.open(f"/console/events/{free}/settings")
        # The number in each field name is the hours before the start.
        form_input = {"reminder.24": "", "reminder.168": "1", "reminder.2": "1"}
        assert "Sent 7 days before, 2 hours before" in await save_dialog(ada, free, "reminders", form_input)
        await save_dialog(ada, free, "reminders", dict.fromkeys(form_input, ""))
        assert (await read_event(platform, free))["reminders"] == []


async def test_refund_steps_appear_one_by_one():
    """Adding a step previews the text for buyers without saving."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**FULL_EVENT)
        ada = await sign_in()
        assert "back.1." not in await ada.open(f"/console/events/{event}/settings/refunds")
        page = await save_dialog(
            ada, event, "refunds", {"terms": "", "back.0.percent": "100", "back.0.hours": "336", "more": "1"}
        )
        assert "Buyers will read" in page
        assert (await read_event(platform, event))["refund_steps"] == []
        page = await ada.send(form_of(page) | {"back.1.percent": "100"})
        assert ada.page.status_code == 422
        assert 'class="error"' in page
        page = await ada.send(form_of(page) | {"back.1.percent": "50"})
        assert "Full refund until 14 days before, 50% refund until the start" in page
        assert form_of(await ada.open(f"/console/events/{event}/settings/refunds"))["terms"] == ""
        for terms, steps in (("full-168", [{"hours": 168, "percent": 100}]), ("undecided", []), ("none", [])):
            await save_dialog(ada, event, "refunds", {"terms": terms})
            saved = await read_event(platform, event)
            assert (saved["refund_steps"], saved["returning"]) == (steps, terms != "none")
            assert form_of(await ada.open(f"/console/events/{event}/settings/refunds"))["terms"] == terms


async def test_the_check_in_lists_of_the_days_follow_the_event():
    """Otherwise everybody is turned away after a change of dates."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        await ada.open("/console/events/new")
        times = {"begins": "2031-05-01T09:00", "ends": "2031-05-02T17:00", "time_zone": "UTC"}
        await ada.send({"kind": "conference", "title": "Days"} | times)
        event = ada.page.url.path.rpartition("/")[2]

        async def days():
            lists = (await platform.ledger.event(event)).event.spec.all_check_in_lists()
            return [rfc3339(entry.window.opens_ms)[5:10] for entry in lists]

        assert await days() == ["05-01", "05-02"]
        for action, day, expected in (
            ("new", "06-03", ["05-01", "05-02", "06-03"]),
            ("day-1/move", "06-01", ["05-02", "06-01", "06-03"]),
            ("day-2/cancel", "", ["06-01", "06-03"]),
        ):
            await ada.open(f"/console/events/{event}/days/{action}")
            await ada.send({"starts_at": f"2031-{day}T09:00", "ends_at": f"2031-{day}T17:00"})
            assert await days() == expected
        await save_dialog(ada, event, "time", {"time_zone": "Europe/Lisbon"})
        assert (await read_event(platform, event))["time_zone"] == "Europe/Lisbon"


async def test_invalid_input_is_marked_and_preserved():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**FULL_EVENT)
        ada = await sign_in()
        for part, name, value in (
            ("time", "begins", "99:99"),
            ("waitlist", "waitlist", "few"),
            ("methods", "iban", "DE00"),
        ):
            text = await save_dialog(ada, event, part, {name: value})
            assert ada.page.status_code == 422, name
            assert invalid_fields(text) == [name]
            assert f'value="{value}"' in text


async def test_form_for_outdated_version_is_refused_with_412():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**FULL_EVENT)
        ada = await sign_in()
        await ada.open(f"/console/events/{event}/settings/venue")
        await platform.organizer.patch(f"/v1/events/{event}", json={"venue": "Elsewhere"})
        await ada.send({"venue": "Here"})
        assert ada.page.status_code == 412
        assert (await read_event(platform, event))["venue"]["values"] == {"en": "Elsewhere"}


async def test_concurrent_edits_are_merged_and_conflicts_show_both_values():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**FULL_EVENT)
        path = f"/console/events/{event}/settings"
        ada, bo = await sign_in(), await sign_in()
        details = form_of(await bo.open(f"{path}/details"))
        await save_dialog(ada, event, "venue", {"venue": "Town hall"})
        await bo.send(details | {"description": "Come!"})
        assert bo.page.url.query == b"done=merged"
        current = await read_event(platform, event)
        assert [
            current[name]["values"][current[name]["default"]] for name in ("venue", "title", "description")
        ] == ["Town hall", "Fest", "Come!"]
        await bo.open(f"{path}/venue")
        await save_dialog(ada, event, "venue", {"venue": "Garden"})
        conflict_page = await bo.send({"venue": "Cellar"})
        assert bo.page.status_code == 412
        assert "Garden" in conflict_page
        assert "Cellar" in conflict_page
        assert (await read_event(platform, event))["venue"]["values"]["de"] == "Garden"
        await bo.send({"venue": "Cellar"})
        assert (await read_event(platform, event))["venue"]["values"]["de"] == "Cellar"


async def test_edit_applies_to_right_question_after_another_is_removed():
    questions = [{"key": key, "label": key} for key in ("one", "two", "three")]
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(form={"questions": questions})
        path = f"/console/events/{event}/settings"
        ada, bo = await sign_in(), await sign_in()
        cy = await sign_in()
        editing = form_of(await bo.open(f"{path}/question?row=two"))
        await cy.open(f"{path}/question")
        await ada.open(f"{path}/questions")
        await ada.send({"row": "one", "action": "remove"})
        await bo.send(editing | {"q1.label": "Second"})
        await cy.send({"q3.label": "Fourth"})
        saved = (await read_event(platform, event))["form"]["questions"]
        labels = [(question["key"], question["label"]["values"]["en"]) for question in saved]
        assert labels == [("two", "Second"), ("three", "three"), ("fourth", "Fourth")]


async def test_answer_is_kept_when_its_choice_is_renamed_or_removed():
    diet = {"key": "diet", "label": "Diet", "kind": "choice", "choices": {"a": "Vegitarian", "b": "Vegan"}}
    form = {"questions": [diet]}
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(form=form)
        order = (await platform.register(event, order_body("Ada", answers={"diet": "a"}))).json()
        ada = await sign_in()
        own_page = f"/r/{order['link']}/change"
        for text, choices in (("Vegetarian", ["a", "b"]), ("", ["b"])):
            await save_dialog(ada, event, "question?row=diet", {"q0.choice.a": text})
            assert list((await read_event(platform, event))["form"]["questions"][0]["choices"]) == choices
            await ada.open(own_page)
            assert "Vegetarian" in ada.page.text
            await ada.send({"name": "Ada King", "q.diet": "a"}, own_page)
            view = (await platform.organizer.get(f"/v1/registrations/{order['registration']['id']}")).json()
            assert (view["contact"]["name"], view["answers"]) == ("Ada King", {"diet": "a"})
        person_page = await ada.open(f"/console/events/{event}/people/{order['registration']['id']}")
        assert "Vegetarian" in person_page
        refused = await platform.register(event, order_body("Bo", answers={"diet": "a"}))
        assert refused.status_code == 422


async def test_only_new_time_venue_or_closing_the_sale_needs_confirmation():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(
            **FULL_EVENT | {"access_codes": [], "windows": [], "form": {"version": 1}}
        )
        await platform.register(event, order_body(ticket_type="std"))
        ada = await sign_in()
        for part, fields, question in (
            ("details", {}, ""),
            ("details", {"description": "New"}, ""),
            ("venue", {"venue": "Town hall"}, "Tell people about the new time or place? 1 person gets"),
            ("time", {"ends": "2031-06-12T19:00"}, "Move to the new time? 1 person gets"),
            ("waitlist", {"waitlist": "5"}, ""),
            ("period", {"closes": "2026-01-01T00:00"}, "Close the sale?"),
        ):
            await save_dialog(ada, event, part, fields)
            assert ada.page.url.query == b"done=saved", fields
            assert question in ada.confirmation, fields
            assert bool(ada.confirmation) == bool(question), fields


async def test_event_languages_limit_its_pages_and_messages():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        member = await sign_in()
        assert 'hreflang="fr"' in (await platform.public.get(f"/e/{event}")).text
        await save_dialog(member, event, "languages", {"language.fr": ""})
        assert (await read_event(platform, event))["languages"] == ["en", "de"]
        page = await platform.public.get(f"/e/{event}", headers={"accept-language": "fr"})
        assert page.headers["content-language"] == "en"
        assert 'hreflang="de"' in page.text
        assert 'hreflang="fr"' not in page.text
        editor = await member.open(f"/console/events/{event}/messages/new")
        assert "subject.de" in editor
        assert "subject.fr" not in editor
