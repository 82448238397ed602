"""Steps of the random payment scenarios: payments, refunds, invoices and the passing of time.

A scenario is a random sequence of these functions. Each may return invariant violations, and receives:

- `player`, which sends requests as a person, or as the organizer if the person is None.
- `choose(options, label)`, which picks a random option and records its label for replay.

Most steps first choose an `Actor`: a person or the organizer, together with the registration that they act
on. `skip_unless` skips a step that is impossible now. `player.world` records the real movements of money, and
`player.snapshot` what the platform reports. A question is a bank transfer that matches no order.
"""

import math
from datetime import timedelta
from functools import partial

from tests.support.money_stories.laws import Law, Violation
from tests.support.money_stories.player import Actor, Player, SeenContent, next_month
from tests.support.money_stories.snapshot import Event, Json, Registration, pot_balance
from tests.support.money_stories.steps import Chooser, skip_unless
from tests.support.money_stories.world import BankTransfer, CashPayment, Person, RefundFile, euros

SETTLING_ROUNDS = 3


def _amount(choose: Chooser, due_minor: int) -> int:
    amounts = {"all": due_minor, "half": max(1, due_minor // 2), "10.00": 1000, "more": due_minor + 500}
    return amounts[choose(["all", "all", "all", "all", "half", "half", "10.00", "more"])]


async def _due_for_all_dates(player: Player, actor: Actor) -> int:
    """Return the amount due for a booking, or 0 if the registration is not part of one."""
    if player.setup.kind not in ("series", "course"):
        return 0
    booking = await player.request(actor.person, "GET", f"{actor.path}/dates")
    return max(0, booking.json["due_minor"]) if booking.ok and len(booking.json["dates"]) > 1 else 0


# Online payments


async def _open_page(player: Player, actor: Actor) -> str | None:
    """Start an online payment. Return the provider's session id, or None if the request is refused."""
    payment = await player.attempt(actor.person, f"{actor.path}/online-payments", {})
    if payment.ok and not payment.json["url"]:
        await player.settle()
        payment = await player.attempt(actor.person, f"{actor.path}/online-payments", {})
    if not payment.ok or not payment.json["url"]:
        return None
    session = payment.json["url"].rpartition("/")[2]
    fields = player.world.provider.payments[session].sent.values()
    player.record_seen(SeenContent(actor.person, "the provider's page", " ".join(map(str, fields))))
    return session


def _pay_page(player: Player, session: str, payer: Person) -> None:
    if player.world.provider.pay(session):
        player.world.card_payers[session] = payer
    else:
        player.narration[-1] += " [the page is closed]"


async def pay_online(player: Player, choose: Chooser):
    actor = choose(actor for actor in player.holder_actors() if actor.registration.payable)
    leaves_page_open = choose.one_in(8)
    player.narrate(f"{actor} {'opens the payment page' if leaves_page_open else 'pays online'}.")
    if session := await _open_page(player, actor):
        if leaves_page_open:
            player.world.open_pages[session] = actor.person
        else:
            _pay_page(player, session, actor.person)


async def pay_open_page(player: Player, choose: Chooser):
    session, payer = choose(player.world.open_pages.items(), lambda page: page[1])
    del player.world.open_pages[session]
    player.narrate(f"{payer} pays on the page that they opened earlier.")
    _pay_page(player, session, payer)


async def buy_parking(player: Player, choose: Chooser):
    """Let the recipient of a paid ticket add a parking space and pay for it with their own card."""
    skip_unless(player.setup.kind != "pass")
    actor = choose(
        actor
        for actor in player.holder_actors()
        if actor.registration.tickets and actor.person is not actor.purchase.people[0]
    )
    purchase, payer = actor.purchase, actor.person
    skip_unless(purchase.parking_payer is None and not player.world.paid_by(payer))
    skip_unless(
        all(registration.amount("due") == 0 for registration in player.snapshot.registrations_of(purchase))
    )
    player.narrate(f"{actor} adds a parking space, and pays online.")
    addon = {"seat": actor.registration.tickets[0]["number"], "category": "parking"}
    if (await player.attempt(payer, f"{actor.path}/addons", addon)).ok and (
        session := await _open_page(player, actor)
    ):
        _pay_page(player, session, payer)
        purchase.parking_payer = payer


async def refund_card(player: Player, choose: Chooser):
    """Refund part of an online payment as a discount."""
    skip_unless(player.world.card_payers)
    actor = choose(actor for actor in player.organizer_actors() if actor.registration.amount("paid"))
    payments = (await player.read(f"{actor.path}/online-payments"))["items"]
    paid = [payment["id"] for payment in payments if payment["state"] == "paid"]
    payment = choose(paid, player.world.card_payer)
    player.narrate(f"{actor} refunds 5.00 to {player.world.card_payer(payment)}'s card as a discount.")
    body = {"payment": payment, "amount_minor": 500, "accept_less": True}
    return await _refund_part(player, actor, "refunds", body, 500)


async def _refund_part(player: Player, actor: Actor, operation: str, body: Json, asked_minor: int):
    """Request a partial refund, and check that it does not exceed `asked_minor`.

    It must be exact if the purchase has paid for exactly these tickets and has no earlier refund.
    """

    def retained_minor() -> int:
        """Return the money that the organizer keeps so far, according to the accounting journal."""
        return pot_balance(player.snapshot.entries(*actor.purchase.people), "price", "fee", "undecided")

    before_minor = retained_minor()
    registration = actor.registration
    prices_minor = sum(ticket["price"]["amount_minor"] for ticket in registration.active_items)
    must_be_exact = prices_minor == before_minor == player.world.paid_by(*actor.purchase.people)
    must_be_exact &= registration.amount("paid") == registration.amount("total") == prices_minor
    is_accepted = (await player.attempt(None, f"{actor.path}/{operation}", body)).ok
    await player.refresh_snapshot()
    released_minor = before_minor - retained_minor()
    expected_minor = asked_minor if is_accepted else 0
    if released_minor > expected_minor or (must_be_exact and released_minor < expected_minor):
        detail = f"{euros(released_minor)} instead of {euros(expected_minor)}"
        return [Violation(Law.DECISIONS, "a partial refund differs from the request", detail)]
    return None


async def fail_refund(player: Player, choose: Chooser):
    refunds = [
        (person, refund, player.world.provider.minor(payment, refund.amount))
        for person in player.world.people
        for payment in player.world.card_payments(person)
        for refund in payment.refunds
        if refund.state not in ("failed", "canceled")
    ]
    person, refund, amount_minor = choose(refunds, lambda option: option[0])
    player.narrate(f"The refund of {euros(amount_minor)} to {person}'s card fails.")
    player.world.provider.settle_refund(refund.id, "failed")


async def handle_failed_refund(player: Player, choose: Chooser):
    world = player.world
    refund = choose(
        player.snapshot.failed_refunds.values(), lambda refund: world.card_payer(refund["payment"])
    )
    if choose.one_in(2):
        await _compensate(player, refund["payment"])
        return
    player.narrate(f"The organizer retries the refund of {euros(refund['amount_minor'])}.")
    body = {"payment": refund["payment"], "amount_minor": refund["amount_minor"]}
    await player.attempt(None, f"/v1/registrations/{refund['registration']}/refunds", body)


async def _compensate(player: Player, payment: str) -> None:
    """Repay a payment's failed refunds outside the provider, and mark them as returned."""
    refunds = [refund for refund in player.snapshot.failed_refunds.values() if refund["payment"] == payment]
    payer = player.world.card_payer(payment)
    amount_minor = sum(refund["amount_minor"] for refund in refunds)
    player.narrate(f"The organizer returns the failed {euros(amount_minor)} to {payer} in another way.")
    path = f"/v1/events/{refunds[0]['event'].id}/online-payment-problems/{payment}/dismiss"
    if (await player.attempt(None, path, {"returned": True})).ok:
        player.world.compensations.append((payer, amount_minor))


# The bank


async def pay_by_bank(player: Player, choose: Chooser):
    """Make a bank transfer, and upload a statement with either this transfer or all transfers so far."""
    may_pay_when_not_due = choose.one_in(8)
    actor = choose(
        actor
        for actor in player.holder_actors()
        if actor.registration.payable or (may_pay_when_not_due and actor.registration.amount("total"))
    )
    payer = actor.person
    registration = actor.registration
    bank = player.world.bank
    earlier_amounts = [row.amount_minor for row in bank.incoming if row.payer is payer]
    due_minor = (
        await _due_for_all_dates(player, actor) or registration.payable or registration.amount("total")
    )
    amount_minor = earlier_amounts[-1] if earlier_amounts and choose.one_in(2) else _amount(choose, due_minor)
    is_joint_account = choose.one_in(3 if earlier_amounts else 8)
    name = f"Kim and {payer.name}" if is_joint_account else payer.name
    reference = registration.data["payment"]["reference"]
    text = f"{reference} {'our' if is_joint_account else 'my'} tickets"
    row = BankTransfer(
        payer, name, payer.accounts[is_joint_account], player.transport.now().date(), amount_minor, text
    )
    # A row identical to an earlier one counts as a new transfer only if the statement has both.
    overlapping = choose.one_in(4) or row in bank.incoming
    player.world.registration_by_reference[reference] = registration.id
    account = "a shared" if is_joint_account else "their own"
    player.narrate(
        f"{actor} transfers {euros(amount_minor)} from {account} account{' (full statement)' * overlapping}."
    )
    await _import_transfer(player, registration.event.id, row, overlapping=overlapping)


async def pay_after_transfer(player: Player, choose: Chooser):
    """Let a former ticket holder pay with their old reference, from an account in another name.

    The amount is the unpaid part of their orders, or else the amount that was due before the ticket transfer.
    """
    payer, order_before_transfer = choose(player.world.unpaid_at_transfer.items(), lambda option: option[0])
    del player.world.unpaid_at_transfer[payer]
    journal = {row["order"] for row in player.snapshot.journal}
    orders = [order for order, buyer in player.world.buyers.items() if buyer is payer and order in journal]
    unpaid_minor = 0
    for order in orders:
        unpaid_minor += (await player.read(f"/v1/orders/{order}"))["due_minor"]
    reference = order_before_transfer["payment"]["reference"]
    amount_minor = unpaid_minor or order_before_transfer["payment"]["due_minor"]
    skip_unless(amount_minor > 0)
    day = player.transport.now().date()
    text = f"{reference} earlier tickets"
    player.world.registration_by_reference[reference] = order_before_transfer["id"]
    player.narrate(
        f"{payer} transfers {euros(amount_minor)} with the reference from before they passed tickets on."
    )
    row = BankTransfer(payer, "Kim", payer.accounts[1], day, amount_minor, text)
    await _import_transfer(player, order_before_transfer["event"], row, overlapping=False)


async def _import_transfer(player: Player, event: str, row: BankTransfer, *, overlapping: bool) -> None:
    bank = player.world.bank
    bank.incoming.append(row)
    statement = bank.statement(len(bank.incoming) if overlapping else 1)
    report = await player.attempt(None, f"/v1/bank-statements?event={event}", statement)
    result = report.json["payments"][-1]["result"] if report.ok else "refused"
    player.narration[-1] += f" [{result}]"
    if result == "refused":  # the organizer has the bank return it
        bank.incoming.pop()


async def answer_question(player: Player, choose: Chooser):
    await _record_question(
        player, choose(player.snapshot.unmatched_transfers.values(), lambda question: question["payer"])
    )


async def answer_all_questions(player: Player) -> None:
    for question in player.snapshot.unmatched_transfers.values():
        await _record_question(player, question)


async def _record_question(player: Player, question: Json) -> None:
    payer = player.world.account_owner(question["account"])
    body = {}
    suggested = [player.snapshot.registration(part["registration"]) for part in question["suggestion"]]
    is_wrong = question["reason"] == "returned_refund"  # the bank of these stories returns no refund
    if is_wrong or not suggested or any(entry.holder.purchase is not payer.purchase for entry in suggested):
        registration = player.world.registration_by_reference[question["text"].rsplit(maxsplit=2)[0]]
        body = {"parts": [{"registration": registration, "amount_minor": question["amount_minor"]}]}
    player.narrate(f"The organizer records {payer}'s unclear transfer of {euros(question['amount_minor'])}.")
    await player.attempt(
        None, f"/v1/payment-questions/{question['id']}/record?event={question['event'].id}", body
    )


async def enter_account(player: Player, choose: Chooser):
    owed = {
        player.snapshot.registration(refund["registration"]).holder.purchase
        for refund in player.snapshot.bank_refunds
    }
    actor = choose(
        actor for actor in (*player.holder_actors(), *player.former_holders) if actor.purchase in owed
    )
    player.narrate(f"{actor} enters their account for refunds.")
    account = {"account_holder": actor.person.name, "iban": actor.person.accounts[0]}
    await player.attempt(actor.person, f"{actor.path}/refund-account", account, "PUT")


async def make_refund_file(player: Player, choose: Chooser):
    listed = [refund for refund in player.snapshot.bank_refunds if refund["account"] and not refund["file"]]
    event = choose(dict.fromkeys(refund["event"] for refund in listed))
    upload = choose.one_in(2)
    decided = pot_balance(player.snapshot.entries(*player.world.people), "owed")
    if (file := await _make_file(player, event)) is None:
        return None
    if file.amount_minor > decided:
        detail = f"the file has {euros(file.amount_minor)}, and {euros(decided)} is decided"
        return [Violation(Law.DECISIONS, "undecided money is in a refund file", detail)]
    if upload:
        await _upload_file(player, file)
    return None


async def _make_file(player: Player, event: Event) -> RefundFile | None:
    player.narrate(f"The organizer makes a refund file at {event}.")
    response = await player.attempt(None, f"/v1/events/{event.id}/refund-files", {})
    if not response.ok:
        return None
    player.world.refund_files.append(
        file := RefundFile(event.id, response.json["id"], response.json["amount_minor"])
    )
    return file


async def _upload_file(player: Player, file: RefundFile) -> None:
    player.narrate(f"The organizer gives the file of {euros(file.amount_minor)} to the bank.")
    if (download := await player.attempt(None, file.path, method="GET")).ok:
        file.transfers = player.world.bank.execute(download.content)


async def _close_file(player: Player, file: RefundFile) -> None:
    """Mark the refund file as sent if the bank has executed it, and otherwise discard it."""
    player.world.refund_files.remove(file)
    player.narrate(f"The organizer {'marks the file as sent' if file.transfers else 'discards the file'}.")
    await player.request_ok(*(("POST", f"{file.path}/sent") if file.transfers else ("DELETE", file.path)))


async def finish_refund_file(player: Player, choose: Chooser):
    file = choose(player.world.refund_files, lambda _: "file")
    if not choose.one_in(3) and not file.transfers:
        await _upload_file(player, file)
    await _close_file(player, file)


# Cash, and what the organizer records by hand


def note_cash(player: Player, registration: Registration, amount_minor: int) -> None:
    purchase = registration.holder.purchase
    world = player.world
    world.cash.append(
        CashPayment(tuple(purchase.people), registration.id, amount_minor, world.refunded_for(purchase))
    )


async def pay_at_door(player: Player, choose: Chooser):
    actor = choose(actor for actor in player.organizer_actors() if actor.registration.payable)
    registration = actor.registration
    booking_due_minor = await _due_for_all_dates(player, actor)
    amount_minor = booking_due_minor or registration.payable
    player.narrate(f"{registration.holder} pays {euros(amount_minor)} at the door of {registration.event}.")
    body = {
        "registration": registration.id,
        "amount_minor": amount_minor,
        "all_dates": bool(booking_due_minor),
    }
    body["scan_id"] = f"scan-{len(player.narration):08d}"
    if (await player.attempt(None, f"/v1/events/{registration.event.id}/door-payments", body)).ok:
        note_cash(player, registration, amount_minor)


async def record_payment(player: Player, choose: Chooser):
    actor = choose(actor for actor in player.organizer_actors() if actor.registration.payable)
    booking_due_minor = 0 if choose.one_in(4) else await _due_for_all_dates(player, actor)
    amount_minor = _amount(choose, booking_due_minor or actor.registration.payable)
    details = {
        "plain": {},
        "as a transfer": {"source": "transfer", "reference": actor.registration.data["payment"]["reference"]},
        "backdated": {"day": str(max(player.started, player.transport.now() - timedelta(5)).date())},
        "waiving the rest": {"accept_less": True},
    }
    how = choose(
        ["plain", "plain", "as a transfer", "as a transfer", "backdated", "backdated", "waiving the rest"]
    )
    player.narrate(
        f"{actor} records {euros(amount_minor)}{' for all dates' * bool(booking_due_minor)} ({how})."
    )
    path = f"{actor.path}{'/dates' * bool(booking_due_minor)}/payments"
    if (await player.attempt(None, path, {"amount_minor": amount_minor} | details[how])).ok:
        note_cash(player, actor.registration, amount_minor)


async def undo_mistake(player: Player, choose: Chooser):
    """Reverse the last manually recorded payment as a mistake, provided that nothing was refunded since."""
    world = player.world
    payment = choose(world.cash[-1:], lambda _: "the last")
    skip_unless(world.refunded_for(payment.payers[0].purchase) == payment.refunded_minor)
    skip_unless(not world.refund_files and not player.snapshot.failed_refunds)
    view = await player.read(f"/v1/registrations/{payment.registration}")
    newest = (view["registration"].get("payment") or {}).get("money", [])[-1:]
    skip_unless(not any(money["reference"].startswith("bank ") for money in newest))
    player.narrate(f"The organizer takes back the {euros(payment.amount_minor)} recorded by mistake.")
    body = {"amount_minor": -payment.amount_minor, "mistaken": True}
    if (await player.attempt(None, f"/v1/registrations/{payment.registration}/payments", body)).ok:
        world.cash.remove(payment)
        payment.payers[0].purchase.parking_payer = None


async def refund_by_hand(player: Player, choose: Chooser):
    actor = choose(actor for actor in player.organizer_actors() if actor.registration.refundable)
    entries = player.snapshot.entries(*actor.purchase.people)
    registration_entries = [entry for entry in entries if entry["registration"] == actor.registration.id]
    if await _hand_back(player, actor) and actor.registration.refundable > pot_balance(
        registration_entries, "owed", "undecided"
    ):
        return [Violation(Law.ACCOUNTS, "money in an open refund file is refunded by hand", "")]
    return None


async def _hand_back(player: Player, actor: Actor) -> bool:
    amount_minor = actor.registration.refundable
    player.narrate(f"{actor} refunds {euros(amount_minor)} by hand.")
    response = await player.attempt(None, f"{actor.path}/payments", {"amount_minor": -amount_minor})
    actor.purchase.manual_refunds_minor += amount_minor if response.ok else 0
    return response.ok


# Decisions and invoices


def _awaits_decision(registration: Registration) -> bool:
    if registration.event.cancelled:
        return registration.undecided > 0 or registration.amount("paid") > registration.refundable
    return registration.undecided > 0


async def decide(player: Player, choose: Chooser, *, may_keep: bool = True):
    actor = choose(actor for actor in player.organizer_actors() if _awaits_decision(actor.registration))
    keep = choose.one_in(2) and may_keep
    await _decide(player, actor, keep=keep, all_dates=player.setup.kind == "course" and choose.one_in(2))


async def _decide(player: Player, actor: Actor, *, keep: bool, all_dates: bool = False) -> None:
    player.narrate(
        f"{actor} decides to {'keep' if keep else 'refund'} the money{' of all dates' * all_dates}."
    )
    await player.attempt(None, f"{actor.path}{'/dates' * all_dates}/money-returns", {"keep": keep})


async def refund_percent(player: Player, choose: Chooser):
    actor = choose(
        actor
        for actor in player.organizer_actors()
        if actor.registration.tickets and actor.registration.amount("paid")
    )
    percent = choose([10, 33, 50])
    actor.purchase.parking_payer = None
    player.narrate(f"{actor} refunds {percent} % of the price.")
    prices = [
        ticket["price"]["amount_minor"]
        for ticket in actor.registration.active_items
        if "donation" not in ticket
    ]
    asked_minor = sum(math.ceil(price * percent / 100) for price in prices)
    return await _refund_part(player, actor, "money-returns", {"percent": percent}, asked_minor)


async def cancel_day(player: Player, choose: Chooser):
    skip_unless(player.setup.has_days)
    path = f"/v1/events/{player.events[0].id}"
    day = choose([day["key"] for day in (await player.read(path))["days"][1:] if not day["cancelled"]])
    refund = not choose.one_in(4)
    for actor in player.organizer_actors():
        actor.purchase.parking_payer = None
    player.narrate(f"The organizer cancels {day}{' with a refund' * refund}.")
    await player.attempt(None, f"{path}/days/{day}/cancel", {"refund": refund})


async def claim_refund(player: Player, choose: Chooser):
    skip_unless(player.setup.kind != "event")
    actor = choose(
        actor
        for actor in player.holder_actors()
        if actor.registration.event.cancelled and actor.registration.amount("paid")
    )
    player.narrate(f"{actor} asks for the money on their page.")
    await player.attempt(actor.person, f"/r/{actor.ref}/money-back")


async def change_vat(player: Player, choose: Chooser):
    event, percent, keeps_sold = choose(player.events), choose([5, 7, 19]), choose.one_in(2)
    path = f"/v1/events/{event.id}"
    ticket_types = [
        ticket_type | {"tax_percent": percent} for ticket_type in (await player.read(path))["categories"]
    ]
    player.narrate(f"The VAT of {event} becomes {percent} %{' for later sales' * keeps_sold}.")
    await player.attempt(None, path, {"categories": ticket_types, "keep_sold_vat": keeps_sold}, "PATCH")


async def ask_for_invoice(player: Player, choose: Chooser):
    include_free_orders = choose.one_in(10)
    holders = [
        actor for actor in player.holder_actors() if include_free_orders or actor.registration.amount("total")
    ]
    actor = choose([*holders, *player.former_holders])
    person = actor.person
    for_company = not choose.one_in(3)
    actor.purchase.invoice_requested = True

    def invoiced_to_others() -> dict[str, int]:
        return {
            name: minor
            for name, minor in player.snapshot.invoiced(actor.purchase).items()
            if name != str(person)
        }

    before = invoiced_to_others()
    player.narrate(f"{actor} asks for an invoice{' for their company' * for_company}.")
    await player.attempt(
        person,
        f"{actor.path}/invoices",
        {"buyer": person.company | ({} if for_company else {"name": person.name})},
    )
    await player.refresh_snapshot()
    if invoiced_to_others() != before:
        return [
            Violation(
                Law.INVOICES,
                "a request changes another person's invoices",
                f"{before} became {invoiced_to_others()}",
            )
        ]
    return None


# Time


async def wait(player: Player, choose: Chooser):
    """Advance time until holds for online payments, and sometimes for bank transfers, expire."""
    skip_unless(player.transport.can_skip_time)
    days = choose([2, 2, 15])
    player.narrate(f"{days} days pass.")
    player.transport.skip(timedelta(days, hours=1))


async def end_month(player: Player, choose: Chooser):
    skip_unless(player.transport.can_skip_time and len(player.months()) < 3)
    postpones_closing = choose.one_in(6)
    now = player.transport.now()
    player.transport.skip(next_month(now) + timedelta(2, hours=10) - now)
    player.narrate(f"It is {player.transport.now().date()}.")
    if not postpones_closing:
        await player.settle()
        await close_months(player, choose)


async def close_months(player: Player, _choose: Chooser):
    months = [month for month in player.months()[:-1] if month not in player.closed_months]
    skip_unless(months)
    for month in months:
        player.narrate(f"The organizer makes the books of {month}.")
        player.closed_months[month] = await player.export_accounting(month)


# The end of every story


async def settle_everything(player: Player, *, keep: bool) -> None:
    """Complete the organizer's open tasks until nobody owes anything.

    `keep` says whether the organizer retains or refunds the money for cancelled tickets.
    """
    if not player.world.provider.has_balance:
        player.world.provider.top_up()
        await player.refresh_snapshot()
    for _ in range(SETTLING_ROUNDS):
        lines_before_round = len(player.narration)
        for task in (_finish_open_items, partial(_decide_all, keep=keep), _send_refunds, _settle_by_hand):
            lines_before_task = len(player.narration)
            await task(player)
            if len(player.narration) > lines_before_task:
                await player.refresh_snapshot()
        if len(player.narration) == lines_before_round:
            return


async def _finish_open_items(player: Player) -> None:
    for file in list(player.world.refund_files):
        await _close_file(player, file)
    await answer_all_questions(player)


async def _decide_all(player: Player, *, keep: bool) -> None:
    for actor in player.organizer_actors():
        if _awaits_decision(actor.registration):
            await _decide(player, actor, keep=keep and not actor.registration.event.cancelled)


async def _send_refunds(player: Player) -> None:
    for payment in dict.fromkeys(refund["payment"] for refund in player.snapshot.failed_refunds.values()):
        await _compensate(player, payment)
    for event in dict.fromkeys(
        refund["event"] for refund in player.snapshot.bank_refunds if refund["account"]
    ):
        if file := await _make_file(player, event):
            await _upload_file(player, file)
            await _close_file(player, file)


async def _settle_by_hand(player: Player) -> None:
    """Settle registrations one at a time, because one payment may affect several."""
    for registration_id in [registration.id for registration in player.snapshot.registrations]:
        registration = player.snapshot.registration(registration_id)
        actor = Actor(None, registration_id, registration)
        if registration.refundable:
            await _hand_back(player, actor)
        elif registration.payable:
            player.narrate(f"{actor} records {euros(registration.payable)}.")
            if (
                await player.attempt(None, f"{actor.path}/payments", {"amount_minor": registration.payable})
            ).ok:
                note_cash(player, registration, registration.payable)
                await player.refresh_snapshot()
