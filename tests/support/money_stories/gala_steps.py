"""Steps of the random payment scenarios with group tickets, donations and used tickets, and their laws."""

from tests.support.money_stories.laws import Law, Violation, Violations
from tests.support.money_stories.money_steps import note_cash
from tests.support.money_stories.player import Player
from tests.support.money_stories.snapshot import Registration, Snapshot
from tests.support.money_stories.steps import Chooser, skip_unless

_CANCELLING_STEPS = ("cancel", "cancel_order", "return_ticket", "cancel_parking", "stranger_cancels")
_SPARE_USED_TICKETS = (*_CANCELLING_STEPS, "refund_at_door", "refund_unused", "claim_refund")
_SPARE_DONATIONS = (
    *("cancel_order", "return_ticket", "refund_at_door", "refund_unused", "refund_percent", "change_ticket"),
    *("cancel_day", "refund_day", "cancel_course", "cancel_slot", "end_ticket"),
)
"""The steps in which nobody chooses to refund a donation."""
_RETAINED = ("price", "fee", "undecided")


async def pay_in_full(player: Player, choose: Chooser):
    actor = choose(actor for actor in player.organizer_actors() if actor.registration.payable)
    order = actor.registration
    player.narrate(f"{actor} takes the whole amount at the door.")
    body = {"amount_minor": order.payable, "source": "at_door"}
    if (await player.attempt(None, f"{actor.path}/payments", body)).ok:
        note_cash(player, order, order.payable)


async def check_in(player: Player, choose: Chooser):
    actor = choose(actor for actor in player.holder_actors() if actor.registration.amount("paid"))
    tickets = (ticket for ticket in actor.registration.tickets if ticket.get("ticket"))
    ticket = choose(tickets, lambda ticket: ticket["category"])
    player.narrate(f"{actor} comes with {ticket['category']} ticket {ticket['number']}.")
    body = {"ticket": ticket["ticket"], "scan_id": f"scan-{len(player.narration):08d}"}
    await player.attempt(None, f"/v1/events/{actor.registration.event.id}/check-ins", body)


async def cancel_order(player: Player, choose: Chooser):
    """Cancel a paid order as the organizer, or as a holder who has paid nothing of it."""
    actor = choose(
        actor
        for actor in (*player.organizer_actors(), *player.holder_actors())
        if actor.registration.tickets and actor.registration.amount("paid")
        if actor.person is None or not player.snapshot.entries(actor.person)
    )
    player.narrate(f"{actor} cancels the order.")
    await player.attempt(actor.person, f"{actor.path}/cancel", {})


async def refund_unused(player: Player, choose: Chooser):
    actor = choose(actor for actor in player.organizer_actors() if actor.registration.amount("paid"))
    event = actor.registration.event
    skip_unless(event in player.occurrences and actor.registration.active)
    player.narrate(f"{actor} cancels the event, and refunds the unused tickets.")
    event.cancelled = (await player.attempt(None, f"/v1/events/{event.id}/cancel")).ok
    await player.attempt(None, f"{actor.path}/money-returns", {"unused": True})


def spared_money_stays(step: str, before: Snapshot, after: Snapshot) -> Violations:
    """Check that a step has released no money of used tickets or donations unless it decides that.

    Money that awaits a decision may pay a debt or offset a chargeback, so such orders are not judged.
    """
    for row in after.journal:
        if row["charge"] and (row["charge"]["category"], row["charge"]["pot"]) == ("gift", "fee"):
            yield Violation(Law.DONATIONS, "a donation becomes a fee", row["registration"])
    for order in before.registrations:
        if order.payable or before.world.disputes:
            continue
        donations = {item["number"] for item in order.active_items if item.get("donation")}
        for law, steps, numbers in (
            (Law.USED, _SPARE_USED_TICKETS, _used_numbers(order)),
            (Law.DONATIONS, _SPARE_DONATIONS, donations),
        ):
            if step in steps and _retained(after, order, numbers) < _retained(before, order, numbers):
                yield Violation(law, f"{step} releases its money", f"{order.holder}: {sorted(numbers)}")


def _used_numbers(order: Registration) -> set[int]:
    """Return the groups of which somebody came, with their add-ons that have no time slot of their own."""
    items = order.data["seats"]
    groups = {item.get("part_of", item["number"]) for item in items if item.get("checked_in_at")}
    people = {item["number"] for item in items if item.get("part_of", item["number"]) in groups}
    return people | {
        item["number"] for item in items if item.get("addon_to") in people and "slot" not in item
    }


def _retained(snapshot: Snapshot, order: Registration, numbers: set[int]) -> int:
    return sum(
        sign * entry["amount_minor"]
        for entry in snapshot.entries(*snapshot.world.people)
        for sign, side in ((1, "to"), (-1, "from"))
        if entry["registration"] == order.id
        and entry[f"{side}_pot"] in _RETAINED
        and entry[f"{side}_seat"] in numbers
    )
