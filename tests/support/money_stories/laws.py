"""The invariants (laws) of the random payment scenarios (stories).

Each check yields `Violation`s. `world` records what really happened to the money, and `snapshot` what the
platform reports. A purchase groups a buyer with everybody who later received their tickets. The accounting
journal moves money between accounts called pots, such as `price`, `owed` (to be refunded), `undecided`
(awaiting the organizer's refund decision) and `outside` (the payer's side).

`STANDING_LAWS` are checked after every step, once the platform is idle. Individual steps call the other
checks to compare the state before and after.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import AsyncIterator, Iterable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from enum import StrEnum

from tests.support.money_stories.player import (
    LIMITED_PRICE,
    LIMITED_USES,
    LINK,
    ORDER_LINK,
    PASS_PRICE,
    PASS_VISITS,
    PRICES,
    REFUND_HOURS,
    REFUND_PERCENT,
    Player,
    SeenContent,
)
from tests.support.money_stories.snapshot import (
    Books,
    Json,
    Registration,
    Snapshot,
    pot_balance,
    signed_total,
)
from tests.support.money_stories.world import Person, Purchase, World, euros

BALANCE_LINES = {
    "charge": "Payments",
    "refund": "Refunds",
    "dispute": "Chargebacks, less reversals",
    "fee": "Fees",
    "payout": "Payouts",
}
TICKET_CODE = re.compile(r"T1[A-Z2-7]{20,}")


class Law(StrEnum):
    NO_ERRORS = "no request or job fails"
    CLOSED_MONTH = "a closed month does not change"
    PAYERS = "no payer gets back more than they paid, and nobody else gets it"
    INVOICES = "invoices less credit notes equal the charges"
    ACCOUNTS = "provider and bank agree with the journal"
    PRIVACY = "nobody sees another person's link, name or invoice"
    READABLE = "contacts and invoices can be decrypted"
    NEUTRAL = "passing on and rebooking change no sum, decision, payer or recipient"
    DECISIONS = "only what was promised or decided is refunded"
    SALES = "once all is settled, sales for VAT equal the money kept"
    PREVIEWS = "an action moves exactly the amount that its preview showed"
    RETURNS = "only a buyer's return reprices, and it raises neither total nor amount due"
    USED = "a used ticket, its group and extras are refunded only by a decision"
    DONATIONS = "a donation goes back only if its giver or the organizer chooses that"
    VISITS = "a pass's visits are conserved"
    PLACES = "each seat and each place in a slot is free, or has one ticket"
    CODES = "a code pays for no more tickets than it has uses"
    DISPUTES = "a chargeback is booked as the provider has it, and never refunded"
    BALANCE = "the provider's balance equals the books'"
    REPLAY = "the books equal a replay of the whole journal"
    FIGURES = "each figure is the story's own count, wherever it is shown"
    ROWS = "the stored order rows equal rows that are rebuilt from nothing"


@dataclass(frozen=True)
class Violation:
    """A failed invariant. `symptom` has no names or amounts, so that failures can be grouped by it."""

    law: Law
    symptom: str
    detail: str

    @property
    def kind(self) -> tuple[Law, str]:
        return self.law, self.symptom


Violations = Iterator[Violation]


def no_errors(player: Player) -> Violations:
    for error in player.transport.new_errors():
        yield Violation(Law.NO_ERRORS, "an error is logged", error)


def payers_get_their_own_money(player: Player) -> Violations:
    """Check that nobody is refunded more than they paid, including refunds that are still to be sent."""
    world, snapshot = player.world, player.snapshot
    executed = {file.id for file in world.refund_files if file.transfers}
    to_send: list[tuple[Person | None, int]] = [
        (world.account_owner(refund["account"]["iban"]), refund["amount_minor"])
        for refund in snapshot.bank_refunds
        if refund["account"] and refund["file"] not in executed
    ]
    for refund in snapshot.failed_refunds.values():
        payer = world.card_payer(refund["payment"])
        named = _named_recipient(snapshot, refund)
        to_send.append((payer, refund["amount_minor"]))
        if named not in (payer, None):
            detail = f"{payer} paid, but the organizer is told to send it to {named}"
            yield Violation(Law.PAYERS, "a failed refund is owed to somebody else", detail)
    for refund in snapshot.bank_refunds:
        payer = world.buyers[refund["order"]]
        account = refund["account"]
        if account and (owner := world.account_owner(account["iban"])) not in (payer, None):
            detail = f"it is listed as {payer}'s, with {owner}'s account"
            yield Violation(Law.PAYERS, "a refund is listed for another person's account", detail)
    if any(recipient is None for recipient, _ in to_send):
        yield Violation(Law.PAYERS, "a refund is listed for a stranger's account", "")
    for person in world.people:
        # The same money can be in several lists, so only the largest entry counts.
        listed = max((minor for recipient, minor in to_send if recipient is person), default=0)
        paid = world.paid_by(person)
        refunded = world.refunded_to(person)
        if refunded + listed > paid:
            detail = f"{person} paid {euros(paid)}, got {euros(refunded)}, and is to get {euros(listed)}"
            yield Violation(Law.PAYERS, "somebody gets more than they paid", detail)
    for purchase in world.purchases:
        if (kept := world.kept_for(purchase)) < 0:
            yield Violation(Law.PAYERS, "more is refunded than was paid", f"{purchase}: {euros(-kept)} more")


def _named_recipient(snapshot: Snapshot, failed_refund: Json) -> Person | None:
    if failed_refund["owed_to"] is None:
        return snapshot.registration(failed_refund["registration"]).holder
    name = failed_refund["owed_to"]["name"]
    return snapshot.world.find_person(name) if name else None


def settled_invoices_stay_valid(before: Snapshot, after: Snapshot) -> Violations:
    """With separate invoices, an addition cancels no invoice that was paid, unless it uses up a credit."""
    for number, document in before.invoices.items():
        has_credit = before.charged(document["order"], "undecided")
        if document["settled"] and not has_credit and not after.invoices[number]["valid"]:
            yield Violation(Law.INVOICES, "an addition cancels a paid invoice", number)


def _rates_equal_the_journals(snapshot: Snapshot, books: Iterable[Books]) -> Violations:
    excess_by_rate = Counter[int]()
    for rate in (rate for month in books for rate in month.job.get("taxes_together", ())):
        excess_by_rate[round(rate["tax_percent"] * 100)] += rate["total_minor"]
    for row in (row for row in snapshot.journal if row["charge"]):
        excess_by_rate[row["charge"]["tax_bp"]] -= row["amount_minor"]
    if any(excess > 0 for excess in excess_by_rate.values()):
        yield Violation(Law.SALES, "the books have other VAT rates than the journal", str(excess_by_rate))


def invoices_equal_charges(player: Player) -> Violations:
    snapshot = player.snapshot
    totals = Counter[str]()
    for number, document in snapshot.invoices.items():
        totals[document["order"]] += signed_total(document)
        buyer = player.world.buyers[document["order"]]
        recipient = snapshot.recipient(document)
        if recipient is not buyer:
            detail = f"{number} of {buyer}'s order is addressed to {recipient}"
            yield Violation(Law.INVOICES, "an invoice is not addressed to the buyer", detail)
    for order, invoiced in totals.items():
        valid = [item for item in snapshot.invoices.values() if item["order"] == order and item["valid"]]
        if sum(map(signed_total, valid)) != invoiced or (
            len(valid) > 1 and not player.setup.separate_invoices
        ):
            yield Violation(Law.INVOICES, "the wrong invoices are valid", str(valid))
        if invoiced != (charged := snapshot.charged(order, "price", "fee", "undecided")):
            symptom = f"{'more' if invoiced > charged else 'less'} is invoiced than charged"
            detail = (
                f"{player.world.buyers[order]}'s order: {euros(invoiced)} invoiced, {euros(charged)} charged"
            )
            yield Violation(Law.INVOICES, symptom, detail)


def journal_agrees_with_the_world(player: Player) -> Violations:
    """Compare card payments by person, and other money by purchase, since the payer of cash is unknown."""
    world, snapshot = player.world, player.snapshot
    for person in world.people:
        entries = snapshot.entries(person)
        online = [entry for entry in entries if entry["source"] == "provider"]
        recorded = _received(entry for entry in entries if entry["source"] == "transfer")
        yield from _compare("card payments", person, _received(online), world.paid_by_card(person))
        yield from _compare(
            "card refunds", person, _refunded(online) + _sending(online), world.refunded_to_card(person)
        )
        yield from _compare("waiting refunds", person, _sending(online), world.waiting_for_balance(person))
        if recorded + _unmatched_transfers(snapshot, person) < world.paid_by_bank(person):
            detail = f"{person} transferred {euros(world.paid_by_bank(person))}, and has {euros(recorded)}"
            yield Violation(Law.ACCOUNTS, "a bank transfer is not recorded as its payer's", detail)
    for purchase in world.purchases:
        people = purchase.people
        offline = [entry for entry in snapshot.entries(*people) if entry["source"] != "provider"]
        received = _received(offline) + _unmatched_transfers(snapshot, *people)
        refunded = _refunded(offline) + _refunded_by_open_files(world, purchase)
        yield from _compare(
            "other payments", purchase, received, world.paid_by(*people) - world.paid_by_card(*people)
        )
        yield from _compare(
            "other refunds",
            purchase,
            refunded,
            world.refunded_for(purchase) - world.refunded_to_card(*people),
        )
    offline = [entry for entry in snapshot.entries(*world.people) if entry["source"] != "provider"]
    in_files = sum(file.amount_minor for file in world.refund_files)
    yield from _compare("open refund files", "the organizer", _sending(offline), in_files)


def recorded_money(player: Player) -> int:
    """Return the money that the organizer really has, as far as Veltrix can have assigned it to orders."""
    world = player.world
    kept = sum(
        world.kept_for(purchase) + _refunded_by_open_files(world, purchase) for purchase in world.purchases
    )
    charged_back = sum(map(world.charged_back, world.card_payments(*world.people)))
    unmatched = _unmatched_transfers(player.snapshot, *world.people)
    return kept + world.waiting_for_balance(*world.people) - charged_back - unmatched


def _received(entries: Iterable[Json]) -> int:
    return -pot_balance((entry for entry in entries if entry["kind"] in ("payment", "reversal")), "outside")


def _refunded(entries: Iterable[Json]) -> int:
    return pot_balance(
        (entry for entry in entries if entry["kind"] in ("refund", "refund_failed")), "outside"
    )


def _sending(entries: list[Json]) -> int:
    return pot_balance(entries, "sending")


def _unmatched_transfers(snapshot: Snapshot, *people: Person) -> int:
    """Sum these people's bank transfers that await the organizer's decision."""
    return sum(
        question["amount_minor"]
        for question in snapshot.unmatched_transfers.values()
        if snapshot.world.account_owner(question["account"]) in people
    )


def _refunded_by_open_files(world: World, purchase: Purchase) -> int:
    """Return what the bank has refunded by files that the organizer has not marked as sent yet."""
    return sum(
        minor
        for file in world.refund_files
        for account, minor in file.transfers
        if world.account_owner(account) in purchase.people
    )


def _compare(what: str, whose: object, in_journal: int, real: int) -> Violations:
    if in_journal != real:
        detail = f"{whose}: {euros(real)} in fact, {euros(in_journal)} in the journal"
        yield Violation(Law.ACCOUNTS, f"{what} differ from the journal", detail)


def journal_agrees_with_orders(player: Player) -> Violations:
    """Check that journal rows add up to each order's and registration's totals, with nothing in transit."""
    world, snapshot = player.world, player.snapshot
    entries = snapshot.entries(*world.people)
    for payment in dict.fromkeys(entry["payment"] for entry in entries):
        payment_entries = [entry for entry in entries if entry["payment"] == payment]
        if stuck := pot_balance(payment_entries, "transit", "unassigned"):
            yield Violation(Law.ACCOUNTS, "money stays in transit", euros(stuck))
        if len({entry["payer"] for entry in payment_entries}) > 1:
            yield Violation(Law.PAYERS, "a payment changes its payer", payment)
    for order, sums in snapshot.orders.items():
        charged = snapshot.charged(order, "price", "fee")
        covered = pot_balance((entry for entry in entries if entry["order"] == order), "price", "fee")
        paid_by_buyer = [entry for entry in entries if entry["payer"] == order]
        in_journal = {"total": charged, "due": charged - covered, "refunded": _refunded(paid_by_buyer)}
        in_journal |= {pot: pot_balance(paid_by_buyer, pot) for pot in ("undecided", "owed", "sending")}
        for name, minor in in_journal.items():
            yield from _compare(f"orders' {name} amounts", world.buyers[order], minor, sums[f"{name}_minor"])
    for registration in snapshot.registrations:
        charges = [
            row for row in snapshot.journal if row["registration"] == registration.id and row["charge"]
        ]
        charged = sum(row["amount_minor"] for row in charges if row["charge"]["pot"] != "undecided")
        yield from _compare(
            "registrations' totals", registration.holder, charged, registration.amount("total")
        )


def rows_never_change(player: Player) -> Violations:
    rows = {row["id"]: row for row in player.snapshot.journal}
    for row_id, row in player.journal_rows.items():
        if rows.get(row_id) != row:
            yield Violation(
                Law.CLOSED_MONTH, "a row of the journal changed", f"{row} became {rows.get(row_id)}"
            )


def balances_agree_with_the_world(player: Player) -> Violations:
    world, snapshot = player.world, player.snapshot
    for purchase in world.purchases:
        recorded = snapshot.amount(purchase, "paid") + _unmatched_transfers(snapshot, *purchase.people)
        recorded += snapshot.amount(purchase, "charged_back")
        real = world.kept_for(purchase)
        sending = _refunded_by_open_files(world, purchase) + world.waiting_for_balance(*purchase.people)
        if recorded - sending != real:
            symptom = (
                "money is recorded that is gone" if recorded - sending > real else "money is not recorded"
            )
            detail = (
                f"{purchase}: {euros(real)} is there, {euros(recorded)} recorded, {euros(sending)} being sent"
            )
            yield Violation(Law.ACCOUNTS, symptom, detail)
    waiting = world.waiting_for_balance(*world.people)
    at_provider = world.paid_by_card(*world.people), world.refunded_to_card(*world.people) - waiting, waiting
    in_books = (
        snapshot.online_totals["paid"],
        snapshot.online_totals["refunded"],
        snapshot.online_totals["waiting"],
    )
    if at_provider != in_books:
        detail = f"paid, refunded and waiting: {at_provider} at the provider, {in_books} in the books"
        yield Violation(Law.ACCOUNTS, "the online books differ from the provider's", detail)


def no_private_data_leaks(player: Player) -> Violations:
    for sighting in player.sightings:
        for secret, owner in _secrets(player, sighting):
            if owner is not sighting.person:
                detail = f"{sighting.person} sees {owner}'s {secret} in {sighting.where}"
                yield Violation(Law.PRIVACY, f"another person's {secret} is shown", detail)
        if sighting.address in player.world.mistyped_addresses and LINK.search(sighting.text):
            yield Violation(Law.PRIVACY, "a link is mailed to a mistyped address", sighting.where)
    if any(link.startswith(ORDER_LINK) for link in player.registrations_by_link):
        yield Violation(Law.PRIVACY, "an order link opens the registration", "")


def _secrets(player: Player, sighting: SeenContent) -> Iterator[tuple[str, Person]]:
    """Yield the kind and owner of each private item in a text.

    The two parties of a ticket transfer may see each other's names, but not on their pages. A group's
    member and the order's contact know each other.
    """
    text = sighting.text
    lower_text = sighting.text.lower()
    for link in LINK.findall(text):
        yield "link", player.link_owners[link]
    for code in TICKET_CODE.findall(text):
        yield "ticket", player.ticket_owners.setdefault(code, sighting.person)
    for number, invoice in player.snapshot.invoices.items():
        if number in text:
            yield "invoice", player.snapshot.recipient(invoice)
    for person in player.world.people:
        may_know_name = {
            person,
            sighting.person,
        } == player.transfer_parties and not sighting.where.startswith("GET")
        shares_order = person.is_group_member or sighting.person.is_group_member
        may_know_name |= shares_order and person.purchase is sighting.person.purchase
        if person.company["name"] in text:
            yield "invoice", person
        elif person.surname.lower() in lower_text and not may_know_name:
            yield "name", person
        if any(account in text or _format_iban(account) in text for account in person.accounts):
            yield "bank account", person


def _format_iban(account: str) -> str:
    return " ".join(re.findall(".{1,4}", account))


def visits_are_conserved(player: Player) -> Violations:
    if player.setup.kind != "pass":
        return
    for purchase in player.world.purchases:
        registrations = player.snapshot.registrations_of(purchase)
        passes = [entry for entry in registrations if entry.event not in player.occurrences and entry.tickets]
        visits = [entry for entry in registrations if entry.event in player.occurrences]
        booked = [visit for visit in visits if visit.tickets and not visit.event.cancelled]
        if passes:
            left = sum(entry.data.get("card", {}).get("left", 0) for entry in passes)
            detail = f"{purchase}: {left} left and {len(booked)} booked of {PASS_VISITS}"
            if left + len(booked) > PASS_VISITS:
                yield Violation(Law.VISITS, "a pass has gained visits", detail)
            elif left + len(booked) + _may_be_forfeited(player, visits) < PASS_VISITS:
                yield Violation(Law.VISITS, "a pass has lost visits", detail)
            continue
        coming = [visit for visit in booked if player.occurrence_start(visit.event) > player.transport.now()]
        kept = player.world.kept_for(purchase) - player.snapshot.decided_refunds(purchase)
        if coming and len(coming) * PASS_PRICE // PASS_VISITS > kept:
            detail = f"{purchase}: {len(coming)} valid, {euros(kept)} kept"
            yield Violation(Law.VISITS, "visits outlive their pass unpaid", detail)


def _may_be_forfeited(player: Player, visits: list[Registration]) -> int:
    """Count the cancelled visits that need not return to the pass, because they are not fully refundable."""
    cancelled = [
        visit for visit in visits if not visit.tickets and not visit.data["seats"][0].get("passed_on")
    ]
    if REFUND_PERCENT[player.setup.terms] < 100:
        return len(cancelled)
    deadline = player.transport.now() + timedelta(hours=REFUND_HOURS)
    return sum(player.occurrence_start(visit.event) < deadline for visit in cancelled)


def places_have_one_ticket(player: Player) -> Violations:
    for event in (event for event in player.occurrences if not event.cancelled):
        orders = [entry for entry in player.snapshot.registrations if entry.event is event]
        tickets = [ticket.get("spot") for order in orders for ticket in order.tickets]
        if "seats" in player.setup.venue and len(set(tickets) - {None}) < len(tickets):
            yield Violation(Law.PLACES, "a ticket has no seat of its own", f"{event}: {tickets}")
        booked = Counter(ticket.get("slot") for order in orders for ticket in order.active_items)
        for slot in player.snapshot.slots.get(event, ()):
            count = booked[slot["key"]]
            if count != slot["taken"] or count > (0 if slot["cancelled"] else slot["capacity"]):
                yield Violation(Law.PLACES, "a slot is overbooked or miscounted", f"{count} in {slot}")


def codes_keep_their_limit(player: Player) -> Violations:
    """Count the limited code's uses, including transferred and rebooked tickets but not cancelled dates."""
    orders = [order for order in player.snapshot.registrations if not order.event.cancelled]
    tickets = [ticket for order in orders for ticket in order.tickets]
    if (count := sum(ticket["price"]["amount_minor"] == LIMITED_PRICE for ticket in tickets)) > LIMITED_USES:
        yield Violation(Law.CODES, "a code is used too often", f"{count} tickets")


def external_payments_are_not_charged(player: Player) -> Violations:
    """Check that a ticket paid outside the platform is never charged again.

    The other laws ensure that the amount is neither counted nor refunded, because `World` does not contain
    it.
    """
    for purchase in (purchase for purchase in player.world.purchases if purchase.paid_elsewhere):
        covered = min(PRICES[key] for key in purchase.paid_elsewhere)
        registrations = player.snapshot.registrations_of(purchase)
        if not any("arrangement" in ticket for entry in registrations for ticket in entry.data["seats"]):
            yield Violation(Law.ACCOUNTS, "nothing is paid elsewhere", str(purchase))
        for registration in registrations:
            tickets = [ticket for ticket in registration.data["seats"] if "arrangement" in ticket]
            if tickets and registration.data["status"] in ("held", "expired"):
                yield Violation(Law.ACCOUNTS, "what was paid elsewhere is held", str(purchase))
            if any(
                ticket["price"]["amount_minor"] > max(0, PRICES[ticket["category"]] - covered)
                for ticket in tickets
            ):
                yield Violation(Law.ACCOUNTS, "what was paid elsewhere is charged", str(purchase))


def chargebacks_follow_the_provider(player: Player) -> Violations:
    world = player.world
    for session, refunds_before in world.disputes.items():
        payment = world.provider.payments[session]
        payer = world.card_payers[session]
        entries = [
            entry
            for entry in player.snapshot.entries(payer)
            if entry["payment"] == world.provider.payment_id(payment)
        ]
        chargebacks = [entry for entry in entries if entry["kind"].startswith("chargeback")]
        charged_back_minor = world.charged_back(payment)
        not_offset = -pot_balance(entries, "disputed")
        is_lost = payment.dispute_status == "lost"
        symptoms = {
            "its amount differs": pot_balance(chargebacks, "outside") != charged_back_minor,
            "more is offset than was taken": not_offset < 0,
            "it is refunded too": charged_back_minor and len(payment.refunds) > refunds_before,
            "it is listed as refundable": charged_back_minor and pot_balance(entries, "owed", "undecided"),
            "lost money still pays": is_lost and pot_balance(entries, "price", "fee"),
            "tickets are unpaid without a loss": not is_lost
            and pot_balance(chargebacks, "price") < 0
            and charged_back_minor,
        }
        yield from (
            Violation(Law.DISPUTES, symptom, str(payer)) for symptom, applies in symptoms.items() if applies
        )


STANDING_LAWS = (
    no_errors,
    payers_get_their_own_money,
    invoices_equal_charges,
    journal_agrees_with_the_world,
    journal_agrees_with_orders,
    balances_agree_with_the_world,
    rows_never_change,
    chargebacks_follow_the_provider,
    no_private_data_leaks,
    visits_are_conserved,
    places_have_one_ticket,
    codes_keep_their_limit,
    external_payments_are_not_charged,
)


async def closed_months_are_unchanged(player: Player) -> AsyncIterator[Violation]:
    for month, closed in player.closed_months.items():
        before, after = closed.parts(), (await player.export_accounting(month)).parts()
        if part := next((name for name in before if before[name] != after[name]), None):
            gone = [row for row in before[part] if row not in after[part]]
            new = [row for row in after[part] if row not in before[part]]
            yield Violation(Law.CLOSED_MONTH, f"{part} changed", f"{month}: {gone} became {new}")


async def sales_equal_money_kept(player: Player) -> AsyncIterator[Violation]:
    """Compare sales with retained money at the end of a story, once everything is settled."""
    if unsettled := [entry for entry in player.snapshot.registrations if entry.payable or entry.refundable]:
        detail = ", ".join(
            f"{entry.holder} at {entry.event}: {entry.amount('due')} due" for entry in unsettled
        )
        yield Violation(Law.SALES, "a balance cannot be settled", detail)
        return
    books = {
        month: player.closed_months.get(month) or await player.export_accounting(month)
        for month in player.months()
    }
    sales = {month: entry.sales_minor for month, entry in books.items()}
    kept = sum(map(player.world.kept_for, player.world.purchases))
    kept -= sum(entry.amount("charged_back") for entry in player.snapshot.registrations)
    if sum(sales.values()) != kept:
        symptom = "sales are too low" if sum(sales.values()) < kept else "sales are too high"
        yield Violation(Law.SALES, symptom, f"{kept} was kept; the sales are {sales}")
    reports = [await player.read(f"/v1/events/{each.id}/report?consistency=strong") for each in player.events]
    reported = sum(line["sales_minor"] for report in reports for line in report["products"])
    if reported != sum(sales.values()):
        yield Violation(Law.SALES, "the reports differ from the books", f"{reported}; the sales are {sales}")
    for violation in _rates_equal_the_journals(player.snapshot, books.values()):
        yield violation
    for month, month_books in books.items():
        listed = sum(round(row[-1] * 100) for row in month_books.sheet("Sales without an invoice"))
        if listed != sum(rate["total_minor"] for rate in month_books.job.get("taxes_uninvoiced", ())):
            yield Violation(Law.SALES, "the listed sales differ from their sum", month)
        if player.transport.can_skip_time:  # on a cluster, other stories use the provider meanwhile
            for violation in _balance_equals_the_providers(player.world, month, month_books):
                yield violation
    owed = books[player.months()[-1]].sheet("Owed at month end")
    if any(any(row[-2:]) for row in owed):
        yield Violation(Law.SALES, "the books list a settled amount as owed", str(owed))
    if sum(round(row[-3] * 100) for row in owed) != (disputed := _in_open_disputes(player)):
        yield Violation(Law.SALES, "the books list other open disputes", f"{disputed}: {owed}")


def _in_open_disputes(player: Player) -> int:
    """Sum the charged-back money that still covers tickets and fees."""
    world = player.world
    charged_back_ids = set(
        map(world.provider.payment_id, filter(world.charged_back, world.provider.payments.values()))
    )
    entries = [
        entry for entry in player.snapshot.entries(*world.people) if entry["payment"] in charged_back_ids
    ]
    return pot_balance(entries, "price", "fee")


def _balance_equals_the_providers(world: World, month: str, books: Books) -> Violations:
    """Compare each line of the provider's balance with the books, which are derived from the orders."""
    real = Counter[str]()
    for transaction in world.provider.transactions():
        transaction_month = f"{datetime.fromtimestamp(transaction.at_s, UTC):%Y-%m}"
        amount, fee = (
            round(value / world.provider.units(1)) for value in (transaction.amount, transaction.fee)
        )
        if transaction_month > month:
            continue
        real["Closing balance"] += amount - fee
        if transaction_month < month:
            real["Opening balance"] += amount - fee
        elif transaction.kind == "charge" and transaction.page is None:
            real["Money that belongs to no order here"] += amount - fee
        else:
            real[BALANCE_LINES[transaction.kind.partition("_")[0]]] += amount
            real["Fees"] -= fee
    booked = Counter({name: round(amount * 100) for name, _, amount in books.sheet("Provider balance")})
    if booked != real:
        yield Violation(
            Law.BALANCE, "a line differs", f"{month}: {dict(real)} in fact, {dict(booked)} booked"
        )


def money_position(snapshot: Snapshot, purchase: Purchase) -> dict[str, object]:
    """Return the amounts that neither a ticket transfer nor a rebooking may change."""
    refunds = {str(person): snapshot.world.refunded_to(person) for person in purchase.people}
    return {
        "the refunds": {name: minor for name, minor in refunds.items() if minor},
        "the amount paid": snapshot.amount(purchase, "paid"),
        "the price": snapshot.amount(purchase, "total"),
        "the amount due": sum(registration.payable for registration in snapshot.registrations_of(purchase)),
        "the undecided amount": sum(
            registration.undecided for registration in snapshot.registrations_of(purchase)
        ),
        "the invoices": {name: minor for name, minor in snapshot.invoiced(purchase).items() if minor},
    }


def position_is_unchanged(action: str, before: dict[str, object], after: dict[str, object]) -> Violations:
    """Report only the first value of `before` that changed, since later differences follow from it."""
    for name, value in before.items():
        first_invoice = name == "the invoices" and not value  # one that was ordered may be issued only now
        if value != after[name] and not first_invoice:
            yield Violation(Law.NEUTRAL, f"{action} changes {name}", f"{value} became {after[name]}")
            return
