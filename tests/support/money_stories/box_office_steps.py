"""Box office steps of the random payment scenarios.

Each step sends requests through `player` (as the organizer if the person is None), makes its random choices
with `choose`, and may return invariant violations. `skip_unless` skips a step that is impossible in the
current state. Buyers give an e-mail address, so that later steps can act as them.
"""

from tests.support.money_stories.laws import Law, Violation
from tests.support.money_stories.player import Player
from tests.support.money_stories.steps import Chooser, skip_unless
from tests.support.money_stories.ticket_steps import PURCHASES_MAX, baskets_of
from tests.support.money_stories.world import CashPayment


def _new_scan_id(player: Player) -> dict[str, str]:
    return {"scan_id": f"scan-{len(player.narration):08d}"}


async def sell_at_door(player: Player, choose: Chooser):
    """Sell or reserve tickets, and sometimes undo the sale immediately."""
    skip_unless(player.setup.kind in ("event", "series") and len(player.world.purchases) < PURCHASES_MAX)
    name, basket = choose(player.world.unused_names()[:1]), choose(baskets_of(player))
    # None reserves the tickets without payment. One in four sales is undone.
    paid_by = choose(["at_door", "terminal", "terminal", None])
    is_mistake = choose.one_in(4)
    buyer = player.world.add_person(name)
    path = f"/v1/events/{player.events[0].id}/door-sales"
    # A basket separates tickets with commas, and appends each ticket's add-ons with "+".
    tickets = [
        {"category": key, "addons": [{"category": addon} for addon in addons]}
        for key, *addons in (ticket.split("+") for ticket in basket.split(", "))
    ]
    player.narrate(
        f"{buyer} gets {basket} at the box office ({paid_by or 'reserved'}{', undone' * is_mistake})."
    )
    sale = await player.attempt(
        None, path, {"seats": tickets, "paid_by": paid_by} | buyer.contact | _new_scan_id(player)
    )
    if sale.ok and is_mistake:
        await player.attempt(None, f"{path}/{sale.json['registration']}/undo", _new_scan_id(player))
    elif sale.ok and paid_by:
        player.world.cash.append(CashPayment((buyer,), sale.json["registration"], sale.json["paid_minor"], 0))


async def refund_at_door(player: Player, choose: Chooser):
    actor = choose(actor for actor in player.holder_actors() if actor.registration.amount("paid"))
    tickets = (await player.request(actor.person, "GET", actor.path)).json["registration"]["seats"]
    ticket = choose((ticket for ticket in tickets if ticket.get("ticket")), lambda ticket: ticket["category"])
    player.narrate(f"{actor} returns a {ticket['category']} ticket at the box office.")
    path = f"/v1/events/{actor.registration.event.id}/door-refunds"
    body = {"ticket": ticket["ticket"]} | _new_scan_id(player)
    preview = await player.attempt(None, path, body | {"dry_run": True})
    refund = await player.attempt(None, path, body)
    if not refund.ok:
        return None
    actor.purchase.manual_refunds_minor += refund.json["cash_minor"] + refund.json["terminal_minor"]
    if preview.json != refund.json:
        return [Violation(Law.DECISIONS, "a refund at the door differs from its preview", str(refund.json))]
    return None
