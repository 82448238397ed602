"""The step of the random payment scenarios in which a student leaves a course, and its laws."""

from tests.support.money_stories.laws import Law, Violation
from tests.support.money_stories.player import Player
from tests.support.money_stories.snapshot import Json, pot_balance
from tests.support.money_stories.steps import Chooser, skip_unless


def _price(ticket: Json) -> int:
    return ticket["price"]["amount_minor"]


def _fees(player: Player) -> int:
    return pot_balance(player.snapshot.entries(*player.world.people), "fee")


async def end_ticket(player: Player, choose: Chooser):
    """End a ticket from a day on. Only its price falls, and none of its money becomes a fee."""
    skip_unless(player.setup.has_days)
    actor = choose(actor for actor in player.organizer_actors() if actor.registration.tickets)
    before, fees_before = actor.registration, _fees(player)
    skip_unless(before.data["status"] == "confirmed" and not before.event.cancelled)
    leaders = (ticket for ticket in before.tickets if not ticket.keys() & {"part_of", "slot"})
    ticket = choose(leaders, lambda ticket: ticket["category"])
    days = (await player.read(f"/v1/events/{before.event.id}"))["days"]
    day = choose(day["key"] for day in days[1:])
    player.narrate(f"{actor} ends {ticket['category']} ticket {ticket['number']} from {day} on.")
    body = {"seat": ticket["number"], "from_day": day}
    response = await player.attempt(None, f"{actor.path}/end-ticket", body)
    if not response.ok:
        return None
    for purchase in player.world.purchases:
        purchase.parking_payer = None  # the step `cancel_parking` needs a payment that is still intact
    await player.refresh_snapshot()
    after = player.snapshot.registration(before.id)
    prices = {item["number"]: _price(item) for item in after.data["seats"]}
    reduction = _price(ticket) - prices[ticket["number"]]
    faults = {
        "an early end raises the price": reduction < 0,
        "an early end makes a ticket free": _price(ticket) > len(days) and reduction == _price(ticket),
        "an early end changes other prices": any(
            prices[item["number"]] != _price(item)
            for item in before.data["seats"]
            if item["number"] != ticket["number"]
        ),
        "an early end changes the total by another amount": (
            before.amount("total") - after.amount("total") != reduction
        ),
        "an early end charges a fee": _fees(player) > fees_before and not before.payable,
    }
    return [
        Violation(Law.RETURNS, symptom, str(after.data["payment"]))
        for symptom, is_broken in faults.items()
        if is_broken
    ]
