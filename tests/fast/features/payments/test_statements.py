"""Tests of the balances and payment lists that the API and the console show to organizers and ticket holders.

Amounts are in cents, and a negative amount due is owed to the buyer. Money is "undecided" until the organizer
keeps or refunds it. In requests, `seat` is a ticket's number, `move` changes its ticket type (`category`),
and `mistaken` reverses a payment. A link is the holder's access token.
"""

from datetime import timedelta

import pytest

from tests.support.console.browsing import running_console
from tests.support.payments.transfers import TRANSFER_PAYMENT, begin_bank_refund
from tests.support.platform import local_today, new_idempotency_key, order_body, running_platform
from tests.support.registrations.history import record_mail_notices
from tests.support.series.date_changes import create_rebookable_series, submit_date_change

pytestmark = pytest.mark.extended

BOB = {"name": "Bob", "email": "bob@example.org"}
PRICES = {"std": 4000, "vip": 7000, "kid": 2000}
HALF_REFUND_TERMS = {"refund_steps": [{"hours": 24, "percent": 50}]}


async def open_event(platform, **changes):
    ticket_types = [
        {"key": key, "pools": ["main"], "price": {"amount_minor": minor, "currency": "EUR"}}
        for key, minor in PRICES.items()
    ]
    event = await platform.open_event(**TRANSFER_PAYMENT | changes)
    changed = await platform.organizer.patch(f"/v1/events/{event}", json={"categories": ticket_types})
    assert changed.is_success, changed.text
    return event


async def post_action(platform, ref, action, **body):
    """Post an action as the organizer, or as the holder if `ref` is a link, and return the registration."""
    client = platform.organizer if ref.startswith("reg_") else platform.public
    response = await client.post(
        f"/v1/registrations/{ref}/{action}", json=body, headers={"idempotency-key": new_idempotency_key()}
    )
    assert response.status_code == 200, response.text
    return response.json()["registration"]


async def create_order(platform, event, tickets=1, ticket_type="std", *, paid=True):
    """Register Ada and return the registration's id and link."""
    body = (
        await platform.register(event, order_body("Ada", tickets, ticket_type, payment="transfer"))
    ).json()
    registration = body["registration"]
    if paid:
        await post_action(
            platform,
            registration["id"],
            "payments",
            amount_minor=PRICES[ticket_type] * tickets,
            reference="Ada's",
        )
    return registration["id"], body["link"]


async def get_registration(platform, ref):
    return (await platform.organizer.get(f"/v1/registrations/{ref}")).json()["registration"]


async def get_items(platform, path):
    return (await platform.organizer.get(path)).json()["items"]


def amounts(registration):
    """Return the non-zero amounts by name, without the `_minor` suffix."""
    payment = registration["payment"]
    return {
        name.removesuffix("_minor"): minor
        for name, minor in payment.items()
        if name.endswith("_minor") and minor
    }


async def test_instalments_with_one_reference_are_listed_on_their_own_days():
    """A reversal without a payment id applies to the newest instalment."""
    async with running_platform() as platform:
        event = await open_event(platform)
        ada, _ = await create_order(platform, event, paid=False)
        days = [(local_today() - timedelta(days=ago)).isoformat() for ago in (40, 5)]
        for day in days:
            await post_action(platform, ada, "payments", amount_minor=2000, reference="rate", day=day)
        rows = await get_items(platform, f"/v1/events/{event}/payments")
        assert [(row["day"], row["amount_minor"]) for row in rows] == [(days[1], 2000), (days[0], 2000)]
        payment = (await get_registration(platform, ada))["payment"]
        assert [money["id"] for money in payment["money"]] == [rows[1]["id"], rows[0]["id"]]
        assert payment["reversible_minor"] == 2000

        too_much = {"amount_minor": -2001, "mistaken": True}
        refused = await platform.organizer.post(f"/v1/registrations/{ada}/payments", json=too_much)
        assert refused.status_code == 422
        await post_action(platform, ada, "payments", amount_minor=-2000, mistaken=True)
        assert [row["day"] for row in await get_items(platform, f"/v1/events/{event}/payments")] == days[:1]
        history = await get_items(platform, f"/v1/registrations/{ada}/history")
        movements = [
            (entry.get("reason"), entry["amount_minor"]) for entry in history if "amount_minor" in entry
        ]
        assert movements == [("mistaken", -2000), (None, 2000), (None, 2000)]


@pytest.mark.parametrize(
    ("terms", "expected"),
    [
        ({"returning": False}, {"total": 7000, "fee": 5000}),
        (HALF_REFUND_TERMS, {"total": 4500, "fee": 2500, "due": -2500, "refund": 2500}),
        ({}, {"total": 2000, "due": -5000, "refund": 5000, "undecided": 5000}),
    ],
)
async def test_a_change_to_a_cheaper_ticket_follows_the_refund_terms(terms, expected):
    """The difference is a fee, is refunded in part, or waits for the organizer."""
    async with running_platform() as platform:
        _, link = await create_order(platform, await open_event(platform, **terms), ticket_type="vip")
        assert amounts(await post_action(platform, link, "move", seat=1, category="kid")) == expected | {
            "paid": 7000
        }


@pytest.mark.parametrize(
    ("action", "expected", "texts"),
    [
        ("keep", {"total": 7000, "fee": 5000}, ("includes a fee of €50", "Money kept: €50")),
        (
            "return",
            {"total": 2000, "due": -5000, "refund": 5000},
            ("€50 to refund", "Refund granted: €50"),
        ),
    ],
)
async def test_organizer_keeps_or_refunds_the_price_difference(action, expected, texts):
    async with running_console() as (platform, _, sign_in):
        event = await open_event(platform)
        ada, link = await create_order(platform, event, ticket_type="vip")
        await post_action(platform, link, "move", seat=1, category="kid")
        owner = await sign_in()
        path = f"/console/events/{event}/people/{ada}"
        text = await owner.open(path)
        assert "Refund €50, or keep it?" in text
        assert "Grant refund" in text
        assert "Create refund file" not in text
        await owner.send({"action": action, "sure": "yes"})
        assert amounts(await get_registration(platform, link)) == expected | {"paid": 7000}
        await record_mail_notices(platform)
        text = await owner.open(path)
        assert all(part in text for part in texts)


async def test_a_transferred_ticket_takes_only_its_own_money():
    """The buyer's debt stays with her, and her payment is still listed once."""
    async with running_platform() as platform:
        event = await open_event(platform)
        ada, link = await create_order(platform, event, 2)
        await post_action(platform, ada, "move", seat=1, category="vip")
        await post_action(platform, link, "transfer", seat=2, contact=BOB)
        people = await get_items(platform, f"/v1/events/{event}/registrations")
        assert {row["contact"]["name"]: row["payment"]["due_minor"] for row in people} == {
            "Ada": 3000,
            "Bob": 0,
        }
        assert len({row["order"] for row in people}) == 2
        rows = await get_items(platform, f"/v1/events/{event}/payments")
        assert [(row["name"], row["amount_minor"]) for row in rows] == [("Ada", 8000)]
        (money,) = (await get_registration(platform, people[1]["id"]))["payment"]["money"]
        assert money["id"] == rows[0]["id"]
        assert money["amount_minor"] == 4000
        assert money["paid_by"]["name"] == "Ada"


async def test_a_new_holder_sees_nothing_of_the_buyers_fee_and_refund():
    """Ada pays €120 and cancels one ticket for a €20 fee.

    She has received €5 of her €20 refund when Bob takes over. His cancellation adds €20 to the €15 owed to
    her.
    """
    async with running_console() as (platform, _, sign_in):
        event = await open_event(platform, **HALF_REFUND_TERMS)
        ada, link = await create_order(platform, event, 3)
        await post_action(platform, link, "cancel", seat=3)
        await post_action(platform, ada, "payments", amount_minor=-500, reference="to Ada")
        await post_action(platform, link, "transfer", contact=BOB)
        bobs_link = platform.service.foundation.signer.link(ada, holder=2)
        holder_view = await get_registration(platform, bobs_link)
        assert (amounts(holder_view), holder_view["external_ref"]) == ({"total": 8000, "paid": 8000}, None)
        assert "order" not in holder_view
        assert amounts(await get_registration(platform, ada)) == {
            "reversible": 11500,
            "total": 10_000, "fee": 2000, "paid": 11_500, "returned": 500, "due": -1500, "refund": 1500,
            "previous_holders": 1500,
        }  # fmt: skip
        assert amounts(await post_action(platform, bobs_link, "cancel", seat=2)) == {
            "total": 4000,
            "paid": 4000,
        }
        owner = await sign_in()
        assert "€35 belongs to Ada" in await owner.open(f"/console/events/{event}/people/{ada}")

        for email, expected in ((BOB["email"], []), (order_body("Ada")["contact"]["email"], [3500])):
            erased = await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": email})
            assert [refund["amount_minor"] for refund in erased.json().get("not_returned", ())] == expected


async def test_nothing_is_due_for_a_cancelled_event():
    async with running_platform() as platform:
        event = await open_event(platform)
        ada, link = await create_order(platform, event, paid=False)

        async def due():
            (row,) = await get_items(platform, f"/v1/events/{event}/registrations")
            summary = (await platform.organizer.get(f"/v1/events/{event}/summary")).json()
            balances = [
                view["payment"]
                for view in (
                    await get_registration(platform, ada),
                    await get_registration(platform, link),
                    row,
                )
            ]
            return {balance["due_minor"] for balance in (*balances, summary["payments"])}

        assert await due() == {4000}
        assert (await platform.organizer.post(f"/v1/events/{event}/cancel")).is_success
        assert await due() == {0}


async def test_refund_in_progress_cannot_also_be_recorded_manually():
    async with running_console() as (platform, _, sign_in):
        event = await open_event(platform)
        ada, _ = await create_order(platform, event)
        await post_action(platform, ada, "payments", amount_minor=500)
        history = await get_items(platform, f"/v1/registrations/{ada}/history")
        await begin_bank_refund(platform, ada, 500)
        assert await get_items(platform, f"/v1/registrations/{ada}/history") == history
        text = await (await sign_in()).open(f"/console/events/{event}/people/{ada}")
        assert "Being refunded" in text
        assert "Record refund" not in text
        refused = await platform.organizer.post(
            f"/v1/registrations/{ada}/payments", json={"amount_minor": -500}
        )
        assert (refused.status_code, refused.json()["refusal"]) == (409, "refund_in_progress")


async def test_a_payment_stays_listed_once_after_a_rebooking():
    async with running_platform() as platform:
        ticket_types = [{"key": "std", "price": {"amount_minor": PRICES["std"]}}]
        _, events = await create_rebookable_series(platform, categories=ticket_types, **TRANSFER_PAYMENT)
        ada, link = await create_order(platform, events[0])
        assert (await submit_date_change(platform, link, events[1])).status_code == 303
        listed = [await get_items(platform, f"/v1/events/{event}/payments") for event in events[:2]]
        assert [[row["amount_minor"] for row in rows] for rows in listed] == [[4000], []]
        summary = (await platform.organizer.get(f"/v1/events/{events[1]}/summary")).json()
        assert summary["payments"]["paid_minor"] == 4000
        history = await get_items(platform, f"/v1/registrations/{ada}/history")
        movements = [
            (entry.get("reason"), entry["amount_minor"]) for entry in history if "amount_minor" in entry
        ]
        assert movements == [("date_changed", -4000), (None, 4000)]


async def test_manual_and_door_reversals_are_listed():
    async with running_platform() as platform:
        event = await open_event(platform)
        ada, _ = await create_order(platform, event)
        await post_action(platform, ada, "payments", amount_minor=-500)
        door = platform.client(await platform.new_key("door"))
        cash = {"registration": ada, "amount_minor": 500}
        for body, due_minor in ((cash | {"scan_id": "a"}, 0), (cash | {"scan_id": "b", "undo": True}, 500)):
            response = await door.post(f"/v1/events/{event}/door-payments", json=body)
            assert response.json().get("due_minor") == due_minor, response.text
        sales = f"/v1/events/{event}/door-sales"
        sale = {"seats": [{"category": "std"}], "scan_id": "c", "paid_by": "at_door", "check_in": True}
        sold = (await door.post(sales, json=sale)).json()
        response = await door.post(f"{sales}/{sold['registration']}/undo", json={"scan_id": "d"})
        assert amounts(await get_registration(platform, response.json()["registration"])) == {}
        assert [row["amount_minor"] for row in await get_items(platform, f"/v1/events/{event}/payments")] == [
            -500,
            4000,
        ]
