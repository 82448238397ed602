"""Tests that a consent is recorded only for wording that the buyer saw, when one date rewords it."""

import io
import re

import pytest
from python_calamine import CalamineWorkbook

from tests.support.platform import running_platform
from tests.support.series.courses import ADA, hidden_inputs
from tests.support.series.date_changes import fetch_registration
from tests.support.series.passes import book, buy_pass, create_pass_sale, post_as_holder
from tests.support.series.priced_series import accepted, change_event, paid_order, priced_series
from tests.support.series.series import create_weekly_series, fetch_dates
from tests.support.site.order_page import main_text

pytestmark = pytest.mark.usefixtures("nothing_is_cached")
SPONSOR = {"key": "sponsor", "label": "Tell Acme", "kind": "permission"}
GAMMA = {"label": "Tell Gamma"}


async def reword(platform, event, *questions):
    await change_event(platform, event, form={"version": 2, "questions": list(questions)})


async def webinars(platform, *questions):
    """Return the path of the form, the query that chooses three dates, and these dates."""
    free = [{"key": "std", "title": "Seat", "price": {"amount_minor": 0, "currency": "EUR"}}]
    times = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}
    event = await platform.open_event(form={"questions": list(questions)}, categories=free, **times)
    series = await create_weekly_series(platform, event=event)
    events = [date["event"] for date in await fetch_dates(platform, series)][:3]
    return f"/e/acme/{series}/dates", {f"d.{each}": "1" for each in events} | {"n.std": "1"}, events


def checkbox(page, label):
    (name,) = re.findall(rf'<input[^>]* name="([^"]+)"[^>]*>(?:(?!<input).)*?{label}', page, re.DOTALL)
    return name


async def recorded(platform, events):
    pages = [await platform.organizer.get(f"/v1/events/{event}/registrations") for event in events]
    return [order for page in pages for order in page.json()["items"]]


@pytest.mark.parametrize("scope", ["registration", "seat"])
async def test_each_wording_is_asked_and_recorded_only_for_its_dates(scope):
    question = SPONSOR | {"scope": scope}
    async with running_platform() as platform:
        path, query, events = await webinars(platform, question)
        await reword(platform, events[1], question | GAMMA)
        page = (await platform.public.get(path, params=query)).text
        assert "Tell Gamma Tuesday 25 March 2031" in main_text(page)
        form = hidden_inputs(page) | ADA | {checkbox(page, "Tell Acme"): "true"}
        assert (await platform.public.post(path, data=form)).status_code == 303
        assert [len(order["consents"]) for order in await recorded(platform, events)] == [1, 0, 1]


async def test_a_form_from_before_the_rewording_is_shown_again_without_its_tick():
    async with running_platform() as platform:
        path, query, events = await webinars(platform, SPONSOR)
        page = (await platform.public.get(path, params=query)).text
        await reword(platform, events[1], SPONSOR | GAMMA)
        again = await platform.public.post(path, data=hidden_inputs(page) | ADA | {"q.sponsor": "true"})
        assert again.status_code == 409
        assert checkbox(again.text, "Tell Gamma") != checkbox(again.text, "Tell Acme")
        assert " checked" not in again.text


async def test_the_missing_one_of_two_required_wordings_is_marked():
    rules = SPONSOR | {"kind": "consent", "required": True}
    async with running_platform() as platform:
        path, query, events = await webinars(platform, rules)
        await reword(platform, events[1], rules | GAMMA)
        page = (await platform.public.get(path, params=query)).text
        form = hidden_inputs(page) | ADA | {checkbox(page, "Tell Acme"): "true"}
        refused = await platform.public.post(path, data=form)
        marked = [tag for tag in re.findall(r"<input[^>]*>", refused.text) if "aria-invalid" in tag]
        assert [checkbox(page, "Tell Gamma") in tag for tag in marked] == [True]
        form = hidden_inputs(refused.text) | form | {checkbox(page, "Tell Gamma"): "true"}
        assert (await platform.public.post(path, data=form)).status_code == 303


async def test_a_follow_up_question_depends_on_its_own_dates_wording():
    phone = {"key": "phone", "label": "Phone", "only_if": {"question": "sponsor", "answers": ["true"]}}
    async with running_platform() as platform:
        path, query, events = await webinars(platform, SPONSOR, phone)
        await reword(platform, events[1], SPONSOR | GAMMA, phone)
        page = (await platform.public.get(path, params=query)).text
        gamma = checkbox(page, "Tell Gamma")
        (field,) = re.findall(rf'data-only-if="{gamma}".*? name="([^"]+)"', page, re.DOTALL)
        await platform.public.post(path, data=hidden_inputs(page) | ADA | {gamma: "true", field: "123"})
        assert [order["answers"].get("phone") for order in await recorded(platform, events)] == [
            None,
            "123",
            None,
        ]


async def test_a_change_of_date_takes_a_consent_only_to_the_same_wording():
    async with running_platform() as platform:
        _, events = await priced_series(platform, form={"questions": [SPONSOR]})
        await reword(platform, events[2], SPONSOR | GAMMA)
        link = await paid_order(platform, events[0], answers={"sponsor": True})
        for event, expected in (events[1], {"sponsor": True}), (events[2], {}):
            link = accepted(await post_as_holder(platform, link, "other-dates", event=event))["link"]
            order = await fetch_registration(platform, link)
            assert (order["answers"], len(order["consents"])) == (expected, len(expected))


async def test_a_visit_takes_the_consent_of_its_pass_only_to_the_same_wording():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform, form={"questions": [SPONSOR]})
        events = [date["event"] for date in await fetch_dates(platform, series)][:2]
        link = await buy_pass(platform, sale, sponsor=True)
        await reword(platform, events[1], SPONSOR | GAMMA)
        for event in events:
            accepted(await book(platform, link, event))
        assert [order["answers"] for order in await recorded(platform, events)] == [{"sponsor": True}, {}]


async def test_the_export_of_a_series_has_a_column_for_each_wording():
    async with running_platform() as platform:
        series, events = await priced_series(platform, form={"questions": [SPONSOR]})
        await reword(platform, events[1], SPONSOR | GAMMA)
        for event in events[:2]:
            await paid_order(platform, event, answers={"sponsor": True})
        response = await platform.organizer.get(f"/v1/series/{series}/export")
        rows = CalamineWorkbook.from_filelike(io.BytesIO(response.content)).get_sheet_by_index(0).to_python()
        columns = {heading: cells for heading, *cells in zip(*rows, strict=True)}
        assert (columns["Tell Acme"], columns["Tell Gamma"]) == (["Yes", ""], ["", "Yes"])
