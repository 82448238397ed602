"""Steps of the random payment scenarios that check that a refund is as large as its preview said.

For example, if the cancellation dialog says "You get €20 back", then cancelling must release 2,000 cents: the
accounting journal must show that much more as refunded or owed to the buyer.

Each step sends requests through `player`, makes random choices with `choose`, and returns the violations that
it finds. `choose` records each choice under a `label`, for replays. `skip_unless` skips a step that is
impossible in the current state. Amounts are in cents, and `pot_balance` sums the named journal accounts.
"""

import re
from decimal import Decimal

from tests.support.money_stories.laws import Law, Violation
from tests.support.money_stories.player import Player
from tests.support.money_stories.snapshot import Json, Registration, pot_balance
from tests.support.money_stories.steps import Chooser, skip_unless
from tests.support.money_stories.world import Person, euros


def amount_in(page: str, pattern: str) -> int:
    """Return the euro amount that the pattern captures, in cents, or 0 if the page has none."""
    match = re.search(pattern, page)
    return int(Decimal(match[1]) * 100) if match else 0


def compare(action: str, shown: int, released: int) -> list[Violation]:
    """Return a violation if the previewed amount differs from the amount that was actually moved."""
    detail = f"{euros(shown)} was shown, and {euros(released)} moved"
    return (
        [] if shown == released else [Violation(Law.PREVIEWS, f"{action} differs from its preview", detail)]
    )


def _retained(player: Player, *payers: Person) -> int:
    """Return how much of these payers' money (default: everybody's) is neither refunded nor owed to them."""
    return pot_balance(player.snapshot.entries(*payers or player.world.people), "price", "fee", "undecided")


async def _observe_released_amount(player: Player, *payers: Person) -> int:
    """Return the amount that became owed or was refunded since the last snapshot."""
    before = _retained(player, *payers)
    for purchase in player.world.purchases:
        # Disable the step `cancel_parking`, which needs a payment that is still intact.
        purchase.parking_payer = None
    await player.refresh_snapshot()
    return before - _retained(player, *payers)


def _promoted_price(before: Registration, after: Registration) -> int:
    """Return the price of waiting extras that took the freed places. The order's refund pays for them."""
    waiting = {item["number"] for item in before.data["seats"] if item["status"] == "waiting"}
    return sum(
        item["price"]["amount_minor"]
        for item in after.data["seats"]
        if item["number"] in waiting and item["status"] in ("active", "held")
    )


async def return_ticket(player: Player, choose: Chooser):
    """Cancel one ticket, either as its holder after reading the dialog or as the organizer."""
    # The organizer acts in one of four cases.
    actors = player.organizer_actors() if choose.one_in(4) else player.holder_actors()
    actor = choose(actor for actor in actors if len(actor.registration.tickets) > 1)
    before = player.snapshot.registration(actor.registration.id)
    person = actor.person  # None for the organizer
    skip_unless(not before.event.cancelled)
    ticket = choose(before.tickets, label=lambda ticket: ticket["category"])
    option_html = ""
    if person:
        # The dialog has one option for each ticket, which states the ticket's refund.
        page = await player.request(person, "GET", f"/r/{actor.ref}/cancel")
        options = page.content.decode().split('<div class="option">')
        field = f'name="seat" value="{ticket["number"]}"'
        option_html = choose((text for text in options if field in text), label=lambda _: "its option")
    player.narrate(f"{actor} returns a {ticket['category']} ticket.")
    if not (await player.attempt(person, f"{actor.path}/cancel", {"seat": ticket["number"]})).ok:
        return None
    disputed_before = pot_balance(player.snapshot.entries(before.holder), "disputed")
    released = await _observe_released_amount(player, before.holder)
    violations = []
    # Money that has moved to the account for chargeback disputes is not refunded.
    released -= pot_balance(player.snapshot.entries(before.holder), "disputed") - disputed_before
    after = player.snapshot.registration(before.id)
    prices = {ticket["number"]: ticket["price"] for ticket in before.tickets}
    if option_html:
        shown = amount_in(option_html, r"You get €([\d.]+) back")
        violations += compare("a return", max(0, shown - _promoted_price(before, after)), released)
    elif any(ticket["price"] != prices[ticket["number"]] for ticket in after.tickets):
        violations.append(Violation(Law.RETURNS, "the organizer's cancellation reprices", ""))
    if after.amount("total") > before.amount("total") or after.payable > before.payable:
        violations.append(Violation(Law.RETURNS, "a return costs money", str(after.data["payment"])))
    return violations


async def refund_day(player: Player, choose: Chooser):
    """Cancel one day of a course with a refund, as the organizer."""
    skip_unless(player.setup.has_days and _retained(player))
    path = f"/v1/events/{player.events[0].id}"
    day = choose(day["key"] for day in (await player.read(path))["days"][1:] if not day["cancelled"])
    impact = await player.read(f"{path}/days/{day}/impact")
    shown = impact["refund_minor"] + impact["slots_refund_minor"]
    player.narrate(f"The organizer cancels {day}, and refunds {euros(shown)}.")
    response = await player.attempt(person=None, path=f"{path}/days/{day}/cancel", body={"refund": True})
    expected = shown if response.ok else 0
    return compare("cancelling a day", expected, await _observe_released_amount(player))


async def cancel_course(player: Player, _choose: Chooser):
    """Cancel a course and refund its remaining days.

    Both the cancellation and the refund job have previews.
    """
    event = player.events[0]
    skip_unless(player.setup.has_days and not event.cancelled and _retained(player))
    impact = await player.read(f"/v1/events/{event.id}/cancellation-impact")
    skip_unless(impact["from_day"])
    player.narrate(f"The organizer cancels the course, and refunds it from {impact['from_day']} on.")
    event.cancelled = (await player.request_ok("POST", f"/v1/events/{event.id}/cancel")).ok
    await player.settle()
    shown = await _run_action(player, {"action": "return_money", "from_day": impact["from_day"]})
    released = await _observe_released_amount(player)
    # `unsent_minor` is owed too, but is held back because of a chargeback or a failed refund.
    suggested = impact["refund_minor"] + impact["unsent_minor"]
    return compare("cancelling a course", suggested, released) + compare("a job", shown, released)


async def refund_everybody(player: Player, choose: Chooser):
    """Refund either a percentage to everybody or, if `percent` is 0, all cancelled tickets in full.

    A full refund requires that nothing is owed yet, since its preview includes such sums.
    """
    skip_unless(_retained(player))
    percent = choose([0, 25, 33])
    skip_unless(percent or not pot_balance(player.snapshot.entries(*player.world.people), "owed"))
    player.narrate(
        f"The organizer refunds everybody {f'{percent} %' if percent else 'their cancelled tickets'}."
    )
    body = {"action": "return_part", "percent": percent} if percent else {"action": "return_money"}
    return compare(body["action"], await _run_action(player, body), await _observe_released_amount(player))


async def _run_action(player: Player, body: Json) -> int:
    """Run a bulk action, repeat it for skipped orders, and return the refund that its preview showed."""
    job = (await player.request_ok("POST", f"/v1/events/{player.events[0].id}/actions", body)).json
    await player.settle()
    preview = await player.read(f"/v1/jobs/{job['id']}")
    await player.request_ok("POST", f"/v1/jobs/{job['id']}/begin")
    await player.settle()
    report = await player.read(f"/v1/jobs/{job['id']}/report")
    skipped = [row["registration"] for row in report["items"] if row["result"] == "changed"]
    if skipped and "people" not in body:
        player.narrate("The organizer repeats the action for the orders that changed after the preview.")
        await _run_action(player, body | {"people": {"registrations": ",".join(skipped)}})
    return preview.get("give_back_minor", 0) + preview.get("unsent_minor", 0)
