"""Tests for the API endpoints of orders and the money journal."""

from dataclasses import replace

import pytest

from tests.support.house import a_house, local_today, person
from tests.support.payments.transfers import TERMS
from veltrix.domain import limits
from veltrix.ports.access import Scope
from veltrix.web.authentication import new_api_key
from veltrix.web.cursors import encode_cursor


async def bought(house, paid_minor, seats=1):
    """Register for a new event at 25.00 per ticket, record a payment, and return the registration."""
    event = await house.open_event(**TERMS)
    created = (await house.register(event, person(seats=seats, payment="transfer"))).json()["registration"]
    response = await house.organizer.post(
        f"/v1/registrations/{created['id']}/payments", json={"amount_minor": paid_minor}
    )
    assert response.status_code == 200, response.text
    return (await house.organizer.get(f"/v1/registrations/{created['id']}")).json()["registration"]


async def items(client, path="/v1/journal", **params):
    response = await client.get(path, params=params)
    assert response.status_code == 200, response.text
    return response.json()["items"]


def problem(response):
    return response.json()["type"].rpartition(":")[2]


@pytest.mark.parametrize("rules", [10, limits.NEWEST_RULES])
async def test_order_shows_totals_and_journal_rows_right_after_a_payment(rules):
    async with a_house(rules_version=rules) as house:
        purchase, _ = await bought(house, 1000), await bought(house, 2500)
        order = (await house.organizer.get(f"/v1/orders/{purchase['order']}?consistency=strong")).json()
        assert (order["total_minor"], order["paid_minor"], order["due_minor"]) == (2500, 1000, 1500)
        assert order["registrations"] == [
            {"id": purchase["id"], "event": purchase["event"], "status": "held"}
        ]
        charge, entry = await items(house.organizer, f"/v1/orders/{purchase['order']}/journal")
        assert (charge["amount_minor"], charge["currency"], charge["entry"]) == (2500, "EUR", None)
        assert charge["charge"] == {"seat": 1, "category": "std", "pot": "price", "tax_bp": 0}
        assert (entry["amount_minor"], entry["charge"], entry["entry"]["kind"]) == (1000, None, "payment")
        assert entry["entry"]["payment"] == order["payments"][0]["id"]


async def test_an_order_shows_a_registration_for_a_cancelled_event_as_cancelled():
    async with a_house() as house:
        purchase = await bought(house, 2500)
        assert (await house.organizer.post(f"/v1/events/{purchase['event']}/cancel")).is_success
        order = (await house.organizer.get(f"/v1/orders/{purchase['order']}?consistency=strong")).json()
        assert [registration["status"] for registration in order["registrations"]] == ["cancelled"]


async def test_an_order_keeps_a_transferred_ticket():
    async with a_house() as house:
        purchase = await bought(house, 5000, seats=2)
        body = {"seat": 2, "contact": {"name": "Bo", "email": "bo@example.org"}}
        assert (
            await house.organizer.post(f"/v1/registrations/{purchase['id']}/transfer", json=body)
        ).is_success
        order = (await house.organizer.get(f"/v1/orders/{purchase['order']}")).json()
        assert (order["total_minor"], order["paid_minor"], len(order["registrations"])) == (5000, 5000, 2)


@pytest.mark.parametrize("rules", [10, limits.NEWEST_RULES])
async def test_journal_totals_match_the_event_summaries(rules):
    """One order is underpaid, one is overpaid, and one is cancelled and partly refunded."""
    async with a_house(rules_version=rules) as house:
        underpaid, _, cancelled = [await bought(house, minor) for minor in (1000, 3000, 2500)]
        path = f"/v1/registrations/{cancelled['id']}"
        assert (await house.organizer.post(f"{path}/cancel")).is_success
        assert (await house.organizer.post(f"{path}/payments", json={"amount_minor": -700})).is_success
        (total,) = await items(house.organizer, "/v1/journal/totals")
        assert (total["received_minor"], total["returned_minor"], total["due_minor"]) == (6500, 700, 1500)
        for listed in total["events"]:
            summary = (await house.organizer.get(f"/v1/events/{listed['event']['id']}/summary")).json()
            for name in ("due_minor", "refund_minor"):
                assert listed[name] == summary["payments"][name]
        assert total["refund_minor"] == sum(listed["refund_minor"] for listed in total["events"]) >= 500
        assert total["events"][-1]["event"]["id"] == underpaid["event"]
        (past,) = await items(house.organizer, "/v1/journal/totals", month="2020-01")
        assert past == total | {"received_minor": 0, "returned_minor": 0}


@pytest.mark.parametrize("rules", [10, limits.NEWEST_RULES])
async def test_nothing_is_due_for_a_cancelled_event(rules):
    """This must hold before the accounts are settled, which pinned old rules postpone."""
    async with a_house(rules_version=rules) as house:
        purchase = await bought(house, 1000)
        assert (await house.organizer.post(f"/v1/events/{purchase['event']}/cancel")).is_success
        (total,) = await items(house.organizer, "/v1/journal/totals")
        assert (total["received_minor"], total["due_minor"]) == (1000, 0)


async def test_a_payment_is_listed_once_with_its_payer():
    """The payment covers two tickets that are later transferred. Paging must not split it."""
    async with a_house() as house:
        purchase, _ = await bought(house, 5000, seats=2), await bought(house, 4000, seats=2)
        body = {"contact": {"name": "Bo", "email": "bo@example.org"}}
        assert (
            await house.organizer.post(f"/v1/registrations/{purchase['id']}/transfer", json=body)
        ).is_success
        page = (await house.organizer.get("/v1/journal/payments?limit=1")).json()
        listed = page["items"] + await items(
            house.organizer, "/v1/journal/payments", cursor=page["next_cursor"]
        )
        payer = person()["contact"]["name"]
        assert [(line["amount_minor"], line["name"]) for line in listed] == [(4000, payer), (5000, payer)]
        assert await items(house.organizer, "/v1/journal/payments", month="2020-01") == []


async def test_the_journal_is_paged_and_filtered():
    async with a_house(partitions=3) as house:
        first_day = local_today().isoformat()
        purchases = [await bought(house, 2500) for _ in range(3)]
        rows = await items(house.organizer)
        assert [row["order"] for row in rows[::2]] == [registration["order"] for registration in purchases]
        page = (await house.organizer.get("/v1/journal?limit=3")).json()
        rest = (await house.organizer.get(f"/v1/journal?limit=3&cursor={page['next_cursor']}")).json()
        assert (page["items"] + rest["items"], rest["next_cursor"]) == (rows, None)
        assert await items(house.organizer, event=purchases[1]["event"]) == rows[2:4]
        assert await items(house.organizer, **{"from": first_day, "to": "2999-01-01"}) == rows
        assert await items(house.organizer, to="2020-01-01") == []


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("/v1/journal?from=yesterday", "invalid_query"),
        ("/v1/journal?to=2031-02-30", "invalid_query"),
        ("/v1/journal?event=", "unknown_event"),
        (f"/v1/journal?cursor={encode_cursor('journal', 'acme', '1.2')}", "bad_cursor"),
        (f"/v1/journal?cursor={encode_cursor('journal', 'other', '1.0.1.0')}", "bad_cursor"),
        ("/v1/journal/totals?month=2031-13", "invalid_query"),
        (f"/v1/journal/payments?cursor={encode_cursor('journal_payments', 'acme', '1.2')}", "bad_cursor"),
        ("/v1/orders/%00", "unknown_order"),
    ],
)
async def test_invalid_parameters_return_the_matching_problem_type(path, expected):
    async with a_house() as house:
        assert problem(await house.organizer.get(path)) == expected


async def test_a_key_sees_only_its_organizer_and_events():
    async with a_house() as house:
        visible, hidden = await bought(house, 2500), await bought(house, 2500)
        key, text = new_api_key("acme", [Scope.READ], house.entropy, house.clock)
        await house.access.add(replace(key, events=frozenset({visible["event"]})))
        limited, foreign = house.client(text), house.client(await house.new_key("read", organizer="other"))
        assert {row["order"] for row in await items(limited)} == {visible["order"]}
        assert (await limited.get(f"/v1/orders/{visible['order']}")).status_code == 200
        (total,) = await items(limited, "/v1/journal/totals")
        (payment,) = await items(limited, "/v1/journal/payments")
        assert (total["received_minor"], payment["registration"]) == (2500, visible["id"])
        for path in ("", "/totals", "/payments"):
            assert await items(foreign, f"/v1/journal{path}") == []
        for client in (limited, foreign):
            assert problem(await client.get(f"/v1/journal?event={hidden['event']}")) == "unknown_event"
            assert problem(await client.get(f"/v1/orders/{hidden['order']}")) == "unknown_order"
            assert problem(await client.get(f"/v1/orders/{hidden['order']}/journal")) == "unknown_order"
