"""What becomes of imported people later: when time passes, and when they take another date."""

from __future__ import annotations

import json
from datetime import timedelta

import pytest

from tests.support.money_stories.in_process import run_in_process
from tests.support.money_stories.player import PRICES, Player, Setup


async def imported(transport, kind, query):
    """A player whose organizer has imported one person."""
    player = Player(transport, Setup(kind, "100 % refund", 120, 14), 1)
    await player.set_up()
    row = {
        "contact": player.world.add_person("Ada").contact,
        "seats": [{"category": "std"}],
        "payment": "transfer",
    }
    await player.require(
        "POST", f"/v1/events/{player.events[0].id}/imports?{query}", json.dumps(row).encode()
    )
    await player.observe()
    return player


@pytest.mark.parametrize(
    ("query", "status"),
    [
        ("", "expired"),
        ("&arrangement=pay_later", "confirmed"),
        ("&arrangement=paid_elsewhere", "confirmed"),
    ],
)
def test_an_import_without_mail_causes_none_later(query, status):
    """No reminder to pay, and no mail about a hold that nobody knew of."""

    async def scenario(transport):
        player = await imported(transport, "event", f"mail=false{query}")
        for _ in range(8):
            transport.skip(timedelta(days=3))
            await player.observe()
        return [entry.data["status"] for entry in player.snapshot.registrations], player.sightings

    assert run_in_process(1, scenario) == ([status], [])


@pytest.mark.parametrize(("arrangement", "due_minor"), [("paid_elsewhere", 0), ("pay_later", PRICES["std"])])
def test_an_arrangement_goes_along_to_another_date(arrangement, due_minor):
    """The new date is confirmed, and costs what the old one did."""

    async def scenario(transport):
        player = await imported(transport, "series", f"arrangement={arrangement}")
        (old,) = player.snapshot.registrations
        await player.require(
            "POST", f"/v1/registrations/{old.id}/other-dates", {"event": player.events[1].id}
        )
        (new,) = (entry for entry in (await player.observe()).registrations if entry.active)
        return new.event.label, new.data["status"], new.seats[0].get("arrangement"), new.amount("due")

    assert run_in_process(1, scenario) == ("date 2", "confirmed", arrangement, due_minor)
