"""Tests what the registration form on an event's page shows, and how submissions are validated.

`Outline` parses a page's form fields. In field names, `n.<type>` is a number of tickets, `s0.` prefixes the
first ticket's fields, `q.` is an answer and `a.` an add-on. `key` is the idempotency key, and `redraw`
redisplays the form without ordering. A successful order redirects with 303. The default event has three
seats.
"""

from __future__ import annotations

import html
import re
from typing import Any

import pytest

from tests.support.platform import Platform, order_body, running_platform
from tests.support.site.outline import Outline
from tests.support.site.ticket_form import availability_notes, blank_form, fetch_details_step, order_button
from veltrix.formats.texts import texts

RULES_CHECKBOX = {"key": "rules", "label": "I accept the house rules", "kind": "boolean", "required": True}
PRICE = {"amount_minor": 2500, "currency": "EUR"}
TICKET = {"key": "std", "title": "Standard", "price": PRICE}
ADA = {"name": "Ada", "email": "ada@example.org", "s0.category": "std"}
GERMAN = "?lang=de"


async def filled_form(platform: Platform, event: str, **overrides: str) -> dict[str, str]:
    """Return the fields of the event's form, filled in by Ada."""
    return await blank_form(platform, event) | ADA | overrides


async def registration_count(platform: Platform, event: str) -> int:
    return len((await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"])


@pytest.mark.parametrize("scope", ["registration", "seat"])
async def test_required_checkbox_is_enforced_by_form_and_api(scope):
    async with running_platform() as platform:
        form = {"version": 1, "questions": [RULES_CHECKBOX | {"scope": scope}]}
        event = await platform.open_event(form=form)
        field = "q.rules" if scope == "registration" else "s0.q.rules"
        form_data = await filled_form(platform, event)
        assert re.search(f'name="{field}"[^>]* required', await fetch_details_step(platform, event))
        page = await platform.public.post(f"/e/{event}", data=form_data)
        assert page.status_code == 422
        assert f'id="{field}-error">Tick this box' in page.text
        for answer, status in ((False, 422), (True, 201)):
            body = order_body("Eve")
            (body if scope == "registration" else body["seats"][0])["answers"] = {"rules": answer}
            assert (await platform.register(event, body)).status_code == status
        ticked = await platform.public.post(f"/e/{event}", data=form_data | {field: "true"})
        assert ticked.status_code == 303


async def test_a_box_that_is_not_required_may_stay_empty():
    async with running_platform() as platform:
        event = await platform.open_event(
            form={"version": 1, "questions": [RULES_CHECKBOX | {"required": False}]}
        )
        assert (await platform.register(event, order_body(answers={"rules": False}))).status_code == 201
        assert (
            await platform.public.post(f"/e/{event}", data=await filled_form(platform, event))
        ).status_code == 303


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"title": "Gala"}, "New title: Gala"),
        ({"starts_at": "2031-05-02T10:00", "ends_at": "2031-05-02T18:00"}, "New time: Friday 2 May 2031"),
        ({"venue": "Old Town Hall"}, "New venue: Old Town Hall"),
        ({"description": "No food."}, "The description has changed."),
        (
            {"categories": [TICKET | {"price": {"amount_minor": 4000, "currency": "EUR"}}]},
            "Standard now costs €40 instead of €25.",
        ),
        ({"categories": [TICKET | {"title": "Standing"}]}, "new name: Standing"),
    ],
)  # fmt: skip
async def test_changed_event_terms_must_be_reviewed_before_ordering(change, message):
    async with running_platform() as platform:
        event = await platform.open_event(categories=[TICKET])
        form_data = await filled_form(platform, event)
        changed = await platform.organizer.patch(f"/v1/events/{event}", json=change)
        assert changed.status_code == 200, changed.text
        page = await platform.public.post(f"/e/{event}", data=form_data)
        assert page.status_code == 409
        assert message in html.unescape(page.text).replace("\u00a0", " ")
        assert 'value="ada@example.org"' in page.text
        assert await registration_count(platform, event) == 0
        again = await platform.public.post(f"/e/{event}", data=form_data | Outline(page.text).hidden)
        assert again.status_code == 303


async def test_irrelevant_event_changes_do_not_interrupt_an_order():
    async with running_platform() as platform:
        event = await platform.open_event()
        form_data = await filled_form(platform, event)
        ticket_types = [
            TICKET,
            {"key": "vip", "title": "VIP", "price": {"amount_minor": 1, "currency": "EUR"}},
        ]
        change = {"pools": [{"key": "main", "capacity": 9}], "categories": ticket_types}
        assert (await platform.organizer.patch(f"/v1/events/{event}", json=change)).status_code == 200
        assert (await platform.public.post(f"/e/{event}{GERMAN}", data=form_data)).status_code == 303


async def test_resubmitted_form_returns_the_same_registration_after_a_price_rise():
    async with running_platform() as platform:
        event = await platform.open_event()
        form_data = await filled_form(platform, event)
        first = await platform.public.post(f"/e/{event}", data=form_data)
        ticket_types = [{"key": "std", "price": {"amount_minor": 9900, "currency": "EUR"}}, {"key": "vip"}]
        await platform.organizer.patch(f"/v1/events/{event}", json={"categories": ticket_types})
        again = await platform.public.post(f"/e/{event}", data=form_data)
        assert again.headers["location"] == first.headers["location"]
        assert await registration_count(platform, event) == 1


async def test_registration_with_a_stale_event_etag_returns_412():
    async with running_platform() as platform:
        event = await platform.open_event()
        tag = (await platform.public.get(f"/v1/events/{event}")).headers["etag"]
        key = "k" * 32
        first = await platform.register(event, if_match=tag, idempotency_key=key)
        assert first.status_code == 201
        await platform.organizer.patch(f"/v1/events/{event}", json={"venue": "Elsewhere"})
        assert (await platform.register(event, if_match=tag, idempotency_key=key)).status_code == 201
        assert (await platform.register(event, if_match=tag)).status_code == 412
        assert (await platform.register(event, if_match="*")).status_code == 201


@pytest.mark.parametrize(
    ("order_maximum", "capacity", "offered_count"), [(25, 90, 25), (50, 90, 50), (25, 7, 7), (1, 90, 1)]
)
async def test_ticket_count_is_limited_by_the_order_maximum_and_capacity(
    order_maximum, capacity, offered_count
):
    async with running_platform() as platform:
        event = await platform.open_event(
            pools=[{"key": "main", "capacity": capacity}], seats_per_registration=order_maximum, waitlist=None
        )
        assert Outline(await fetch_details_step(platform, event, "seats=50")).hidden["seats"] == str(
            offered_count
        )
        page = (await platform.public.get(f"/e/{event}")).text
        (field,) = re.findall(r'<input [^>]*(?:name="n\.std"|id="ticket\.std")[^>]*>', page)
        assert (f'max="{offered_count}"' if offered_count > 1 else 'type="radio"') in field


async def test_attendee_fields_appear_only_if_the_event_asks_for_them():
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        assert Outline(await fetch_details_step(platform, event, "n.std=2")).fields == ["name", "email"]
        form = {"version": 1, "questions": [{"key": "size", "label": "Size?", "scope": "seat"}]}
        optional = await fetch_details_step(platform, await platform.open_event(form=form), "n.std=2")
        assert Outline(optional).fields == ["name", "email", "s0.q.size", "s1.q.size"]
        event = await platform.open_event(attendee_names=True, pools=[{"key": "main", "capacity": 9}])
        assert 'name="s1.attendee"' in await fetch_details_step(platform, event, "n.std=2")
        form_data = await filled_form(platform, event, **{"n.std": "2"})
        unnamed = await platform.public.post(f"/e/{event}", data=form_data)
        assert "please add the details for the other tickets" in unnamed.text
        form_data |= Outline(unnamed.text).hidden
        assert (
            's1.attendee-error">Enter the attendee'
            in (await platform.public.post(f"/e/{event}", data=form_data)).text
        )
        for overrides in ({"s1.later": "true"}, {"s1.attendee": "Byron", "key": "k" * 32}):
            assert (await platform.public.post(f"/e/{event}", data=form_data | overrides)).status_code == 303


async def test_changing_ticket_counts_keeps_the_answers_of_other_tickets():
    questions = [{"key": "size", "label": "Size?", "scope": "seat"}]
    async with running_platform() as platform:
        event = await platform.open_event(
            form={"version": 1, "questions": questions}, pools=[{"key": "main", "capacity": 9}]
        )
        typed = {"s0.category": "std", "s0.q.size": "S", "s1.category": "vip", "s1.q.size": "M"}
        typed |= {"s2.category": "std", "s2.q.size": "L"}
        for counts, expected in (
            (("2", "1"), ["std S", "vip M", "std L"]),
            (("2", "0"), ["std S", "std L"]),
            (("0", "1"), ["vip S"]),
            (("1", "2"), ["std S", "vip M", "vip L"]),
            (("3", "1"), ["std S", "vip M", "std L", "std "]),
        ):
            form_data = typed | {"redraw": "total", "n.std": counts[0], "n.vip": counts[1]}
            page = (await platform.public.post(f"/e/{event}", data=form_data)).text
            ticket_types = re.findall(r'name="s\d\.category" value="(\w*)"', page)
            sizes = re.findall(r'name="s\d\.q\.size"[^>]* value="(\w*)"', page)
            assert [" ".join(pair) for pair in zip(ticket_types, sizes, strict=True)] == expected
        empty_selection = await filled_form(platform, event, **{"n.std": "0", "n.vip": "0"})
        assert (
            "Please choose a ticket."
            in (await platform.public.post(f"/e/{event}", data=empty_selection)).text
        )
        assert await registration_count(platform, event) == 0


async def test_copy_button_copies_answers_to_another_ticket():
    questions = [{"key": "size", "label": "Size?", "scope": "seat", "required": True}]
    async with running_platform() as platform:
        event = await platform.open_event(form={"version": 1, "questions": questions})
        typed = {"n.std": "2", "s0.category": "std", "s1.category": "std", "s0.q.size": "Large"}
        page = await platform.public.post(f"/e/{event}", data=typed | {"redraw": "s1.same"})
        assert re.search(r'name="s1\.q\.size"[^>]* value="Large"', page.text)


async def test_copy_button_copies_only_free_addons():
    price = {"amount_minor": 2000, "currency": "EUR"}
    ticket_types = [
        {"key": "std"},
        {"key": "dinner", "addon_to": [], "price": price},
        {"key": "tour", "addon_to": []},
        {"key": "rust", "addon_to": [], "price": price},
    ]
    async with running_platform() as platform:
        event = await platform.open_event(payment={"at_door": True}, categories=ticket_types)
        typed = {"n.std": "2", "s0.category": "std", "s1.category": "std", "s1.a.rust": "rust"}
        typed |= {"s0.a.dinner": "dinner", "s0.a.tour": "tour"}
        page = await platform.public.post(f"/e/{event}", data=typed | {"redraw": "s1.same"})
        chosen = [name for name in Outline(page.text).values if ".a." in name]
        assert chosen == ["s0.a.dinner", "s0.a.tour", "s1.a.tour", "s1.a.rust"]


async def test_changing_ticket_count_or_language_keeps_the_input_without_ordering():
    async with running_platform() as platform:
        event = await platform.open_event(form={"version": 1, "questions": [{"key": "q", "label": "Q?"}]})
        form_data = await filled_form(
            platform, event, **{"n.vip": "3", "q.q": "naïve 🎉", "s0.attendee": "بايرون"}
        )
        for path, button, heading in (
            (f"/e/{event}?lang=en", "total", "Ticket 3 of 3 · VIP"),
            (f"/e/{event}{GERMAN}", "de", "Ticket 3 von 3 · VIP"),
        ):
            page = await platform.public.post(path, data=form_data | {"redraw": button})
            assert page.status_code == 200
            assert re.findall(r'name="s\d.category" value="(\w+)"', page.text) == ["vip"] * 3
            assert 'value="naïve 🎉"' in page.text
            assert 'value="بايرون"' in page.text
            assert Outline(page.text).hidden["key"] == form_data["key"]
            assert 'role="alert"' not in page.text
            assert heading in page.text
        assert await registration_count(platform, event) == 0


async def test_tickets_added_at_submit_show_their_questions_first():
    """Without JavaScript, the count can change without a redraw.

    Tickets without questions are just ordered.
    """
    async with running_platform() as platform:
        diet = {"key": "diet", "label": "Diet?", "scope": "seat", "required": True}
        event = await platform.open_event(form={"version": 1, "questions": [diet]})
        two_tickets = {"n.std": "1", "n.vip": "1", "s0.q.diet": "vegan"}
        page = await platform.public.post(
            f"/e/{event}", data=await filled_form(platform, event, **two_tickets)
        )
        assert page.status_code == 200
        assert "please add the details for the other tickets" in page.text
        assert page.text.count('class="card stack seat"') == 2
        event_without_questions = await platform.open_event(categories=[{"key": "std"}])
        response = await platform.public.post(
            f"/e/{event_without_questions}",
            data=await filled_form(platform, event_without_questions, **{"n.std": "2"}),
        )
        (row,) = (await platform.organizer.get(f"/v1/events/{event_without_questions}/registrations")).json()[
            "items"
        ]
        assert (response.status_code, len(row["seats"])) == (303, 2)


async def test_resubmitting_a_changed_form_warns_before_a_second_order():
    async with running_platform() as platform:
        event = await platform.open_event()
        form_data = await filled_form(platform, event)
        assert (await platform.public.post(f"/e/{event}", data=form_data)).status_code == 303
        page = await platform.public.post(f"/e/{event}", data=form_data | {"name": "Eve"})
        assert page.status_code == 409
        assert "You have already ordered with this form" in page.text
        assert await registration_count(platform, event) == 1
        again = form_data | {"name": "Eve"} | Outline(page.text).hidden
        for _ in range(2):
            assert (await platform.public.post(f"/e/{event}", data=again)).status_code == 303
        assert await registration_count(platform, event) == 2


async def test_refused_form_can_be_corrected_and_resubmitted_with_the_same_key():
    async with running_platform() as platform:
        event = await platform.open_event(one_per_email=True)
        await platform.register(event, order_body("Ada"))
        form_data = await filled_form(platform, event)
        assert (await platform.public.post(f"/e/{event}", data=form_data)).status_code == 409
        corrected = form_data | {"email": "eve@example.org"}
        responses = [await platform.public.post(f"/e/{event}", data=corrected) for _ in range(2)]
        assert [response.status_code for response in responses] == [303, 303]
        assert await registration_count(platform, event) == 2


ONE_SEAT: dict[str, Any] = {"pools": [{"key": "main", "capacity": 1}]}


@pytest.mark.parametrize(
    ("changes", "message", "button"),
    [
        ({"waitlist": None}, "<b>Sold out.</b>", None),
        ({"waitlist": {"size": 5}}, "Join the waitlist</button>", "Join the waitlist"),
        ({"waitlist": {"size": 1}}, "Sold out, and the waitlist is full.", None),
    ],
)
async def test_sold_out_page_offers_a_form_only_if_the_waitlist_has_room(changes, message, button):
    async with running_platform() as platform:
        event = await platform.open_event(**ONE_SEAT, **changes)
        for name in ("Eve", "Bob"):
            await platform.register(event, order_body(name))
        page = (await platform.public.get(f"/e/{event}")).text
        assert message in page
        assert order_button(await fetch_details_step(platform, event)) == (button or "")


async def test_embedded_seat_count_uses_localized_number_format():
    """The event's own page shows the count only when few seats are left."""
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 3206}])
        for language, expected in (("en", "3,206 left"), ("de", "noch 3.206 frei")) * 2:
            assert expected in (await platform.public.get(f"/embed/{event}/seats?lang={language}")).text
        assert availability_notes((await platform.public.get(f"/e/{event}")).text) == ["", ""]


async def test_only_the_full_ticket_type_shows_the_waitlist():
    async with running_platform() as platform:
        event = await platform.open_event(
            pools=[{"key": "hall", "capacity": 9}, {"key": "w1", "capacity": 1}],
            categories=[{"key": "std", "pools": ["hall"]}, {"key": "vip", "title": "VIP", "pools": ["w1"]}],
            waitlist={"size": 5, "mode": "skip"},
        )
        await platform.register(event, order_body("Eve", ticket_type="vip"))
        page = (await platform.public.get(f"/e/{event}")).text
        assert "9 left" in page
        assert availability_notes(page) == ["9 left", "Waitlist"]
        assert order_button(await fetch_details_step(platform, event, "n.std=1")) == "Register for free"
        assert (
            order_button(await fetch_details_step(platform, event, "n.std=1&n.vip=1")) == "Join the waitlist"
        )


async def test_future_ticket_type_shows_its_sale_date_and_an_expired_one_is_hidden():
    async with running_platform() as platform:
        event = await platform.open_event(
            categories=[
                {"key": "early", "closes_at": "2020-03-01T09:00:00Z"},
                {"key": "std"},
                {"key": "late", "opens_at": "2030-03-01T09:00:00Z"},
            ]
        )
        page = (await platform.public.get(f"/e/{event}")).text.replace("\u00a0", " ")
        assert availability_notes(page) == ["3 left", "On sale from Friday 1 March 2030, 10:00"]
        assert Outline(page).values == {"n.std": "1", "lang": "en"}


async def test_access_code_in_the_url_prefills_the_form():
    async with running_platform() as platform:
        event = await platform.open_event(access_codes=[{"code": "FRIENDS"}])
        page = await platform.public.get(f"/e/{event}?code=FRIENDS&utm_source=mail")
        assert re.search(r'name="code"[^>]* value="FRIENDS"', page.text)


async def test_success_toast_is_hidden_if_the_query_does_not_match_the_state():
    async with running_platform() as platform:
        created = (await platform.register(await platform.open_event(), order_body("Ada", 2))).json()
        for query in ("done=cancel", "done=cancel&seat=1", "done=cancel&seat=99", "done=x"):
            page = await platform.public.get(f"/r/{created['link']}?{query}")
            assert 'class="toast"' not in page.text, query


def contrast(first: str, second: str) -> float:
    """Return the contrast of two colours (WCAG 2.2)."""

    def luminance(colour: str) -> float:
        channels = [int(colour[offset : offset + 2], 16) / 255 for offset in (1, 3, 5)]
        linear = [
            channel / 12.92 if channel <= 0.04045 else ((channel + 0.055) / 1.055) ** 2.4
            for channel in channels
        ]
        return 0.2126 * linear[0] + 0.7152 * linear[1] + 0.0722 * linear[2]

    dark, light = sorted((luminance(first), luminance(second)))
    return (light + 0.05) / (dark + 0.05)


async def test_text_colours_meet_wcag_contrast_in_light_and_dark_mode():
    """Opacity would lower the contrast, so outside graphics only a keyframe (`to`) and a disabled button
    use it.
    """
    async with running_platform() as platform:
        style = (await platform.public.get("/assets/kit.css")).text
    faded = re.findall(r"([^{}]*)\{[^{}]*opacity: 0\.", style)
    translucent_selectors = [
        selector.strip() for selector in faded if not re.search(r'"img"|\.plot', selector)
    ]
    assert translucent_selectors == ["to", '.stepper button[aria-disabled="true"]']
    accent, light_theme, dark_theme = re.findall(r":root[^{]* \{([^{}]*--(?:accent|ink): #[^{}]*)\}", style)
    for theme in (accent + light_theme, dark_theme):
        colours = dict(re.findall(r"--([\w-]+): (#[0-9a-f]{6})", theme.replace("#fff;", "#ffffff;")))
        pairs = [(name, "paper") for name in ("ink", "quiet", "accent", "bad")]
        pairs += [(name, "card") for name in ("ink", "quiet", "accent", "bad")]
        pairs += [(name, f"{name}-soft") for name in ("good", "bad", "warn")]
        assert [pair for pair in pairs if contrast(colours[pair[0]], colours[pair[1]]) < 4.5] == []


async def test_shared_rendering_gives_each_visitor_a_fresh_key_and_current_counts():
    async with running_platform() as platform:
        opens = {"windows": [{"opens_at": "2030-03-01T09:00:00Z"}]}
        event, unopened_event = await platform.open_event(), await platform.open_event(**opens)
        pages = []
        for name in ("Eve", "Bob"):
            pages.append((await platform.public.get(f"/e/{event}")).text)
            await platform.register(event, order_body(name))
        assert [availability_notes(page)[0] for page in pages] == ["3 left", "2 left"]
        detail_pages = [await fetch_details_step(platform, unopened_event) for _ in range(2)]
        assert len({Outline(page).hidden["key"] for page in detail_pages}) == 2
        first, second = (int(re.findall(r'data-opens="(\d+)"', text)[0]) for text in detail_pages)
        assert first >= second > 0
        assert "\0" not in "".join(pages + detail_pages), "a placeholder was not filled in"


@pytest.mark.parametrize("ticket_count", [1, 2])
async def test_selling_out_during_checkout_asks_before_joining_the_waitlist(ticket_count):
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": ticket_count}])
        form_data = await filled_form(platform, event) | {"n.std": str(ticket_count)}
        assert (await platform.register(event, order_body("Eve"))).status_code == 201
        page = await platform.public.post(f"/e/{event}", data=form_data)
        assert page.status_code == 409
        assert "These tickets have just sold out." in page.text
        assert ">Join the waitlist</button>" in page.text
        assert await registration_count(platform, event) == 1
        again = await platform.public.post(f"/e/{event}", data=form_data | Outline(page.text).hidden)
        assert again.status_code == 303
        order_page = (await platform.public.get(again.headers["location"])).text
        assert "on the waitlist" in order_page and "All tickets are taken" not in order_page


async def test_checkout_asks_buyers_to_pay_but_not_those_joining_the_waitlist():
    async with running_platform() as platform:
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await platform.open_event(
            pools=[{"key": "main", "capacity": 1}], waitlist={"size": 5}, payment={"online": {}},
            returning=True, refund_steps=[{"hours": 0, "percent": 50}],
        )  # fmt: skip
        text = texts("en", "pages")
        page = await fetch_details_step(platform, event)
        assert text["pay_online_only"] in page
        assert (
            page.index("50% refund")
            < page.index("1 \N{MULTIPLICATION SIGN}")
            < page.index('id="total"')
            < page.index('id="order"')
        )
        assert order_button(page) == text["buy"]
        assert (await platform.register(event, order_body("Ada"))).is_success
        page = await fetch_details_step(platform, event)
        assert text["pay_waits"] in page
        assert text["pay_online_only"] not in page
