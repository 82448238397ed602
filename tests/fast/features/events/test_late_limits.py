"""A ticket type without orders can get a new pool after its event has opened."""

import pytest

from tests.support.domain.partition import event_spec, make_ticket_type, partition_with_rules
from tests.support.platform import EVENT, order_body, running_platform
from veltrix.domain.commands import ChangeEvent
from veltrix.domain.events.event import PoolSpec
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace


@pytest.mark.parametrize(
    ("ordered", "pools", "is_accepted"),
    [
        ([], ["main", "own"], True),
        (["vip"], ["main", "own"], True),
        (["std"], ["main", "own"], False),
        (["vip", "std"], ["main", "own"], False),  # the second order waits
        ([], ["own"], False),
    ],
)
async def test_only_an_unordered_type_gets_another_pool(ordered, pools, is_accepted):
    async with running_platform() as platform:
        event = await platform.open_event()
        for ticket_type in ordered:
            (await platform.register(event, order_body(ticket_type, 2, ticket_type))).raise_for_status()
        standard, vip = EVENT["categories"]
        patch = {
            "pools": [*EVENT["pools"], {"key": "own", "capacity": 1}],
            "categories": [standard | {"pools": pools}, vip | {"pools": ["main"]}],
        }
        response = await platform.organizer.patch(f"/v1/events/{event}", json=patch)
        assert response.is_success if is_accepted else "fixed once published" in response.text


async def test_a_late_limit_holds_for_a_type_whose_orders_were_cancelled():
    async with running_platform() as platform:
        event = await platform.open_event()
        order = (await platform.register(event)).json()["registration"]["id"]
        (await platform.organizer.post(f"/v1/registrations/{order}/cancel", json={})).raise_for_status()
        standard, vip = EVENT["categories"]
        patch = {
            "pools": [*EVENT["pools"], {"key": "own", "capacity": 1}],
            "categories": [standard | {"pools": ["main", "own"]}, vip | {"pools": ["main"]}],
        }
        (await platform.organizer.patch(f"/v1/events/{event}", json=patch)).raise_for_status()
        orders = [(await platform.register(event, order_body(name))).json() for name in ("Bo", "Cy")]
        assert [order["registration"]["status"] for order in orders] == ["confirmed", "waitlisted"]


@pytest.mark.parametrize(("is_overtaken", "refusal"), [(False, None), (True, Refusal.VERSION_CONFLICT)])
def test_the_rules_refuse_a_limit_that_an_order_has_overtaken(is_overtaken, refusal):
    partition, spec = partition_with_rules(), event_spec()
    event = partition.create(spec)
    limited = replace(
        spec, pools=(*spec.pools, PoolSpec("own", 1)), ticket_types=(make_ticket_type("std", "main", "own"),)
    )
    change = ChangeEvent(
        limited, partition.event(event).version, unordered_before_seq=partition.state.next_seq
    )
    if is_overtaken:
        partition.registered(event, "std")
    assert partition.submit(change, event).decision.refusal is refusal
