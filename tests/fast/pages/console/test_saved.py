"""What the console saves has the effect that an organizer expects, and changes nothing else."""

from contextlib import asynccontextmanager

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.invoices.business import ADDRESS, SELLER, post_payment, register_buyer, text_of_pdf
from tests.support.platform import EVENT, order_body
from tests.support.printing import pages_of, text_of
from veltrix.domain import limits
from veltrix.features.events.operations import EventOperations


class Organizer:
    def __init__(self, platform, browser, event):
        self.platform, self.browser, self.event = platform, browser, event

    async def open(self, page):
        return await self.browser.open(f"/console/events/{self.event}{page}")

    async def submit(self, page, fields):
        await self.open(page)
        return await self.browser.send(fields)

    async def post(self, target, fields):
        """Submit only these fields, for a page that has several forms."""
        path, headers = f"/console/events/{self.event}{target}", {"sec-fetch-site": "same-origin"}
        return await self.browser.client.post(path, data=fields, headers=headers, follow_redirects=True)

    async def read(self):
        return (await self.platform.organizer.get(f"/v1/events/{self.event}")).json()


@asynccontextmanager
async def organizer_of(**event):
    async with running_console() as (platform, _, sign_in):
        yield Organizer(platform, await sign_in(), await platform.open_event(**event))


@pytest.mark.parametrize("quantity", ["3", "500"])
async def test_a_quantity_that_would_limit_nothing_is_refused(quantity):
    async with organizer_of() as organizer:
        rows = {"t0.key": "std", "t1.key": "vip"}
        page = await organizer.post(
            "/tickets", rows | {"t2.open": "1", "t2.title": "Online", "t2.seats": quantity}
        )
        assert "seats that all tickets share, which is 3" in page.text
        assert form_of(page.text)["t2.seats"] == quantity


async def test_a_late_quantity_limits_the_sale_and_survives_changes_of_the_seats():
    async with organizer_of(pools=[{"key": "main", "capacity": 9}]) as organizer:
        platform, event = organizer.platform, organizer.event
        await platform.register(event, order_body(ticket_type="vip"))
        (await organizer.post("/tickets", {"t0.key": "std", "t0.seats": "2"})).raise_for_status()
        for seats in ("1", "20"):
            (await organizer.post("/tickets", {"p0.key": "main", "p0.seats": seats})).raise_for_status()
        orders = [(await platform.register(event, order_body(name))).json() for name in ("Al", "Bo", "Cy")]
        statuses = [order["registration"]["status"] for order in orders]
        assert statuses == ["confirmed", "confirmed", "waitlisted"]


@pytest.mark.parametrize(("ordered", "text"), [("vip", "Saved."), ("std", "had no limit when")])
async def test_an_order_overtakes_a_late_quantity(ordered, text, monkeypatch):
    async with organizer_of() as organizer:
        find_unordered, orders = EventOperations._unordered_types, [order_body(ticket_type=ordered)]

        async def find_and_order(*arguments):
            found = await find_unordered(*arguments)
            if orders:
                (await organizer.platform.register(organizer.event, orders.pop())).raise_for_status()
            return found

        monkeypatch.setattr(EventOperations, "_unordered_types", find_and_order)
        assert text in (await organizer.post("/tickets", {"t0.key": "std", "t0.seats": "2"})).text
        assert not orders


async def test_a_new_hall_keeps_the_choice_of_seats():
    async with running_console() as (platform, _, sign_in):
        body = EVENT | {"hall": "[main]\nA: 1-3", "choose_spots": True}
        draft = (await platform.organizer.post("/v1/events", json=body)).json()["id"]
        organizer = Organizer(platform, await sign_in(), draft)
        await organizer.post("/seating", {"selection": "A", "action": "remove"})
        assert not (await organizer.read()).get("hall")
        assert "Can choose their seats" in await organizer.submit(
            "/seating/rows", {"rows": "A-B", "seats": "4"}
        )


@pytest.mark.parametrize(
    ("added", "titles"), [(["Dinner", "Bar"], ["Entrance", "Dinner", "Bar"]), (["Entrance"], ["Entrance"])]
)
async def test_the_first_check_in_list_keeps_the_entrance(added, titles):
    async with organizer_of() as organizer:
        for title in added:
            admitted = {} if title == "Entrance" else {"for.vip": "1"}
            await organizer.post("/doors", {"action": "lists", "title": title} | admitted)
        lists = (await organizer.read())["check_in_lists"]
        assert [entry["title"]["values"]["en"] for entry in lists] == titles
        assert (lists[0]["categories"], lists[0]["times"]) == ([], 1)


async def test_the_draft_of_a_copy_shows_its_description():
    async with organizer_of(description="Doors open on 21 March.") as organizer:
        draft = await organizer.browser.send(form_of(await organizer.open("/copy")))

        assert "Doors open on 21 March." in draft
        assert "Change the description" in draft


async def test_a_note_counts_a_line_break_once_and_is_kept_if_it_is_too_long():
    async with organizer_of() as organizer:
        await organizer.platform.register(organizer.event)
        note = "Sorry.\n\nThe hall is flooded.\n".ljust(limits.CHANGE_NOTE_MAX_CHARS, "x")
        refused = await organizer.post("/postpone", {"sure": "move_event", "change_note": f"{note}!"})
        assert form_of(refused.text)["change_note"] == f"{note}!"
        assert 'id="change_note-error"' in refused.text
        await organizer.post("/postpone", {"sure": "move_event", "change_note": note.replace("\n", "\r\n")})
        assert (await organizer.read())["postponed_at"]


async def test_a_message_is_previewed_for_somebody_without_an_address():
    async with organizer_of() as organizer:
        added = await organizer.post("/add", {"name": "Walter", "category": "std", "arrangement": "free"})
        added.raise_for_status()
        orders = await organizer.platform.organizer.get(f"/v1/events/{organizer.event}/registrations")
        fields = {"subject.en": "News", "text.en": "Hi {{ name }}", "as": orders.json()["items"][0]["id"]}
        assert "Hi Walter" in (await organizer.post("/messages/new", fields)).text


async def test_a_reminder_for_nobody_says_so():
    async with organizer_of() as organizer:
        page = await organizer.post("/invitations", {"sure": "remind_invited"})
        assert "Nothing needed to be done." in page.text


@pytest.mark.extended
@pytest.mark.parametrize("corrected", ["attendee", "event", "ticket type"])
async def test_issuing_an_invoice_again_takes_a_correction_or_says_that_there_is_none(corrected):
    ticket_types = [EVENT["categories"][0] | {"tax_percent": 19}]
    async with organizer_of(payment={"at_door": True}, categories=ticket_types) as organizer:
        api, event = organizer.platform.organizer, organizer.event
        await api.put("/v1/invoice-details", json=SELLER)
        order, _ = await register_buyer(organizer.platform, event)
        await organizer.post(f"/people/{order}/invoices", ADDRESS)
        path, change = {
            "attendee": (
                f"registrations/{order}",
                {"seats": [{"number": 1, "attendee": {"name": "Ekberg"}}]},
            ),
            "event": (f"events/{event}", {"title": "Ekberg"}),
            "ticket type": (f"events/{event}/categories/std", {"title": "Ekberg"}),
        }[corrected]
        (await api.patch(f"/v1/{path}", json=change)).raise_for_status()
        for confirmation in ("Saved.", "Nothing needed to be done."):
            assert confirmation in (await organizer.post(f"/people/{order}/invoices", ADDRESS)).text
        _, _, newest = (await api.get(f"/v1/registrations/{order}/invoices")).json()["items"]
        pdf = await api.get(f"/v1/registrations/{order}/invoices/{newest['number']}/pdf")
        assert "Ekberg" in text_of_pdf(pdf.content)


@pytest.mark.extended
async def test_the_printed_list_has_several_answers_and_marks_unpaid_people():
    questions = [{"key": key, "label": key.title(), "kind": "text"} for key in ("team", "shirt")]
    async with organizer_of(payment={"at_door": True}, form={"questions": questions}) as organizer:
        for name in ("Uma", "Paul"):
            body = order_body(name, answers={"team": "Otters", "shirt": "XL"})
            order = (await organizer.platform.register(organizer.event, body)).json()["registration"]["id"]
        await post_payment(organizer.platform, order, 2500)
        fields = {"kind": "lists", "action": "print", "column.team": "1", "column.shirt": "1"}
        (page,) = pages_of(await organizer.post("/print", fields))
        assert "Team Shirt Paul Standard Otters XL Uma Unpaid Standard Otters XL" in text_of(page)


async def test_printouts_include_unpaid_people_where_they_are_expected():
    expected = {
        "kind=lists": "confirmed,held",
        "kind=lists&status=confirmed,held,waitlisted": "confirmed,held",
        "kind=lists&status=confirmed": "confirmed",
        "kind=badges": "confirmed",
        "kind=badges&payment=due": "confirmed,held",
    }
    async with organizer_of(payment={"at_door": True}) as organizer:
        for query, status in expected.items():
            assert form_of(await organizer.open(f"/print?{query}"))["status"] == status, query


@pytest.mark.extended
async def test_a_filtered_list_leaves_out_the_other_people_of_an_order():
    ticket_types = [{"key": "std"}, {"key": "vip"}, {"key": "dinner", "pools": [], "addon_to": []}]
    questions = [{"key": "meal", "label": "Meal", "kind": "text", "scope": "seat"}]
    async with organizer_of(categories=ticket_types, form={"questions": questions}) as organizer:
        seats = [
            {"category": "std", "attendee": {"name": "Gina"}, "answers": {"meal": "Fish"}},
            {"category": "vip", "attendee": {"name": "Olaf"}, "addons": ["dinner"]},
        ]
        (
            await organizer.platform.register(organizer.event, order_body() | {"seats": seats})
        ).raise_for_status()
        expected = {
            "": ["Gina", "Olaf"],
            "addon=dinner": ["Olaf"],
            "category=std": ["Gina"],
            "answer=meal:fish": ["Gina"],
        }
        for query, names in expected.items():
            path = f"/v1/events/{organizer.event}/attendance-list?{query}"
            (page,) = pages_of(await organizer.platform.organizer.get(path))
            assert [name for name in ("Gina", "Olaf") if name in text_of(page)] == names, query
