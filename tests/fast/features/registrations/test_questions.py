"""Tests yes/no questions, conditional questions and answer limits in the API, the checkout and the console.

The sample event `CAMP` asks for each child's date of birth (age 8 to 14), whether the child has allergies
and, only if so, which. It also asks for a number of cakes (0 to 2.5). In the checkout form, `n.child` is the
number of child tickets and `s0.q.born` is the first ticket's answer to the question `born`.
"""

from __future__ import annotations

import re

import pytest

from tests.support.console.browsing import running_console
from tests.support.platform import EVENT, order_body, running_platform
from tests.support.site.camp import CAMP, QUESTIONS, child, family, faulty_fields
from tests.support.site.outline import Outline
from tests.support.site.ticket_form import fetch_details_step, registrations

BORN, ALLERGIES, WHICH, _, CAKES = QUESTIONS


async def test_the_checkout_asks_for_the_name_of_the_first_child():
    """With an empty name, the child would be registered under the parent's name."""
    async with running_platform() as platform:
        event = await platform.open_event(**CAMP)
        for ticket, is_child in ("child", True), ("helper", False):
            page = await fetch_details_step(platform, event, f"n.{ticket}=1")
            (field,) = re.findall(r'<input[^>]*name="s0.attendee"[^>]*>', page)
            assert ("required" in field) == ("Leave it empty" not in page) == is_child


async def test_required_yes_no_accepts_false_but_required_checkbox_does_not():
    async with running_platform() as platform:
        for kind, status in ("yes_no", 201), ("boolean", 422):
            event = await platform.open_event(
                form={"questions": [{"key": "q", "label": "Q", "kind": kind, "required": True}]}
            )
            assert (await platform.register(event, order_body(answers={"q": False}))).status_code == status
            assert faulty_fields(await platform.register(event)) == ["/answers/q"]


async def test_limits_and_conditions_are_checked():
    """The camp begins on 1 May 2031. Naming an earlier form version does not lift a limit."""
    cases = [
        ({"born": "2023-05-01"}, []), ({"born": "2023-05-02"}, ["born"]),
        ({"born": "2016-05-02"}, []), ({"born": "2016-05-01"}, ["born"]),
        ({"born": "2020-02-29"}, []), ({"born": "2040-01-01"}, ["born"]), ({"born": "soon"}, ["born"]),
        ({"allergies": True}, ["which"]), ({"allergies": True, "which": "Nuts"}, []),
        ({"which": "Nuts"}, ["which"]),
    ]  # fmt: skip
    async with running_platform() as platform:
        event = await platform.open_event(**CAMP | {"form": {"version": 2, "questions": QUESTIONS}})
        for answers, invalid_keys in cases:
            response = await platform.register(event, family(child(**answers)))
            assert faulty_fields(response) == [f"/seats/0/answers/{key}" for key in invalid_keys], answers
        for cakes, is_valid in (0, True), ("2,5", True), (2.6, False), ("-1", False):
            body = order_body(ticket_type="helper", answers={"cakes": cakes}, form_version=1)
            assert (await platform.register(event, body)).is_success is is_valid


async def test_change_page_requires_or_clears_a_conditional_answer():
    typed = {"name": "Ada", "email": "ada@example.org", "s0.q.born": "2021-01-01", "s0.q.allergies": "false"}
    async with running_platform() as platform:
        event = await platform.open_event(**CAMP)
        page = (await platform.public.get(f"/e/{event}?step=details&n.child=1")).text
        assert 'Sign &lt;this&gt;: <a href="https://example.org/form.pdf"' in page and "8 to 14" in page
        assert "allergies" not in await fetch_details_step(platform, event, "n.helper=1")
        ordered = await platform.public.post(
            f"/e/{event}", data=Outline(page).values | typed | {"s0.q.which": "None"}
        )
        path = ordered.headers["location"].partition("?")[0] + "/change"

        async def change(**answers):
            values = Outline((await platform.public.get(path)).text).values
            values |= {f"s0.q.{key}": text for key, text in answers.items()}
            response = await platform.public.post(path, data=values)
            stored = (await registrations(platform, event))[0]["seats"][0]["answers"]
            return response.status_code, stored["allergies"], stored.get("which")

        assert await change(born="2021-02-02") == (303, False, None)
        assert await change(born="1990-02-02") == (422, False, None)
        assert await change(allergies="true") == (422, False, None)
        assert await change(allergies="true", which="Nuts") == (303, True, "Nuts")
        assert await change(allergies="false") == (303, False, None)


@pytest.mark.parametrize(
    ("questions", "field"),
    [
        ([WHICH, ALLERGIES], "0/only_if"),
        ([ALLERGIES | {"kind": "text"}, WHICH], "1/only_if"),
        ([ALLERGIES, WHICH | {"scope": "registration", "categories": []}], "1/only_if"),
        ([BORN | {"min_age": 15}], "0/max_age"),
        ([BORN | {"minimum": 1}], "0/minimum"),
        ([CAKES | {"allow_later": True}], "0/allow_later"),
    ],
)
async def test_contradictory_form_is_refused_with_an_error_naming_the_option(questions, field):
    async with running_platform() as platform:
        response = await platform.organizer.post(
            "/v1/events", json=EVENT | CAMP | {"form": {"questions": questions}}
        )
        assert faulty_fields(response) == [f"/form/questions/{field}"]


async def test_editing_a_question_in_the_console_drops_empty_and_inapplicable_options():
    """Other questions are unchanged, and a question that another depends on cannot be removed."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**CAMP)
        member = await sign_in()
        base = f"/console/events/{event}/settings"

        async def questions():
            return (await platform.organizer.get(f"/v1/events/{event}")).json()["form"]["questions"]

        born, *others = await questions()
        await member.open(f"{base}/question?row=born")
        fields = Outline(member.page.text).values | {
            "q0.kind": "date",
            "q0.max_age": "",
            "q0.minimum": "3",
            "q0.ticket.helper": "1",
        }
        await member.send(fields, f"{base}/question")
        del born["max_age"]
        assert await questions() == [born | {"categories": ["child", "helper"]}, *others]
        await member.open(f"{base}/questions")
        page = await member.send({"row": "allergies", "action": "remove"})
        assert "“Which?” depends on an answer" in page and len(await questions()) == len(QUESTIONS)


@pytest.mark.parametrize(
    ("language", "kind", "typed", "stored"),
    [
        ("en", "number", "1,000", "1000"),
        ("de", "number", "1.000", "1000"),
        ("de", "number", "1,125", "1,125"),
        ("ar", "number", "٠٤٢", "042"),
        ("ar", "phone", "٠٥٠١٢٣٤٥٦٧", "0501234567"),
        ("de", "date", "3.10.1990", "1990-10-03"),
    ],
)
async def test_the_checkout_reads_answers_in_its_language(language, kind, typed, stored):
    """The answer survives a correction of the name on an English page, and can be exported and summed."""
    async with running_platform() as platform:
        form = {"questions": [{"key": "a", "label": "A", "kind": kind}]}
        event = await platform.open_event(form=form, languages=["en", "de", "ar"])
        path = f"/e/{event}?lang={language}"
        values = Outline((await platform.public.get(f"{path}&step=details")).text).values
        values |= {"name": "Ada", "email": "ada@example.org", "q.a": typed}
        ordered = await platform.public.post(path, data=values)
        path = ordered.headers["location"].partition("?")[0] + "/change?lang=en"
        values = Outline((await platform.public.get(path)).text).values
        assert (await platform.public.post(path, data=values | {"name": "Ada King"})).status_code == 303
        assert (await registrations(platform, event))[0]["answers"] == {"a": stored}
        export = await platform.organizer.get(f"/v1/events/{event}/export?format=readable")
        assert export.status_code == 200, export.text
        if kind == "number":
            (counted,) = (await platform.organizer.get(f"/v1/events/{event}/report")).json()["questions"]
            assert counted["sum"] == float(stored.replace(",", "."))
