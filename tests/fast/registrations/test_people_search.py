"""Searching people by whatever is remembered of them."""

import asyncio

import pytest

from tests.support.house import a_house, person
from veltrix.ports.notification.notices import Notice, NoticeStatus, Planned, Result
from veltrix.registrations.people_index import PeopleIndex
from veltrix.registrations.selections import select_registration_ids


async def found(house, event, text, **query):
    """The names that a search finds."""
    answer = await house.organizer.get(f"/v1/events/{event}/registrations", params={"q": text, **query})
    assert answer.status_code == 200, answer.text
    body = answer.json()
    assert body["complete"]
    assert body["total"] >= len(body["items"])
    return [each["contact"]["name"] for each in body["items"] if each["contact"]]


async def test_people_are_found_by_any_part():
    """Of names, addresses, answers, ticket codes and references; all words must occur, in any order."""
    async with a_house() as house:
        form = {"questions": [{"key": "firm", "label": "Company"}]}
        event = await house.open_event(
            form=form, pools=[{"key": "main", "capacity": 9}], payment={"at_door": True}
        )
        made = {}
        for name, firm in (("Zoë Müller", "Löwen GmbH"), ("Ada Lovelace", "Analytical Engines")):
            body = person("x", answers={"firm": firm}) | {
                "contact": {
                    "name": name,
                    "email": f"{name[:3].strip().lower()}x@example.org".replace("ë", "e"),
                }
            }
            made[name] = (await house.register(event, body)).json()["registration"]
        guest = person("Bo") | {
            "seats": [
                {"category": "std", "attendee": {"name": "Grace Hopper", "email": "grace@navy.example"}}
            ]
        }
        await house.register(event, guest)
        zoe, ada = "Zoë Müller", "Ada Lovelace"
        cases = {
            **{key: [zoe] for key in ("müller", "MULLER", "mueller", "zoe", "ler zo", "löwen", "loewen")},
            **{key: [ada] for key in ("lace", "engines ada", "adax@", made[ada]["id"])},
            **{
                key: [ada]
                for key in (made[ada]["seats"][0]["ticket"], made[ada]["payment"]["reference"].lower())
            },
            **{
                key: [ada]
                for key in (
                    made[ada]["seats"][0]["ticket"][:12].lower(),
                    made[ada]["payment"]["reference"].replace("-", ""),
                    "Lovelace, Ada",
                )
            },
            **{key: ["Bo"] for key in ("grace", "navy")},
            **{key: [] for key in ("ada müller", "nobody")},
            made[ada]["id"][-8:]: [],  # a part of an id may be somebody else's name
            "": ["Bo", ada, zoe],
        }
        for text, names in cases.items():
            assert await found(house, event, text) == names, text


async def test_the_index_follows_changes():
    """New people, cancellations and erasures show in the next search."""
    async with a_house() as house:
        event = await house.open_event()
        assert await found(house, event, "ada") == []
        link = (await house.register(event)).json()["link"]
        assert await found(house, event, "ada") == ["Ada"]
        await house.public.post(f"/v1/registrations/{link}/cancel")
        assert await found(house, event, "ada", status="confirmed") == []
        assert await found(house, event, "ada", status="cancelled") == ["Ada"]
        await house.organizer.post(f"/v1/events/{event}/erasures", json={"email": "ada@example.org"})
        assert await found(house, event, "ada") == []


async def test_results_come_in_pages():
    """The cursor goes on where the page ended."""
    async with a_house() as house:
        event = await house.open_event(waitlist={"size": 50})
        for number in range(5):
            await house.register(event, person(f"Ada{number}"))
        path, names, cursor = f"/v1/events/{event}/registrations", [], ""
        while cursor is not None:
            query = {"q": "ada", "limit": 2} | ({"cursor": cursor} if cursor else {})
            body = (await house.organizer.get(path, params=query)).json()
            assert body["total"] == 5
            names += [each["contact"]["name"] for each in body["items"]]
            cursor = body["next_cursor"]
        assert names == ["Ada4", "Ada3", "Ada2", "Ada1", "Ada0"]


@pytest.mark.parametrize("text", ["x" * 201])
async def test_a_text_that_is_too_long_is_refused(text):
    """With the longest that is taken."""
    async with a_house() as house:
        event = await house.open_event()
        answer = await house.organizer.get(f"/v1/events/{event}/registrations", params={"q": text})
        assert (answer.status_code, answer.json()["errors"][0]["field"]) == (400, "query:q")


async def test_totals_follow_every_change():
    """They count the same after many changes as when everything is read again."""
    async with a_house() as house:
        event = await house.open_event(
            pools=[{"key": "main", "capacity": 3}],
            categories=[
                {"key": "std", "pools": ["main"], "price": {"amount_minor": 1000, "currency": "EUR"}}
            ],
            waitlist={"size": 5},
            payment={"at_door": True},
        )
        path = f"/v1/events/{event}/summary"
        assert (await house.organizer.get(path)).json()["tickets"][0]["taken"] == 0
        made = [(await house.register(event, person(f"P{number}"))).json() for number in range(5)]
        keys = [each["registration"]["id"] for each in made]
        await house.organizer.post(f"/v1/registrations/{keys[0]}/payments", json={"amount_minor": 1000})
        await house.organizer.post(f"/v1/registrations/{keys[1]}/payments", json={"amount_minor": 1500})
        await house.organizer.post(f"/v1/registrations/{keys[2]}/cancel")
        ticket = made[0]["registration"]["seats"][0]["ticket"]
        await house.organizer.post(f"/v1/events/{event}/check-ins", json={"ticket": ticket, "scan_id": "one"})
        totals = (await house.organizer.get(path)).json()
        assert totals["registrations"] == {"confirmed": 3, "waitlisted": 1, "cancelled": 1}
        counted = {"taken": 3, "waiting": 1, "checked_in": 1, "registrations": 4}
        assert totals["tickets"] == [{"category": "std"} | counted]
        assert totals["payments"] == {
            "currency": "EUR",
            "paid_minor": 2500,
            "due_minor": 1000,
            "refund_minor": 500,
            "undecided_minor": 0,
            "registrations": {"paid": 1, "refund_owed": 1, "due": 1},
            "received": {"by_hand": 2500},
            "returned_minor": 0,
            "returnable_minor": 2500,
            "charged_back_minor": 0,
            "withdrawn_minor": 0,
            "payers": 2,
            "fee_minor": 0,
        }
        assert sum(each["registrations"] for each in totals["hours"]) == 5
        again = PeopleIndex(house.ledger, house.vault)
        fresh = await again.totals(event)
        assert fresh.counted["registrations"] == totals["registrations"]
        owed = {"paid": 2500, "due": 1000, "refund": 500, "returnable": 2500, "payers": 2}
        assert fresh.counted["money"] == owed | {"priced": 3}
        assert fresh.counted["taken"] == {"std": 3}


async def test_a_group_is_chosen_by_what_is_known_of_people():
    """Ticket, add-on, check-in, answers and metadata, alone and together; in order of arrival."""
    async with a_house() as house:
        event = await house.open_event(
            pools=[{"key": "main", "capacity": 9}],
            categories=[
                {"key": "std", "title": "Standard"},
                {"key": "dinner", "title": "Dinner", "addon_to": ["std"]},
            ],
            form={
                "questions": [
                    {"key": "diet", "label": "Diet"},
                    {
                        "key": "days",
                        "label": "Days",
                        "kind": "multiple",
                        "choices": {"sat": "Sat", "sun": "Sun"},
                    },
                ]
            },
        )
        dines = [{"category": "std", "addons": ["dinner"]}]
        made = [
            (await house.register(event, body)).json()["registration"]
            for body in (
                person("Ada", answers={"diet": "Végan", "days": ["sat", "sun"]}, seats=1) | {"seats": dines},
                person("Bo", answers={"diet": "vegan", "days": ["sun"]}, metadata={"crm": "A 7"}),
                person("Cy") | {"seats": dines},
            )
        ]
        scan = {"ticket": made[1]["seats"][0]["ticket"], "scan_id": "one"}
        assert (await house.organizer.post(f"/v1/events/{event}/check-ins", json=scan)).status_code == 200
        path = f"/v1/events/{event}/registrations"
        entry = (await house.service.base.event_cache.find(event)).event
        index = PeopleIndex(house.ledger, house.vault)
        for query, names in (
            ({"addon": "dinner"}, ["Ada", "Cy"]),
            ({"addon": "dinner", "category": "std", "answer": "days:sat"}, ["Ada"]),
            ({"checked_in": "true"}, ["Bo"]),
            ({"checked_in": "false"}, ["Ada", "Cy"]),
            ({"answer": "diet:VEGAN"}, ["Ada", "Bo"]),
            ({"answer": "days:sun", "q": "bo"}, ["Bo"]),
            ({"answer": "diet:"}, ["Cy"]),
            ({"metadata": "crm:a 7"}, ["Bo"]),
            ({"metadata": "crm:"}, ["Ada", "Cy"]),
            ({}, ["Ada", "Bo", "Cy"]),
        ):
            body = (await house.organizer.get(path, params=query)).json()
            assert sorted(each["contact"]["name"] for each in body["items"]) == names, query
            chosen = await select_registration_ids(index, house.signer, entry, query)
            ids = [each["id"] for each in made if each["id"] in chosen]
            assert list(chosen) == ids and len(ids) == len(names), query


@pytest.mark.parametrize(
    "query",
    [
        {"answer": "shoe:43"},
        {"answer": "diet"},
        {"addon": "std"},
        {"checked_in": "maybe"},
        {"metadata": "crm"},
    ],
)
async def test_a_wrong_filter_is_refused(query):
    """Instead of choosing nobody, or everybody."""
    async with a_house() as house:
        event = await house.open_event(form={"questions": [{"key": "diet", "label": "Diet"}]})
        answer = await house.organizer.get(f"/v1/events/{event}/registrations", params=query)
        assert (answer.status_code, answer.json()["errors"][0]["field"]) == (
            400,
            f"query:{next(iter(query))}",
        )


async def test_who_is_registered_twice_is_found():
    """Until one of the registrations is cancelled."""
    async with a_house() as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 9}])
        for name in ("Ada", "Bo", "Ada"):
            made = (await house.register(event, person(name))).json()["registration"]["id"]
        assert await found(house, event, "", twice="true") == ["Ada", "Ada"]
        assert (await house.organizer.get(f"/v1/events/{event}/summary")).json()["registered_twice"] == 2
        await house.organizer.post(f"/v1/registrations/{made}/cancel")
        assert await found(house, event, "", twice="true") == []


async def test_people_are_named_one_by_one():
    """By their ids, together with other conditions."""
    async with a_house() as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 9}])
        ids = [(await house.register(event, person(name))).json()["registration"]["id"]
               for name in ("Ada", "Bo", "Cleo")]  # fmt: skip
        chosen = ",".join(ids[:2])
        assert await found(house, event, "", registrations=chosen) == ["Bo", "Ada"]
        assert await found(house, event, "ada", registrations=chosen) == ["Ada"]
        for wrong in ("reg_1", ",".join(f"reg_{number:032x}" for number in range(201))):
            path = f"/v1/events/{event}/registrations"
            assert (await house.organizer.get(path, params={"registrations": wrong})).status_code == 400


async def test_people_whose_mail_came_back_are_found():
    """Until they leave. Mails that were delivered and webhooks do not count."""
    async with a_house() as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 9}])
        made = {}
        for seq, (name, status, channel) in enumerate((
            ("Ada", NoticeStatus.REFUSED, "smtp"), ("Bo", NoticeStatus.ACCEPTED, "smtp"),
            ("Cleo", NoticeStatus.DEAD, "webhook"), ("Dan", NoticeStatus.DEAD, "smtp"),
        ), 1):  # fmt: skip
            made[name] = (await house.register(event, person(name))).json()["registration"]["id"]
            about = await house.ledger.registration(made[name])
            notice = Notice(
                f"ntc_{seq}", "acme", event, 0, seq, "confirmed", about.id, about.person, channel, "", 0
            )
            await house.notices.record(0, seq - 1, seq, Planned([notice]))
            (claimed,) = await house.notices.claim(await house.notices.now_ms(), 1, 1000)
            await house.notices.finish([Result(notice.id, claimed.fence, status, "", 0, outcome="refused")])
        assert await found(house, event, "", mail="returned") == ["Dan", "Ada"]
        assert await found(house, event, "", mail="returned", registrations=made["Bo"]) == []
        await house.organizer.post(f"/v1/registrations/{made['Dan']}/cancel")
        assert await found(house, event, "", mail="returned") == ["Ada"]
        summary = (await house.organizer.get(f"/v1/events/{event}/summary")).json()
        assert summary["returned_mails"] == 1


async def test_concurrent_searches_in_more_events_than_are_cached_all_succeed():
    """An index that is evicted while it loads still answers the request that waits for it."""
    async with a_house() as house:
        events = [await house.open_event() for _ in range(3)]
        index = PeopleIndex(house.ledger, house.vault, events_max=1)
        guest_lists = await asyncio.gather(*map(index.guest_list, events))
        assert [guests.complete for guests in guest_lists] == [True] * 3
