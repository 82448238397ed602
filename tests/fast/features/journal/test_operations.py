"""Tests of the API routes for orders and the money journal.

The journal has a row for each charge (an amount owed) and each entry (a movement of money), so a paid ticket
has two rows. The snapshots were left by rules 10, which predate the journal and whose data is converted.
"""

import pytest

from tests.support.journal import platform_journal_problems
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import local_today, order_body, running_platform
from veltrix.foundation.web.authentication import new_api_key
from veltrix.foundation.web.cursors import encode_cursor
from veltrix.ports.access import Scope


async def register_and_pay(platform, paid_minor, tickets=1):
    """Register for a new event at 25.00 per ticket, record a payment, and return the registration."""
    event = await platform.open_event(**TRANSFER_PAYMENT)
    created = (await platform.register(event, order_body(tickets=tickets, payment="transfer"))).json()[
        "registration"
    ]
    response = await platform.organizer.post(
        f"/v1/registrations/{created['id']}/payments", json={"amount_minor": paid_minor}
    )
    assert response.status_code == 200, response.text
    return (await platform.organizer.get(f"/v1/registrations/{created['id']}")).json()["registration"]


async def get_items(client, path="/v1/journal", **params):
    response = await client.get(path, params=params)
    assert response.status_code == 200, response.text
    return response.json()["items"]


def problem_type(response):
    return response.json()["type"].rpartition(":")[2]


async def assert_order_is_underpaid(platform, purchase):
    order = (await platform.organizer.get(f"/v1/orders/{purchase['order']}?consistency=strong")).json()
    assert (order["total_minor"], order["paid_minor"], order["due_minor"]) == (2500, 1000, 1500)
    assert order["registrations"] == [{"id": purchase["id"], "event": purchase["event"], "status": "held"}]
    charge, entry = await get_items(platform.organizer, f"/v1/orders/{purchase['order']}/journal")
    assert (charge["amount_minor"], charge["currency"], charge["entry"]) == (2500, "EUR", None)
    assert charge["charge"] == {"seat": 1, "category": "std", "pot": "price", "tax_bp": 0}
    assert entry["amount_minor"] == 1000
    assert entry["charge"] is None
    assert entry["entry"]["kind"] == "payment"
    assert entry["entry"]["payment"] == order["payments"][0]["id"]


async def test_order_shows_totals_and_journal_rows_right_after_a_payment():
    async with running_platform() as platform:
        purchase, _ = await register_and_pay(platform, 1000), await register_and_pay(platform, 2500)
        await assert_order_is_underpaid(platform, purchase)


async def test_an_order_shows_a_registration_for_a_cancelled_event_as_cancelled():
    async with running_platform() as platform:
        purchase = await register_and_pay(platform, 2500)
        assert (await platform.organizer.post(f"/v1/events/{purchase['event']}/cancel")).is_success
        order = (await platform.organizer.get(f"/v1/orders/{purchase['order']}?consistency=strong")).json()
        assert [registration["status"] for registration in order["registrations"]] == ["cancelled"]


async def test_an_order_keeps_a_transferred_ticket():
    async with running_platform() as platform:
        purchase = await register_and_pay(platform, 5000, tickets=2)
        body = {"seat": 2, "contact": {"name": "Bo", "email": "bo@example.org"}}
        assert (
            await platform.organizer.post(f"/v1/registrations/{purchase['id']}/transfer", json=body)
        ).is_success
        order = (await platform.organizer.get(f"/v1/orders/{purchase['order']}")).json()
        assert order["total_minor"] == 5000
        assert order["paid_minor"] == 5000
        assert len(order["registrations"]) == 2


async def assert_totals_of_three_orders(platform, underpaid):
    (total,) = await get_items(platform.organizer, "/v1/journal/totals")
    assert (total["received_minor"], total["returned_minor"], total["due_minor"]) == (6500, 700, 1500)
    for listed in total["events"]:
        summary = (await platform.organizer.get(f"/v1/events/{listed['event']['id']}/summary")).json()
        for name in ("due_minor", "refund_minor"):
            assert listed[name] == summary["payments"][name]
    assert total["refund_minor"] == sum(listed["refund_minor"] for listed in total["events"]) >= 500
    assert total["events"][-1]["event"]["id"] == underpaid["event"]
    (past,) = await get_items(platform.organizer, "/v1/journal/totals", month="2020-01")
    assert past == total | {"received_minor": 0, "returned_minor": 0}


async def test_journal_totals_match_the_event_summaries():
    """One order is underpaid, one is overpaid, and one is cancelled and partly refunded."""
    async with running_platform() as platform:
        underpaid, _, cancelled = [await register_and_pay(platform, minor) for minor in (1000, 3000, 2500)]
        path = f"/v1/registrations/{cancelled['id']}"
        assert (await platform.organizer.post(f"{path}/cancel")).is_success
        assert (await platform.organizer.post(f"{path}/payments", json={"amount_minor": -700})).is_success
        await assert_totals_of_three_orders(platform, underpaid)


async def test_orders_of_rules_10_have_the_same_rows_and_totals():
    """The snapshot has the three orders of the previous test."""
    async with running_platform(snapshot="journal/three-orders") as platform:
        await assert_order_is_underpaid(platform, platform.recorded["underpaid"])
        await assert_totals_of_three_orders(platform, platform.recorded["underpaid"])
        assert await platform_journal_problems(platform) == []


async def test_nothing_is_due_for_a_cancelled_event():
    """Nothing is due even before the charges are reversed."""
    async with running_platform() as platform:
        purchase = await register_and_pay(platform, 1000)
        assert (await platform.organizer.post(f"/v1/events/{purchase['event']}/cancel")).is_success
        (total,) = await get_items(platform.organizer, "/v1/journal/totals")
        assert (total["received_minor"], total["due_minor"]) == (1000, 0)


async def test_nothing_is_due_for_an_event_that_was_cancelled_under_rules_10():
    """An order had paid 10.00. Without processing, its charge is never reversed."""
    async with running_platform(snapshot="journal/cancelled-event", deciding=False) as platform:
        (total,) = await get_items(platform.organizer, "/v1/journal/totals")
        assert (total["received_minor"], total["due_minor"]) == (1000, 0)


async def test_a_payment_is_listed_once_with_its_payer():
    """The payment covers two tickets that are later transferred. Paging must not split it."""
    async with running_platform() as platform:
        purchase = await register_and_pay(platform, 5000, tickets=2)
        _ = await register_and_pay(platform, 4000, tickets=2)
        body = {"contact": {"name": "Bo", "email": "bo@example.org"}}
        assert (
            await platform.organizer.post(f"/v1/registrations/{purchase['id']}/transfer", json=body)
        ).is_success
        page = (await platform.organizer.get("/v1/journal/payments?limit=1")).json()
        listed = page["items"] + await get_items(
            platform.organizer, "/v1/journal/payments", cursor=page["next_cursor"]
        )
        payer = order_body()["contact"]["name"]
        assert [(line["amount_minor"], line["name"]) for line in listed] == [(4000, payer), (5000, payer)]
        assert await get_items(platform.organizer, "/v1/journal/payments", month="2020-01") == []


async def test_the_journal_is_paged_and_filtered():
    async with running_platform(partitions=3) as platform:
        first_day = local_today().isoformat()
        purchases = [await register_and_pay(platform, 2500) for _ in range(3)]
        rows = await get_items(platform.organizer)
        assert [row["order"] for row in rows[::2]] == [registration["order"] for registration in purchases]
        page = (await platform.organizer.get("/v1/journal?limit=3")).json()
        rest = (await platform.organizer.get(f"/v1/journal?limit=3&cursor={page['next_cursor']}")).json()
        assert (page["items"] + rest["items"], rest["next_cursor"]) == (rows, None)
        assert await get_items(platform.organizer, event=purchases[1]["event"]) == rows[2:4]
        assert await get_items(platform.organizer, **{"from": first_day, "to": "2999-01-01"}) == rows
        assert await get_items(platform.organizer, to="2020-01-01") == []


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
    async with running_platform() as platform:
        assert problem_type(await platform.organizer.get(path)) == expected


async def test_a_key_sees_only_its_organizer_and_events():
    async with running_platform() as platform:
        visible, hidden = await register_and_pay(platform, 2500), await register_and_pay(platform, 2500)
        key, key_secret = new_api_key("acme", [Scope.READ], platform.entropy, platform.clock)
        platform.add_member_key(key, {visible["event"]})
        single_event_client = platform.client(key_secret)
        other_organizer = platform.client(await platform.new_key("read", organizer="other"))
        assert {row["order"] for row in await get_items(single_event_client)} == {visible["order"]}
        assert (await single_event_client.get(f"/v1/orders/{visible['order']}")).status_code == 200
        (total,) = await get_items(single_event_client, "/v1/journal/totals")
        (payment,) = await get_items(single_event_client, "/v1/journal/payments")
        assert (total["received_minor"], payment["registration"]) == (2500, visible["id"])
        for path in ("", "/totals", "/payments"):
            assert await get_items(other_organizer, f"/v1/journal{path}") == []
        for client in (single_event_client, other_organizer):
            assert problem_type(await client.get(f"/v1/journal?event={hidden['event']}")) == "unknown_event"
            assert problem_type(await client.get(f"/v1/orders/{hidden['order']}")) == "unknown_order"
            assert problem_type(await client.get(f"/v1/orders/{hidden['order']}/journal")) == "unknown_order"
