"""Steps of the random payment scenarios that order, cancel, transfer and rebook tickets, and use passes.

Each step sends requests through `player` (as the organizer if the person is None), makes its random choices
with `choose`, and may return invariant violations. `skip_unless` skips a step that is impossible in the
current state.
"""

import json
import re
from collections.abc import Sequence

from tests.support.money_stories.laws import Law, Violation, money_position, position_is_unchanged
from tests.support.money_stories.player import (
    DISCOUNT_CODE,
    PRICES,
    REFUND_PERCENT,
    TICKETS,
    Actor,
    Player,
    ticket_key,
)
from tests.support.money_stories.snapshot import Json, Registration
from tests.support.money_stories.steps import Chooser, skip_unless
from tests.support.money_stories.world import STRANGER_IBAN, Person, euros

PURCHASES_MAX = 3
BASKETS = ("std", "std", "std, std", "std, std", "std+meal", "vip", "kid, std+meal", "vip, std, kid")
"""The orders to choose from. Commas separate tickets, and `+` attaches an add-on."""
GALA_BASKETS = (
    "family",
    "family+meal, gift",
    "gift, family, std",
    "std, gift",
    "gift, kid, std+meal",
    "gift",
)


def baskets_of(player: Player) -> tuple[str, ...]:
    return GALA_BASKETS if player.setup.is_gala else BASKETS


async def order(player: Player, choose: Chooser, baskets: Sequence[str] = ()):
    """Register for one event, book several dates of a series, or buy a pass."""
    skip_unless(len(player.world.purchases) < PURCHASES_MAX)
    skip_unless(not any(entry.tickets for entry in player.snapshot.registrations) or choose.one_in(10))
    kind = player.setup.kind
    # Take the next unused name. `choose` skips the step if none is left.
    name = choose(player.world.unused_names()[:1])
    if kind == "pass":
        events = player.events[-1:]
        basket = player.pass_ticket_type
    else:
        count = choose([1, 1, 1, 2, 2]) if kind == "series" else len(player.events)
        events = player.events[:count]
        basket = choose(baskets or baskets_of(player))
    methods = ["online"]
    if kind != "pass":
        methods.append("at_door")
    # Only scenarios with venue features (such as reserved seats) pay several dates of a series by transfer.
    # Low seeds have no such features, and `mutants.py` depends on their choices staying the same.
    if kind != "series" or len(events) == 1 or player.setup.venue:
        methods.append("transfer")
    method = choose(methods)
    with_invoice = choose.one_in(3)
    with_code = kind in ("event", "series") and choose.one_in(6)
    entry_time = {} if kind == "pass" else player.entry_time(choose)

    buyer = player.world.add_person(name)
    buyer.purchase.invoice_requested = with_invoice
    tickets = [
        ticket if ticket["category"] == "gift" else ticket | entry_time for ticket in _parse_basket(basket)
    ]
    dates: list[Json] = [{"event": event.id, "seats": tickets} for event in events]
    if with_code:
        dates[0]["access_code"] = DISCOUNT_CODE
    body = {"contact": buyer.contact, "payment": method} | (
        {"invoice": buyer.company} if with_invoice else {}
    )
    if kind == "pass":
        body["answers"] = {"begin": True}  # consent to start within the withdrawal period
    extras = (", with an invoice" if with_invoice else "") + (", with a code" if with_code else "")
    player.narrate(f"{buyer} orders {basket} at {' and '.join(map(str, events))}, to pay {method}{extras}.")
    if len(dates) > 1:
        await player.attempt(buyer, "/v1/bookings", body | {"dates": dates})
    else:
        await player.attempt(buyer, f"/v1/events/{dates[0].pop('event')}/registrations", body | dates[0])


async def move_in(player: Player, choose: Chooser):
    """Import an order that was paid in another ticketing system. Only an open event takes imports."""
    path = f"/v1/events/{player.events[0].id}"
    skip_unless(player.setup.kind != "pass" and (await player.read(path))["status"] == "open")
    basket = choose(BASKETS)
    buyer = player.world.add_person(player.world.unused_names()[0])
    buyer.purchase.paid_elsewhere = tuple(re.findall(r"\w+", basket))
    row = json.dumps({"contact": buyer.contact, "seats": _parse_basket(basket)}).encode()
    player.narrate(f"{buyer} is imported with {basket}, paid elsewhere.")
    await player.attempt(None, f"{path}/imports?arrangement=paid_elsewhere", row)


def _parse_basket(basket: str) -> list[Json]:
    tickets = (ticket.split("+") for ticket in basket.split(", "))
    return [{"category": key, "addons": addons} for key, *addons in tickets]


def _choose_actor_with_tickets(
    player: Player, choose: Chooser, *, of_cancelled_events: bool = False
) -> Actor:
    """Choose a registration with tickets, and who acts on it: usually its holder, sometimes the organizer."""
    actors = player.organizer_actors() if choose.one_in(3) else player.holder_actors()
    return choose(
        actor
        for actor in actors
        if actor.registration.tickets and (of_cancelled_events or not actor.registration.event.cancelled)
    )


def _choose_item(choose: Chooser, tickets: list[Json]) -> Json:
    return choose(tickets, lambda ticket: ticket["category"])


async def add_meal(player: Player, choose: Chooser):
    skip_unless(player.setup.kind != "pass")
    actor = _choose_actor_with_tickets(player, choose)
    ticket = _choose_item(choose, actor.registration.tickets)
    player.narrate(f"{actor} adds a meal to a {ticket['category']} ticket.")
    await player.attempt(actor.person, f"{actor.path}/addons", {"seat": ticket["number"], "category": "meal"})


async def add_ticket(player: Player, choose: Chooser):
    skip_unless(player.setup.kind != "pass")
    actor = choose(actor for actor in player.organizer_actors() if actor.registration.tickets)
    body = {"category": "kid"} | player.entry_time(choose)
    player.narrate(f"{actor} adds a kid ticket.")
    await player.attempt(None, f"{actor.path}/seats", body)


async def change_ticket(player: Player, choose: Chooser):
    skip_unless(player.setup.kind != "pass")
    actor = _choose_actor_with_tickets(player, choose)
    ticket = _choose_item(choose, actor.registration.tickets)
    ticket_type = choose(key for key in TICKETS if key != ticket["category"])
    refunded_before = _refunded_or_owed(player, actor)
    player.narrate(f"{actor} changes a {ticket['category']} ticket to {ticket_type}.")
    await player.attempt(
        actor.person, f"{actor.path}/move", {"seat": ticket["number"], "category": ticket_type}
    )
    if actor.person is None or actor.registration.amount("due"):
        return None
    tickets = (await player.refresh_snapshot()).registration(actor.registration.id).active_items
    prices = {ticket["number"]: ticket["price"]["amount_minor"] for ticket in tickets}
    difference = max(0, ticket["price"]["amount_minor"] - prices.get(ticket["number"], PRICES[ticket_type]))
    promised = difference * REFUND_PERCENT[player.setup.terms] // 100
    # Allow one cent for rounding.
    if (refunded := _refunded_or_owed(player, actor) - refunded_before) > promised + 1:
        detail = f"{euros(refunded)} is refunded, {euros(promised)} was promised"
        return [Violation(Law.DECISIONS, "a cheaper ticket ignores the refund terms", detail)]
    return None


def _refunded_or_owed(player: Player, actor: Actor) -> int:
    """Sum the sent and the approved refunds, counting those that are queued at the provider only once."""
    world = player.world
    purchase = actor.purchase
    sent = world.refunded_for(purchase) - world.waiting_for_balance(*purchase.people)
    return sent + player.snapshot.decided_refunds(purchase)


async def cancel(player: Player, choose: Chooser):
    actor = _choose_actor_with_tickets(player, choose)
    if len(actor.registration.active_items) > 1 and not choose.one_in(4):
        ticket = _choose_item(choose, actor.registration.active_items)
        player.narrate(f"{actor} cancels a {ticket['category']}.")
        await player.attempt(actor.person, f"{actor.path}/cancel", {"seat": ticket["number"]})
    elif player.setup.kind == "course" or (player.setup.kind == "series" and choose.one_in(4)):
        player.narrate(f"{actor} cancels all dates.")
        await player.attempt(actor.person, f"{actor.path}/dates/cancel")
    else:
        player.narrate(f"{actor} cancels.")
        await player.attempt(actor.person, f"{actor.path}/cancel", {})


async def cancel_parking(player: Player, choose: Chooser):
    """Cancel a parking space, and check that nobody but the person who paid for it is refunded."""
    actor, ticket = choose(
        (
            (actor, ticket)
            for actor in player.holder_actors()
            for ticket in actor.registration.active_items
            if ticket["category"] == "parking" and actor.purchase.parking_payer
        ),
        lambda option: option[0],
    )
    payer = actor.purchase.parking_payer
    skip_unless(not player.world.refunded_to(payer) and not actor.purchase.manual_refunds_minor)
    skip_unless(
        all(
            registration.amount("due") == 0
            for registration in player.snapshot.registrations_of(actor.purchase)
        )
    )
    others = [person for person in actor.purchase.people if person is not payer]
    before = player.world.refunded_to(*others)
    player.narrate(f"{actor} cancels the parking space.")
    await player.attempt(actor.person, f"{actor.path}/cancel", {"seat": ticket["number"]})
    await player.refresh_snapshot()
    if (refunded := player.world.refunded_to(*others) - before) > 0:
        detail = f"{payer} paid for it, and others get {euros(refunded)}"
        return [Violation(Law.PAYERS, "an add-on is refunded to somebody else", detail)]
    return None


async def cancel_event(player: Player, choose: Chooser):
    booked = {registration.event for registration in player.snapshot.registrations if registration.tickets}
    event = choose(event for event in player.occurrences if event in booked and not event.cancelled)
    refund_all = choose.one_in(3)
    player.narrate(f"The organizer cancels {event}{', and refunds everybody' * refund_all}.")
    event.cancelled = (await player.attempt(None, f"/v1/events/{event.id}/cancel")).ok
    if event.cancelled and refund_all:
        await player.attempt(
            None, f"/v1/events/{event.id}/actions", {"action": "return_money", "at_once": True}
        )


async def transfer(player: Player, choose: Chooser):
    """Transfer all tickets to a new holder, or one ticket either directly or through an offer."""
    actor = _choose_actor_with_tickets(player, choose, of_cancelled_events=choose.one_in(8))
    # Holders may not transfer a pass, so try that only rarely.
    skip_unless(actor.person is None or "card" not in actor.registration.data or choose.one_in(5))
    transfer_kind = choose(["all tickets", "one seat", "an offer"])
    ticket = _choose_item(choose, actor.registration.tickets) if transfer_kind != "all tickets" else None
    return await pass_on(player, choose, actor, transfer_kind, ticket)


async def pass_on(player: Player, choose: Chooser, actor: Actor, transfer_kind: str, ticket: Json | None):
    name = choose(player.world.unused_names())
    registration, purchase = actor.registration, actor.purchase
    before = money_position(player.snapshot, purchase)
    tickets = [
        item
        for item in registration.active_items
        if ticket and ticket["number"] in (item["number"], item.get("addon_to"))
    ]
    was_paid = bool(tickets) and all(
        ticket_key(registration, ticket) in player.paid_tickets for ticket in tickets
    )

    new_holder = player.world.add_person(name, purchase)
    new_holder.is_group_member = ticket is not None and ticket["category"] == "family"
    player.transfer_parties = {registration.holder, new_holder}
    what = f"a {ticket['category']} ticket ({transfer_kind})" if ticket else transfer_kind
    player.narrate(f"{actor} passes {what} on to {new_holder}.")
    body = {"contact": new_holder.contact}
    links_before = set(registration.holder.links)
    if transfer_kind != "an offer":
        response = await player.attempt(
            actor.person, f"{actor.path}/transfer", body | ({"seat": ticket["number"]} if ticket else {})
        )
    elif (offer := await player.attempt(actor.person, f"{actor.path}/offers", {"seat": ticket["number"]})).ok:
        await player.attempt(new_holder, f"/v1/offers/{offer.json['offer']}/accept", body)

    if registration.payable:
        player.world.unpaid_at_transfer[registration.holder] = registration.data
    snapshot = await player.refresh_snapshot()
    violations = list(position_is_unchanged("passing on", before, money_position(snapshot, purchase)))
    is_charged = any(row["registration"] == registration.id for row in snapshot.journal)
    has_new_contact = snapshot.registration(registration.id).holder is new_holder  # a donor keeps the order
    if transfer_kind == "all tickets" and response.ok and is_charged and has_new_contact:
        await player.open_links()
        working_links = {
            former.ref for former in player.former_holders if former.person is registration.holder
        }
        if not working_links - links_before:
            violations.append(Violation(Law.NEUTRAL, "the buyer gets no link to their order", ""))
    if any(
        item.get("donation")
        for entry in snapshot.registrations
        if entry.holder is new_holder
        for item in entry.active_items
    ):
        violations.append(Violation(Law.DONATIONS, "a donation follows a transfer", str(new_holder)))
    if was_paid and (
        due := sum(
            entry.payable for entry in snapshot.registrations_of(purchase) if entry.holder is new_holder
        )
    ):
        violations.append(Violation(Law.NEUTRAL, "a paid ticket takes a debt along", f"{euros(due)} is due"))
    return violations


async def rebook(player: Player, choose: Chooser):
    skip_unless(player.setup.kind != "event")
    actor = _choose_actor_with_tickets(player, choose, of_cancelled_events=True)
    offers = await player.request(actor.person, "GET", f"{actor.path}/other-dates")
    offered = [item["event"] for item in offers.json["items"]] if offers.ok else []
    target = choose(event for event in player.events if event.id in offered)
    before = money_position(player.snapshot, actor.purchase)
    if actor.registration.event.cancelled:  # its money was refundable, and pays for a ticket again
        before = {name: before[name] for name in ("the refunds", "the amount paid")}
    player.narrate(f"{actor} takes {target} instead.")
    await player.attempt(actor.person, f"{actor.path}/other-dates", {"event": target.id})
    return position_is_unchanged(
        "rebooking", before, money_position(await player.refresh_snapshot(), actor.purchase)
    )


def _pass_holder(player: Player, choose: Chooser) -> Actor:
    return choose(
        actor
        for actor in player.holder_actors()
        if actor.registration.tickets and "card" in actor.registration.data
    )


async def book_visit(player: Player, choose: Chooser):
    actor = _pass_holder(player, choose)
    skip_unless(actor.registration.data["status"] == "confirmed" and actor.registration.data["card"]["left"])
    event = choose(event for event in player.occurrences if not event.cancelled)
    body = {"event": event.id} | player.entry_time(choose)
    player.narrate(f"{actor} books a visit at {event}.")
    await player.attempt(actor.person, f"{actor.path}/visits", body)


async def withdraw(player: Player, choose: Chooser):
    actor = _pass_holder(player, choose)
    player.narrate(f"{actor} withdraws from the contract.")
    await player.attempt(actor.person, f"{actor.path}/withdraw", {})


async def change_address(player: Player, choose: Chooser):
    actor = choose(actor for actor in player.holder_actors() if actor.registration.tickets)
    person = actor.person
    address = _next_address(actor.person)
    player.narrate(f"{actor} changes their e-mail address.")
    if not (await player.attempt(person, f"{actor.path}/address", {"email": address})).ok:
        return
    await player.settle()
    mails = "".join(sighting.text for sighting in player.sightings if sighting.address == address)
    proof = re.search(r"/a/([\w.~-]+\w)", mails)
    if proof and (await player.attempt(person, f"/v1/addresses/{proof[1]}/confirm")).ok:
        person.addresses.append(address)


def _with_first_address(player: Player) -> list[Actor]:
    return [
        actor
        for actor in player.holder_actors()
        if actor.registration.tickets
        and len(actor.person.addresses) == 1
        and player.snapshot.registration(actor.registration.id).holder is actor.person
    ]


async def correct_address(player: Player, choose: Chooser):
    """Correct a mistyped address, and check that the links mailed to it stop working."""
    actor = choose(_with_first_address(player))
    return await _correct_address(player, actor.person, actor.registration)


async def correct_former_address(player: Player, choose: Chooser):
    """Correct the mistyped address of a former holder, who has only an order link."""
    person = choose(former.person for former in player.former_holders if len(former.person.addresses) == 1)
    orders = [
        (registration, former["order"])
        for registration in player.snapshot.registrations_of(person.purchase)
        for former in (await player.read(f"/v1/registrations/{registration.id}")).get("former_holders", ())
        if former["name"] == person.name
    ]
    return await _correct_address(player, person, *choose(orders, lambda option: option[0].event))


async def stranger_cancels(player: Player, choose: Chooser):
    """Let the owner of a mistyped address cancel and claim the refund, then correct the address."""
    actor = choose(_with_first_address(player))
    person = actor.person
    registration = actor.registration
    world = player.world
    skip_unless(world.paid_by_bank(person) == world.paid_by(*person.purchase.people))
    skip_unless(
        registration.amount("paid") and not registration.amount("due") and not registration.event.cancelled
    )
    player.narrate(
        f"A stranger with {person}'s link cancels at {registration.event}, and enters their account."
    )
    await player.attempt(person, f"{actor.path}/cancel", {})
    account = {"account_holder": person.name, "iban": STRANGER_IBAN}
    await player.attempt(person, f"{actor.path}/refund-account", account, "PUT")
    await player.settle()
    return await _correct_address(player, person, registration)


async def _correct_address(
    player: Player, person: Person, registration: Registration, former_order: str = ""
) -> list[Violation] | None:
    world = player.world
    links = list(person.links)
    address = _next_address(person)
    player.narrate(f"The organizer corrects {person}'s mistyped address at {registration.event}.")
    body = {"contact": {"email": address}}
    if former_order:
        body = {"former_holder": {"order": former_order, "email": address}}
    if not (await player.attempt(None, f"/v1/registrations/{registration.id}", body, "PATCH")).ok:
        return None
    player.sightings.clear()  # mails sent before the correction are no violation
    world.mistyped_addresses.add(person.addresses[-1])
    person.addresses.append(address)
    await player.settle()
    await player.open_links()
    working = {actor.ref for actor in (*player.holder_actors(), *player.former_holders)} & set(links)
    detail = f"{len(working)} of {len(links)}"
    return [Violation(Law.PRIVACY, "a stranger's link survives the correction", detail)] if working else None


def _next_address(person: Person) -> str:
    return person.addresses[0].replace("@", f".{len(person.addresses) + 1}@")
