"""API tests for searching and filtering an event's registrations."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from tests.support.order_rows import platform_row_differences
from tests.support.platform import order_body, running_platform
from veltrix.domain import limits
from veltrix.features.registrations.people_index import SEARCH_EVENT_ROWS, PeopleIndex
from veltrix.features.registrations.selections import select_registration_ids
from veltrix.ports.notification.notices import Notice, NoticeStatus, PlannedNotices, Result

pytestmark = pytest.mark.extended


async def search_names(platform, event, text, **query):
    """Return the contact names of the search results."""
    response = await platform.organizer.get(f"/v1/events/{event}/registrations", params={"q": text, **query})
    assert response.status_code == 200, response.text
    body = response.json()
    assert body["complete"]
    assert body["total"] >= len(body["items"])
    return [item["contact"]["name"] for item in body["items"] if item["contact"]]


async def test_search_matches_names_emails_answers_codes_and_references():
    """All words of the query must match, in any order."""
    async with running_platform() as platform:
        form = {"questions": [{"key": "firm", "label": "Company"}]}
        event = await platform.open_event(
            form=form, pools=[{"key": "main", "capacity": 9}], payment={"at_door": True}
        )
        created = {}
        for name, firm in (("Zoë Müller", "Löwen GmbH"), ("Ada Lovelace", "Analytical Engines")):
            body = order_body("x", answers={"firm": firm}) | {
                "contact": {
                    "name": name,
                    "email": f"{name[:3].strip().lower()}x@example.org".replace("ë", "e"),
                }
            }
            created[name] = (await platform.register(event, body)).json()["registration"]
        guest = order_body("Bo") | {
            "seats": [
                {"category": "std", "attendee": {"name": "Grace Hopper", "email": "grace@navy.example"}}
            ]
        }
        await platform.register(event, guest)
        zoe, ada = "Zoë Müller", "Ada Lovelace"
        cases = {
            **{query: [zoe] for query in ("müller", "MULLER", "mueller", "zoe", "ler zo", "löwen", "loewen")},
            **{query: [ada] for query in ("lace", "engines ada", "adax@", created[ada]["id"])},
            **{
                query: [ada]
                for query in (
                    created[ada]["seats"][0]["ticket"],
                    created[ada]["payment"]["reference"].lower(),
                )
            },
            **{
                query: [ada]
                for query in (
                    created[ada]["seats"][0]["ticket"][:12].lower(),
                    created[ada]["payment"]["reference"].replace("-", ""),
                    "Lovelace, Ada",
                )
            },
            **{query: ["Bo"] for query in ("grace", "navy")},
            **{query: [] for query in ("ada müller", "nobody")},
            created[ada]["id"][-8:]: [],  # a part of an id may be somebody else's name
            "": ["Bo", ada, zoe],
        }
        for text, names in cases.items():
            assert await search_names(platform, event, text) == names, text


async def test_search_reflects_registrations_cancellations_and_erasures():
    async with running_platform() as platform:
        event = await platform.open_event()
        assert await search_names(platform, event, "ada") == []
        link = (await platform.register(event)).json()["link"]
        assert await search_names(platform, event, "ada") == ["Ada"]
        await platform.public.post(f"/v1/registrations/{link}/cancel")
        assert await search_names(platform, event, "ada", status="confirmed") == []
        assert await search_names(platform, event, "ada", status="cancelled") == ["Ada"]
        await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": "ada@example.org"})
        assert await search_names(platform, event, "ada") == []


async def test_search_results_are_paginated():
    async with running_platform() as platform:
        event = await platform.open_event(waitlist={"size": 50})
        for number in range(5):
            await platform.register(event, order_body(f"Ada{number}"))
        path = f"/v1/events/{event}/registrations"
        names = []
        cursor = ""
        while cursor is not None:
            query = {"q": "ada", "limit": 2} | ({"cursor": cursor} if cursor else {})
            body = (await platform.organizer.get(path, params=query)).json()
            assert body["total"] == 5
            names += [item["contact"]["name"] for item in body["items"]]
            cursor = body["next_cursor"]
        assert names == ["Ada4", "Ada3", "Ada2", "Ada1", "Ada0"]


@pytest.mark.parametrize("text", ["x" * 201])
async def test_overlong_search_text_returns_400(text):
    async with running_platform() as platform:
        event = await platform.open_event()
        response = await platform.organizer.get(f"/v1/events/{event}/registrations", params={"q": text})
        assert (response.status_code, response.json()["errors"][0]["field"]) == (400, "query:q")


async def test_incremental_totals_match_rebuilt_rows():
    """Of five €10 orders for three seats, one is paid, one is overpaid by €5 and one is cancelled.

    The cancellation promotes the fourth order from the waitlist, and that order owes €10.
    """
    async with running_platform() as platform:
        event = await platform.open_event(
            pools=[{"key": "main", "capacity": 3}],
            categories=[
                {"key": "std", "pools": ["main"], "price": {"amount_minor": 1000, "currency": "EUR"}}
            ],
            waitlist={"size": 5},
            payment={"at_door": True},
        )
        path = f"/v1/events/{event}/summary"
        assert (await platform.organizer.get(path)).json()["tickets"][0]["taken"] == 0
        created = [(await platform.register(event, order_body(f"P{number}"))).json() for number in range(5)]
        ids = [item["registration"]["id"] for item in created]
        await platform.organizer.post(f"/v1/registrations/{ids[0]}/payments", json={"amount_minor": 1000})
        await platform.organizer.post(f"/v1/registrations/{ids[1]}/payments", json={"amount_minor": 1500})
        await platform.organizer.post(f"/v1/registrations/{ids[2]}/cancel")
        ticket = created[0]["registration"]["seats"][0]["ticket"]
        await platform.organizer.post(
            f"/v1/events/{event}/check-ins", json={"ticket": ticket, "scan_id": "one"}
        )
        totals = (await platform.organizer.get(path)).json()
        assert totals["registrations"] == {"confirmed": 3, "waitlisted": 1, "cancelled": 1}
        counted = {"taken": 3, "waiting": 1, "checked_in": 1, "registrations": 4}
        figures = totals["tickets"][0].pop("figures")
        assert (figures["tickets"], figures["sales_minor"], figures["due_minor"]) == (3, 3000, 1000)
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
            "donated_minor": 0,
            "unpaid": {"confirmed": 1},
        }
        assert sum(item["registrations"] for item in totals["hours"]) == 5
        assert await platform_row_differences(platform) == []
        stored = await platform.service.foundation.orders.of_event(event)
        assert stored.totals["registrations"] == totals["registrations"]
        expected_money = {"paid": 2500, "due": 1000, "refund": 500, "returnable": 2500, "payers": 2}
        assert stored.totals["money"] == expected_money | {"priced": 3}
        assert stored.totals["taken"] == {"std": 3}


async def test_filters_select_by_ticket_type_addon_check_in_answer_and_metadata():
    async with running_platform() as platform:
        event = await platform.open_event(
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
        with_dinner = [{"category": "std", "addons": ["dinner"]}]
        created = [
            (await platform.register(event, body)).json()["registration"]
            for body in (
                order_body("Ada", answers={"diet": "Végan", "days": ["sat", "sun"]}, tickets=1)
                | {"seats": with_dinner},
                order_body("Bo", answers={"diet": "vegan", "days": ["sun"]}, metadata={"crm": "A 7"}),
                order_body("Cy") | {"seats": with_dinner},
            )
        ]
        scan = {"ticket": created[1]["seats"][0]["ticket"], "scan_id": "one"}
        assert (await platform.organizer.post(f"/v1/events/{event}/check-ins", json=scan)).status_code == 200
        path = f"/v1/events/{event}/registrations"
        stored_event = (await platform.service.foundation.event_cache.find(event)).event
        people = platform.service.foundation.people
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
            body = (await platform.organizer.get(path, params=query)).json()
            assert sorted(item["contact"]["name"] for item in body["items"]) == names, query
            selected_ids = await select_registration_ids(people, platform.signer, stored_event, query)
            ids = [item["id"] for item in created if item["id"] in selected_ids]
            assert list(selected_ids) == ids and len(ids) == len(names), query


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
async def test_invalid_filter_returns_400(query):
    async with running_platform() as platform:
        event = await platform.open_event(form={"questions": [{"key": "diet", "label": "Diet"}]})
        response = await platform.organizer.get(f"/v1/events/{event}/registrations", params=query)
        assert response.status_code == 400
        assert response.json()["errors"][0]["field"] == f"query:{next(iter(query))}"


async def test_duplicates_filter_matches_until_one_registration_is_cancelled():
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        for name in ("Ada", "Bo", "Ada"):
            registration_id = (await platform.register(event, order_body(name))).json()["registration"]["id"]
        assert await search_names(platform, event, "", twice="true") == ["Ada", "Ada"]
        assert (await platform.organizer.get(f"/v1/events/{event}/summary")).json()["registered_twice"] == 2
        await platform.organizer.post(f"/v1/registrations/{registration_id}/cancel")
        assert await search_names(platform, event, "", twice="true") == []


async def test_id_filter_combines_with_search_and_rejects_invalid_ids():
    """The invalid filters are a malformed id and a list of too many ids."""
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        ids = [(await platform.register(event, order_body(name))).json()["registration"]["id"]
               for name in ("Ada", "Bo", "Cleo")]  # fmt: skip
        chosen = ",".join(ids[:2])
        assert await search_names(platform, event, "", registrations=chosen) == ["Bo", "Ada"]
        assert await search_names(platform, event, "ada", registrations=chosen) == ["Ada"]
        for invalid_ids in ("reg_1", ",".join(f"reg_{number:032x}" for number in range(201))):
            path = f"/v1/events/{event}/registrations"
            assert (
                await platform.organizer.get(path, params={"registrations": invalid_ids})
            ).status_code == 400


async def test_bounce_filter_matches_active_registrations_with_failed_mail():
    """A notice is an outgoing mail or webhook call. The test stores one delivery result per person.

    Only mails that were rejected (`REFUSED`) or given up on (`DEAD`) count as returned.
    """
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        ids = {}
        for seq, (name, status, channel) in enumerate((
            ("Ada", NoticeStatus.REFUSED, "smtp"), ("Bo", NoticeStatus.ACCEPTED, "smtp"),
            ("Cleo", NoticeStatus.DEAD, "webhook"), ("Dan", NoticeStatus.DEAD, "smtp"),
        ), 1):  # fmt: skip
            ids[name] = (await platform.register(event, order_body(name))).json()["registration"]["id"]
            registration = await platform.ledger.registration(ids[name])
            notice = Notice(
                f"ntc_{seq}",
                "acme",
                event,
                partition=0,
                seq=seq,
                kind="confirmed",
                registration=registration.id,
                recipient=registration.person,
                channel=channel,
                key_id="",
                created_ms=0,
            )
            await platform.notices.record(0, seq - 1, seq, PlannedNotices([notice]))
            (claimed,) = await platform.notices.claim(await platform.notices.now_ms(), limit=1, lease_ms=1000)
            await platform.notices.finish(
                [Result(notice.id, claimed.fence, status, "", at_ms=0, outcome="refused")]
            )
        assert await search_names(platform, event, "", mail="returned") == ["Dan", "Ada"]
        assert await search_names(platform, event, "", mail="returned", registrations=ids["Bo"]) == []
        await platform.organizer.post(f"/v1/registrations/{ids['Dan']}/cancel")
        assert await search_names(platform, event, "", mail="returned") == ["Ada"]
        summary = (await platform.organizer.get(f"/v1/events/{event}/summary")).json()
        assert summary["returned_mails"] == 1


async def test_concurrent_searches_in_more_events_than_are_cached_all_succeed(monkeypatch):
    """An index that is evicted at once still answers the request that waits for it."""
    monkeypatch.setattr(limits, "SEARCH_CACHED_ROWS_MAX", 1)
    async with running_platform() as platform:
        events = [await platform.open_event() for _ in range(3)]
        index = PeopleIndex(platform.ledger, platform.vault)
        guest_lists = await asyncio.gather(*map(index.guest_list, events))
        assert [guests.complete for guests in guest_lists] == [True] * 3


async def test_the_index_is_bounded_by_rows(monkeypatch):
    monkeypatch.setattr(limits, "SEARCH_CACHED_ROWS_MAX", 2 * (SEARCH_EVENT_ROWS + 1))
    async with running_platform() as platform:
        events = [await platform.open_event() for _ in range(3)]
        for event in events:
            await platform.register(event)
            assert await search_names(platform, event, "", category="std") == ["Ada"]
        assert list(platform.service.foundation.people._index._events) == events[1:]


async def test_an_erasure_clears_the_caches_without_another_search():
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.register(event, order_body("Ada", metadata={"login": "ada@example.org"}))
        await search_names(platform, event, "ada", category="std")
        people = platform.service.foundation.people
        caches = people._index._events, people.texts._events
        assert all("ada@example.org" in repr(cache) for cache in caches)
        await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": "ada@example.org"})
        await asyncio.sleep(1)
        assert "ada@example.org" not in repr(caches)


@pytest.mark.parametrize(("replayed_max", "loads"), [(100, 0), (-100, 1)])
async def test_a_repeated_filter_sees_changes_and_loads_only_an_outdated_event(
    monkeypatch, replayed_max, loads
):
    monkeypatch.setattr("veltrix.features.registrations.people_index.SEARCH_REPLAYED_FACTS_MAX", replayed_max)
    async with running_platform() as platform:
        event = await platform.open_event()
        assert await search_names(platform, event, "", category="std") == []
        await platform.register(event)
        platform.ledger.registrations = AsyncMock(wraps=platform.ledger.registrations)
        assert await search_names(platform, event, "", category="std") == ["Ada"]
        assert platform.ledger.registrations.call_count == loads
