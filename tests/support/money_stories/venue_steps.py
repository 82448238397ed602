"""Steps of the random payment scenarios for reserved seats, time slots and a limited discount code.

Each step sends requests through `player` and makes its random choices with `choose`. `skip_unless` skips a
step that is impossible in the current state.
"""

from tests.support.money_stories.player import HALL_SEATS, LIMITED_CODE, SLOTS, Actor, Player
from tests.support.money_stories.snapshot import Json
from tests.support.money_stories.steps import Chooser, skip_unless
from tests.support.money_stories.ticket_steps import PURCHASES_MAX


def _holder_and_ticket(player: Player, choose: Chooser) -> tuple[Actor, Json]:
    # The organizer acts in one of four cases.
    actors = player.organizer_actors() if choose.one_in(4) else player.holder_actors()
    actor = choose(
        actor
        for actor in actors
        if actor.registration.tickets and actor.registration.event in player.occurrences
    )
    return actor, choose(actor.registration.tickets, lambda ticket: ticket["category"])


async def change_seat(player: Player, choose: Chooser):
    skip_unless("seats" in player.setup.venue)
    (actor, ticket), seat = _holder_and_ticket(player, choose), f"/A/{choose(range(HALL_SEATS)) + 1}"
    player.narrate(f"{actor} moves a {ticket['category']} ticket to seat {seat}.")
    await player.attempt(
        actor.person, f"{actor.path}/spots", {"seats": [{"seat": ticket["number"], "spot": seat}]}
    )


async def change_entry_time(player: Player, choose: Chooser):
    skip_unless("slots" in player.setup.venue)
    actor, ticket = _holder_and_ticket(player, choose)
    slot = choose(slot for slot in SLOTS["entry"] if slot != ticket["slot"])
    player.narrate(f"{actor} moves a {ticket['category']} ticket to {slot}.")
    body = {"seat": ticket["number"], "category": ticket["category"], "slot": slot}
    await player.attempt(actor.person, f"{actor.path}/move", body)


async def book_tour(player: Player, choose: Chooser):
    skip_unless("slots" in player.setup.venue and player.setup.kind != "pass")
    (actor, ticket), slot = _holder_and_ticket(player, choose), choose(SLOTS["tour"])
    player.narrate(f"{actor} adds {slot} to a {ticket['category']} ticket.")
    await player.attempt(
        actor.person, f"{actor.path}/addons", {"seat": ticket["number"], "category": "tour", "slot": slot}
    )


async def cancel_slot(player: Player, choose: Chooser):
    registration = choose(
        (entry for entry in player.snapshot.registrations if entry.active_items), lambda entry: entry.holder
    )
    slot = choose(ticket["slot"] for ticket in registration.active_items if "slot" in ticket)
    for purchase in player.world.purchases:
        # Disable the step `cancel_parking`, which needs a payment that is still intact.
        purchase.parking_payer = None
    player.narrate(f"The organizer cancels {slot} at {registration.event}.")
    await player.attempt(None, f"/v1/events/{registration.event.id}/slots/cancel", {"slots": [slot]})


async def order_with_limited_code(player: Player, choose: Chooser):
    """Order with the limited code, always on the first date because each date counts its own uses."""
    skip_unless("limited code" in player.setup.venue and player.setup.kind in ("event", "series"))
    skip_unless(len(player.world.purchases) < PURCHASES_MAX)
    name, count = choose(player.world.unused_names()[:1]), choose([1, 2])
    tickets = [{"category": "std"} | player.entry_time(choose)] * count
    method = choose(["online", "transfer", "at_door"])
    buyer = player.world.add_person(name)
    player.narrate(f"{buyer} orders {count} std with the limited code, to pay {method}.")
    body = {"contact": buyer.contact, "seats": tickets, "payment": method, "access_code": LIMITED_CODE}
    await player.attempt(buyer, f"/v1/events/{player.events[0].id}/registrations", body)
