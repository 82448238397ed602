"""Steps of the random payment scenarios for approvals, draws (lotteries), waitlists and overdue transfers.

Each step sends requests through `player`, makes its random choices with `choose`, and may return invariant
violations. `skip_unless` skips a step that is impossible in the current state. A request whose sender is None
comes from the organizer.
"""

import re
from datetime import timedelta
from urllib.parse import urlencode

from tests.support.money_stories.player import DRAW_DAYS, Actor, Player
from tests.support.money_stories.previews import amount_in, compare
from tests.support.money_stories.steps import Chooser, skip_unless
from tests.support.money_stories.ticket_steps import PURCHASES_MAX

PARTIES = ("std", "std std", "std std", "kid kid std", "vip std kid")
"""The orders to choose from, as space-separated ticket type keys."""


async def order_party(player: Player, choose: Chooser):
    """Place an order, confirm the address if needed, and compare the price with the checkout page."""
    skip_unless(len(player.world.purchases) < PURCHASES_MAX)
    event = player.events[0]
    # Take the next unused name. Passing it through `choose` records it for replays.
    name = choose(player.world.unused_names()[:1])
    skip_unless(not event.cancelled)
    tickets = choose(PARTIES).split()
    method = choose(["online", "transfer", "transfer", "at_door"])
    # One in three buyers requests an invoice.
    with_invoice = choose.one_in(3)
    entry_time = player.entry_time(choose)
    buyer = player.world.add_person(name)
    buyer.purchase.invoice_requested = with_invoice
    query = urlencode({f"n.{key}": tickets.count(key) for key in tickets} | entry_time)
    page = await player.request(buyer, "GET", f"/e/{event.id}?{query}&step=details")
    player.narrate(
        f"{buyer} orders {', '.join(tickets)}, to pay {method}{', with an invoice' * with_invoice}."
    )
    body = {
        "contact": buyer.contact,
        "payment": method,
        "seats": [{"category": key} | entry_time for key in tickets],
    }
    body |= {"invoice": buyer.company} if with_invoice else {}
    response = await player.attempt(buyer, f"/v1/events/{event.id}/registrations", body)
    if not response.ok:
        return None
    order = response.json["registration"]
    if order["status"] == "unverified":
        await player.settle()
        # Find the confirmation code in the texts that the buyer has received (`sightings`).
        mails = "".join(seen.text for seen in player.sightings if seen.address in buyer.addresses)
        code = {"mail_code": re.search(r"code=([\w-]+)", mails)[1]}
        await player.attempt(buyer, f"/v1/registrations/{response.json['link']}/confirm", code)
    charged = sum(ticket["price"]["amount_minor"] for ticket in order["seats"])
    return compare("an order", amount_in(page.content.decode(), r'id="total"[^>]*>€([\d.]+)'), charged)


def _with_status(player: Player, status: str) -> list[Actor]:
    return [actor for actor in player.organizer_actors() if actor.registration.data["status"] == status]


async def answer_application(player: Player, choose: Chooser):
    actor = choose(_with_status(player, "applied"))
    decision = "decline" if choose.one_in(5) else "approve"
    player.narrate(f"{actor} {decision}s the application.")
    await player.attempt(None, f"{actor.path}/{decision}", {})


async def await_draw(player: Player, _choose: Chooser):
    skip_unless(player.transport.can_skip_time and _with_status(player, "entered"))
    player.narrate("The draw takes place.")
    player.transport.skip(timedelta(days=DRAW_DAYS, hours=1))


async def add_capacity(player: Player, _choose: Chooser):
    skip_unless(_with_status(player, "waitlisted"))
    player.narrate("The organizer adds seats for the waitlist.")
    await player.attempt(None, f"/v1/events/{player.events[0].id}", player.capacity_settings(99), "PATCH")


async def pass_week(player: Player, _choose: Chooser):
    skip_unless(player.transport.can_skip_time)
    player.narrate("A week passes.")
    player.transport.skip(timedelta(days=7, hours=1))


async def release_overdue(player: Player, choose: Chooser):
    actor = choose(actor for actor in player.organizer_actors() if "overdue_since" in actor.registration.data)
    player.narrate(f"{actor} releases the overdue reservation.")
    await player.attempt(None, f"{actor.path}/release", {})
