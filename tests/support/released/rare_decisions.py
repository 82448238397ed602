"""Command sequences for branches of the domain rules that neither tests nor random commands reach.

Their decisions are recorded at a release and replayed by later versions, so they need no assertions, and many
commands are invalid on purpose. `Partition` decides commands in memory.

Only a release's own code adds to its recordings. To record a new sequence, copy this folder into a checkout
of the release, run `python -m tests.support.released.write_rules RELEASE --supplement RULES` there, and
commit the new file.
"""

from __future__ import annotations

from typing import Any

from msgspec import UNSET

from tests.support.domain.online_payments import FIRST_PAYMENT
from tests.support.domain.partition import Partition, dummy_payload, event_spec, make_ticket_type, text
from tests.support.draws import draw_spec
from tests.support.released.invalid_events import PASS, invalid_changes, invalid_creations
from veltrix.domain import commands, limits
from veltrix.domain.accounts.account import MoneySource, RefundStatus
from veltrix.domain.commands import Actor, ChosenAddOn, Guest
from veltrix.domain.decider import Judgement
from veltrix.domain.events.event import (
    AccessCode,
    BankTransfer,
    Day,
    Holds,
    OnlinePayment,
    PaymentTerms,
    PoolSpec,
    RefundStep,
    TaxPart,
    UnpaidLimit,
    Waitlist,
    Window,
)
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.orders.registration import (
    Arrangement,
    InvoiceWish,
    Origin,
    PassVisit,
    PaymentMethod,
    Registration,
    Source,
)
from veltrix.domain.values import replace

ENCRYPTED_PAYLOAD = dummy_payload("cmd_box")
TRANSFER = BankTransfer("Acme", "DE89370400440532013000", days=14)
STD, VIP = make_ticket_type("std", price_minor=4000), make_ticket_type("vip", price_minor=7000)
MEAL = make_ticket_type("meal", price_minor=1000, addon_to=("std",))
DAYS = tuple(Day(f"day-{day}", f"2027-05-0{day}T10:00", f"2027-05-0{day}T18:00") for day in (1, 2, 3))
AS_HOLDER: dict[str, Any] = {"actor": Actor.REGISTRANT, "holder": 1}
"""Options that send a command as the order's first holder instead of the organizer."""
AT_DOOR, BY_HAND, PROVIDER = PaymentMethod.AT_DOOR, MoneySource.BY_HAND, MoneySource.PROVIDER


class Sale:
    """An open event with prices and every payment method."""

    def __init__(self, partition: Partition, capacity: int = 100, **changes: Any) -> None:
        usual = {
            "slug": f"event-{partition.envelope_count}",
            "ticket_types": (STD, VIP, MEAL, make_ticket_type("free")),
        }
        usual["payment"] = PaymentTerms(at_door=True, transfer=TRANSFER, online=OnlinePayment())
        self.partition = partition
        self.event = partition.create(event_spec(capacity, **usual | changes))

    def __getitem__(self, order: str) -> Registration:
        return self.partition.registration(order)

    def submit(self, body: commands.Command, **sender: Any) -> Judgement:
        return self.partition.submit(body, self.event, **sender)

    def order(self, *ticket_types: str, actor: Actor = Actor.REGISTRANT, **fields: Any) -> str:
        """Order one ticket of each given type as a new person, and return the registration's id."""
        fields.setdefault("payment", PaymentMethod.TRANSFER)
        body = commands.Register(
            f"person-{self.partition.envelope_count}",
            ENCRYPTED_PAYLOAD,
            ticket_types or ("std",),
            form_version=1,
            **fields,
        )
        return self.submit(body, actor=actor).decision.subject

    def paid_order(self, *ticket_types: str, **fields: Any) -> str:
        order = self.order(*ticket_types, **fields)
        self.pay(order, self[order].total_minor())
        return order

    def pay(self, order: str, amount_minor: int, *details: Any, **fields: Any) -> None:
        self.submit(commands.RecordPayment(order, self[order].person, amount_minor, *details, **fields))

    def refund(self, order: str, amount_minor: int, **fields: Any) -> None:
        self.submit(commands.RecordRefund(order, self[order].person, amount_minor, BY_HAND, **fields))

    def send_refund(self, order: str, amount_minor: int, status: RefundStatus) -> None:
        person = self[order].person
        payment = self[order].account.payments[0]
        money = amount_minor, payment.source, payment.reference
        self.submit(commands.BeginRefund(order, person, "refund-1", *money, (payment.id,), owed_only=False))
        self.submit(commands.EndRefund(order, person, "refund-1", status, *money))

    def transfer(self, order: str, ticket_number: int | None = None) -> str:
        """Transfer the order or one ticket to a new person, and return their registration's id."""
        judgement = self.submit(
            commands.Transfer(
                order, f"person-{self.partition.envelope_count}", ENCRYPTED_PAYLOAD, ticket_number
            )
        )
        # A single ticket becomes a new registration, which the second fact creates.
        return order if ticket_number is None else judgement.facts[1].registration.id

    def ticket_number(self, order: str, index: int = 0) -> int:
        return self[order].items[index].number

    def expire(self, order: str) -> None:
        self.partition.now_ms = max(self.partition.now_ms, self[order].hold_deadline_ms)
        self.submit(commands.ExpireHold(order, self[order].hold_number), actor=Actor.SYSTEM)

    def change(self, **changes: Any) -> None:
        event = self.partition.event(self.event)
        self.submit(commands.ChangeEvent(replace(event.spec, **changes), event.version))


def suspicious_orders(partition: Partition) -> None:
    """Confirm and cancel orders that count towards the limit on unpaid tickets."""
    sale = Sale(partition, unpaid_limit=UnpaidLimit(network_percent=100))
    for method in PaymentMethod:
        order = sale.order(payment=method, origin=Origin("network", f"mailbox-{method}"))
        sale.submit(commands.Cancel(order, unless_confirmed=True))
        sale.submit(commands.ConfirmHold(order, mailbox=f"mailbox-{method}"), **AS_HOLDER)
        sale.submit(commands.Cancel(order, unless_confirmed=True))
    order = sale.order("std", "std", origin=Origin("network", "mailbox"))
    sale.pay(order, 100)
    sale.submit(commands.Cancel(order, unless_confirmed=True))
    for ticket_number in (sale.ticket_number(order), None):
        sale.submit(commands.Cancel(order, ticket_number, suspicious=True))


def rare_orders(partition: Partition) -> None:
    """Order with invalid add-ons, by import and without a payment method, and confirm holds as the buyer."""
    extras = [
        make_ticket_type(f"extra-{number}", addon_to=()) for number in range(limits.ADDONS_PER_TICKET_MAX + 1)
    ]
    sale = Sale(
        partition,
        ticket_types=(replace(STD, minimum_minor=1000), make_ticket_type("free"), *extras),
        access_codes=(AccessCode("code", locks=False),),
        codes_by_ticket_type=True,
        returning_until=48,  # buyers may cancel until 48 hours before the start
        refund_steps=(RefundStep(hours=72, percent=100), RefundStep(hours=24, percent=50)),
    )
    sale.order(addons=tuple(ChosenAddOn(ticket_number=0, ticket_type=extra.key) for extra in extras))
    sale.order(addons=(ChosenAddOn(ticket_number=5, ticket_type="extra-0"),), access_code="code")
    imported = {"actor": Actor.ORGANIZER, "source": Source.IMPORT, "paid": True}
    sale.order("free", **imported)
    sale.order(prices=(500,), **imported)
    sale.submit(commands.ConfirmHold(sale.order(booking="booking-1", payment=AT_DOOR)), **AS_HOLDER)
    Sale(partition, ticket_types=(make_ticket_type("std"),), payment=PaymentTerms()).order(payment=UNSET)
    sale = Sale(partition, payment=None, holds=Holds(ttl_s=600))
    order = sale.order(payment=UNSET)
    sale.submit(commands.ConfirmHold(order), ticket_number=sale.ticket_number(order), **AS_HOLDER)


def price_steps(partition: Partition) -> None:
    """Order beyond an early-bird quota, and approve applications after their ticket type's sale has
    closed.
    """
    early = make_ticket_type("early", "main", "early", price_minor=3000)
    sale = Sale(
        partition,
        pools=(PoolSpec("main", capacity=2), PoolSpec("early", capacity=1)),
        ticket_types=(early, replace(MEAL, after="early"), replace(STD, after="early")),
        access_codes=(AccessCode("code", locks=False),),
        codes_by_ticket_type=True,
    )
    sale.order("early", "early", max_total_minor=6000, access_code="code")
    sale.order("std", "std", "std", max_total_minor=12_000)
    closing = replace(STD, window=Window(closes_ms=partition.now_ms + 1000))
    sale = Sale(partition, capacity=1, ticket_types=(closing,), needs_approval=True)
    applications = [sale.order(), sale.order()]
    partition.advance_time(2)
    sale.change(payment=PaymentTerms(at_door=True))
    for order in applications:
        sale.submit(commands.Approve(order))


def ticket_changes(partition: Partition) -> None:
    """Change the type of tickets, cancel with a fee, and change a waitlisted order."""
    sale = Sale(partition)
    for order in (
        sale.order(addons=(ChosenAddOn(ticket_number=0, ticket_type="meal"),)),
        sale.order(visit=PassVisit("visit-1", "pass-1")),
    ):
        sale.submit(commands.Move(order, sale.ticket_number(order), "free"), **AS_HOLDER)
    order = sale.paid_order("vip")
    sale.submit(commands.Move(order, sale.ticket_number(order), "std"), **AS_HOLDER)
    sale.submit(commands.Move(order, sale.ticket_number(order), "vip"))
    for order in (sale.paid_order("std", "free"), sale.order()):
        sale.submit(commands.Cancel(order, fee_minor=500), **AS_HOLDER)
    sale = Sale(
        partition,
        access_codes=(AccessCode("all"), AccessCode("code", ticket_types=("std",))),
        codes_by_ticket_type=True,
    )
    order = sale.order(access_code="code")
    sale.submit(commands.Move(order, sale.ticket_number(order), "vip"), **AS_HOLDER)
    sale = Sale(partition, capacity=1, waitlist=Waitlist(5))
    _, waiting = sale.order(), sale.order()
    sale.pay(waiting, 100, accept_less=True)
    sale.submit(commands.Transfer(waiting, "friend", ENCRYPTED_PAYLOAD, sale.ticket_number(waiting)))
    sale.submit(commands.Cancel(waiting), **AS_HOLDER)


def former_holders(partition: Partition) -> None:
    """Transfer an order repeatedly, then pay, invoice, correct and erase for its former holders."""
    sale = Sale(partition, one_per_email=True)
    order = sale.order()
    other = sale.paid_order(guests=(Guest("guest", ENCRYPTED_PAYLOAD),))
    sale.submit(commands.Transfer(other, sale[order].person, ENCRYPTED_PAYLOAD, corrects=True))
    sale.submit(commands.CheckIn(sale.ticket_number(other), holder=1, scan_id="scan-1"))
    sale.submit(commands.Transfer(other, "corrected", ENCRYPTED_PAYLOAD, corrects=True))
    sale.transfer(order)
    reference = payment_reference(sale[order])
    sale.pay(order, 1000)
    sale.submit(commands.IssueInvoice(order, "INV", "en", ENCRYPTED_PAYLOAD))
    sale.transfer(order)
    mistyped = reference[:-1] + ("A" if reference[-1] != "A" else "B")
    sale.pay(order, 3000, f"{mistyped} {reference} {reference[:6]}UUUU {reference[:6]}", MoneySource.TRANSFER)
    former = sale[order].former_holders[1]
    sale.pay(order, 100, payment_reference(sale[order], sale[order].former_holders[0].order))
    sale.submit(
        commands.IssueInvoice(order, "INV", "en", ENCRYPTED_PAYLOAD, order=former.order),
        actor=Actor.REGISTRANT,
        holder=former.holder,
    )
    sale.submit(
        commands.Transfer(order, "corrected", ENCRYPTED_PAYLOAD, corrects=True, order=former.order),
        actor=Actor.REGISTRANT,
        holder=sale[order].holder,
    )
    sale.submit(
        commands.RemoveAttendee(order, former.person, dummy_payload("cmd_erased"), order=former.order)
    )


def rare_payments(partition: Partition) -> None:
    """Cover oversized, reversed, unmatched and test-mode payments, and a currency with three decimals."""
    sale = Sale(partition)
    order = sale.paid_order("std", "vip")
    sale.pay(order, limits.PRICE_MAX_MINOR * limits.TICKETS_PER_REGISTRATION_MAX)
    sale.refund(order, 500, ticket_number=sale.ticket_number(order), accept_less=True, after_restore=True)
    sale.submit(
        commands.ReversePayment(order, sale[order].person, amount_minor=300, source=BY_HAND, accept_less=True)
    )
    sale.submit(commands.Cancel(order))
    sale.send_refund(order, 1000, RefundStatus.CANCELLED)
    with_meal = sale.paid_order()
    sale.submit(commands.ChooseAddOn(with_meal, sale.ticket_number(with_meal), "meal"), **AS_HOLDER)
    sale.submit(commands.QuestionPayment(with_meal, "question-1"))
    sale.expire(with_meal)
    sale.pay(with_meal, 1)
    sale.submit(commands.QuestionPayment(with_meal, "question-1", answered=True))
    sale = Sale(
        partition,
        ticket_types=(replace(STD, currency="KWD"),),
        refund_steps=(RefundStep(hours=24, percent=1),),
    )
    order = sale.order()
    for amount_minor in (9, 3991):
        sale.pay(order, amount_minor)
    sale.submit(commands.Cancel(order), **AS_HOLDER)
    sale = Sale(partition, ticket_types=(replace(STD, pass_terms=PASS),))
    order = sale.order(payment=PaymentMethod.ONLINE)
    sale.pay(order, 4000, FIRST_PAYMENT, PROVIDER, test_mode=True)
    sale.submit(commands.UsePass(order, "visit-1", sale.event, partition.now_ms))


def rare_invoices(partition: Partition) -> None:
    sale = Sale(
        partition,
        ticket_types=(replace(STD, tax_parts=(TaxPart(text("Dinner"), price_minor=4000, rate_bp=700),)),),
    )
    covered = sale.order(actor=Actor.ORGANIZER, arrangement=Arrangement.PAID_ELSEWHERE)
    sale.submit(commands.IssueInvoice(covered, "INV", "en", ENCRYPTED_PAYLOAD))
    order = sale.order("std", "std", invoice=InvoiceWish("INV", "en", ENCRYPTED_PAYLOAD))
    sale.pay(order, 4000)
    sale.submit(commands.Cancel(order, sale.ticket_number(order, 1)))


def rebookings(partition: Partition) -> None:
    """Move checked-in, paid, unpaid and waitlisted orders from a cancelled event to another one."""
    source, target = Sale(partition, capacity=3, waitlist=Waitlist(5)), Sale(partition, ticket_types=(VIP,))
    admitted = source.paid_order()
    paid = source.paid_order()
    unpaid = source.order()
    waiting = source.order()
    source.pay(waiting, 100)
    source.submit(commands.CheckIn(source.ticket_number(admitted), holder=1, scan_id="scan-1"))
    source.submit(commands.CancelEvent())
    for order in (admitted, paid, unpaid, waiting):
        new = target.order("vip", payment=AT_DOOR)
        source.submit(
            commands.LeaveOccurrence(order, source[order].person, new, (source.ticket_number(order),)),
            actor=Actor.SYSTEM,
        )
        for ticket_numbers in () if order == admitted else ((), (target.ticket_number(new),)):
            handover = source[order].account.rebooked
            target.submit(
                commands.JoinOccurrence(new, target[new].person, ticket_numbers, handover, confirm=True)
            )
        target.submit(
            commands.IssueInvoice(new, "INV", "en", ENCRYPTED_PAYLOAD, order=source[order].account.order)
        )


def changed_days(partition: Partition) -> None:
    """Cancel, refund and reschedule single days of a three-day event."""
    sale = Sale(partition, days=DAYS, ends_local=DAYS[-1].ends_local)
    late, transferred = sale.order(), sale.order("std", payment=AT_DOOR)
    sale.pay(transferred, 4000, FIRST_PAYMENT, PROVIDER)
    sale.expire(late)
    sale.submit(commands.CancelDay("day-2", refund=True))
    sale.pay(late, 4000)
    sale.submit(commands.RefundDay(transferred, "day-2"), actor=Actor.SYSTEM)
    sale.transfer(transferred)
    sale.send_refund(transferred, 1000, RefundStatus.SENT)
    sale.submit(commands.MoveDay("day-2", "2027-05-04T10:00", "2027-05-04T18:00"))
    sale.submit(commands.MoveDay("day-1", "2027-01-01T10:00", "2027-01-01T18:00"))
    sale.submit(commands.MoveDay("day-1", DAYS[-1].starts_local, DAYS[-1].ends_local))
    partition.now_ms = DAYS[0].planned_start_ms("Europe/Berlin")
    sale.submit(commands.MoveDay("day-1", "2027-05-01T09:00", DAYS[0].ends_local))


def rare_draws(partition: Partition) -> None:
    partition.submit(commands.CloseDraw(), partition.create(draw_spec(), opened=False), actor=Actor.SYSTEM)
    sale = Sale(partition, draw=draw_spec().draw)
    entry = sale.order()
    sale.submit(commands.VerifyEntry(entry, "somebody else", "mailbox"), **AS_HOLDER)


def full_accounts(partition: Partition) -> None:
    """Exceed the limits on transfers, refunds, and payments forwarded to a new holder."""
    sale = Sale(partition)
    order = sale.paid_order()
    for _ in range(limits.FORMER_HOLDERS_MAX + 1):
        sale.transfer(order)
    order = sale.paid_order()
    for _ in range(limits.REFUNDS_MAX + 1):
        sale.refund(order, 1)
    order = sale.order("std", "std")
    received = sale.transfer(order, sale.ticket_number(order))
    for _ in range(limits.PAYMENTS_MAX):
        sale.pay(received, 1)
    sale.pay(order, 8000)


SCENARIOS = (
    invalid_creations,
    invalid_changes,
    suspicious_orders,
    rare_orders,
    price_steps,
    ticket_changes,
    former_holders,
    rare_payments,
    rare_invoices,
    rebookings,
    changed_days,
    rare_draws,
    full_accounts,
)
