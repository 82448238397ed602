"""Command sequences for rare cases of forms, discounts and chargebacks.

Their decisions are recorded at a release and replayed by later versions, so they need no assertions.
`Partition` decides commands in memory. A "std" ticket costs 4000 cents and a "vip" ticket 7000.
"""

from __future__ import annotations

from tests.support.domain.online_payments import FIRST_PAYMENT
from tests.support.domain.partition import Partition, event_spec, text
from tests.support.released.invalid_events import PASS, TITLE, refuse_creations
from tests.support.released.rare_decisions import (
    AS_HOLDER,
    AT_DOOR,
    DAYS,
    ENCRYPTED_PAYLOAD,
    PROVIDER,
    STD,
    Sale,
)
from veltrix.domain import commands, limits
from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.commands import Actor
from veltrix.domain.events.event import AccessCode, Form, Question, QuestionKind, QuestionScope, RefundStep
from veltrix.domain.events.questions import Condition
from veltrix.domain.events.terms import QuantityDiscount
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.orders.registration import InvoiceWish, PaymentMethod
from veltrix.domain.values import replace


def invalid_options(partition: Partition) -> None:
    """Try to create events whose second question, quantity discounts or grace period is invalid."""
    parent = Question("diet", TITLE, QuestionKind.YES_NO)
    options = (
        {"only_if": Condition("diet", ("maybe",))},  # not an answer to a yes/no question
        {"only_if": Condition("diet", ("true",)), "scope": QuestionScope.TICKET},  # the scopes differ
        {"help": text("")},
        {"allow_later": True},  # only for file questions
        {"min_age": 8},  # only for date questions
        {"kind": QuestionKind.NUMBER, "minimum": 2, "maximum": 1},
    )
    discounts = (
        (QuantityDiscount(min_tickets=2, percent=10),) * (limits.QUANTITY_DISCOUNTS_MAX + 1),
        (QuantityDiscount(min_tickets=1, percent=10),),
        (QuantityDiscount(min_tickets=2, percent=0),),
        (QuantityDiscount(min_tickets=2, percent=10, ticket_types=("unknown",)),),
    )
    specs = [
        event_spec(form=Form(questions=(parent, Question("more", TITLE, **fields)))) for fields in options
    ]
    specs += [event_spec(quantity_discounts=steps) for steps in discounts]
    refuse_creations(partition, [*specs, event_spec(transfer_grace_days=-1)])


def reversed_chargebacks(partition: Partition) -> None:
    """Reverse chargebacks of a cancellation fee, a downgrade fee, and a course that was cancelled midway."""
    sale = Sale(
        partition, days=DAYS, ends_local=DAYS[-1].ends_local, refund_steps=(RefundStep(hours=24, percent=50),)
    )
    cancelled, downgraded, _ = orders = [sale.order("vip") for _ in range(3)]
    for order in orders:
        sale.pay(order, 7000, FIRST_PAYMENT, PROVIDER)
    sale.submit(commands.Cancel(cancelled), **AS_HOLDER)
    sale.submit(commands.Move(downgraded, sale.ticket_number(downgraded), "std"), **AS_HOLDER)

    def charge_back(amount_minor: int) -> None:
        for order in orders:
            payment = sale[order].account.payments[0].id
            sale.submit(
                commands.RecordDispute(
                    order,
                    payment,
                    withdrawn_minor=amount_minor,
                    offset_minor=amount_minor,
                    is_lost=amount_minor > 0,
                )
            )

    for amount_minor in (-1, 7000, 7000):  # an invalid total, the full price, and a repeated report
        charge_back(amount_minor)
    partition.now_ms = DAYS[1].planned_start_ms("Europe/Berlin")
    sale.submit(commands.CancelEvent())
    charge_back(0)  # the total that the bank took back drops to 0, which is the reversal


def lost_discounts(partition: Partition) -> None:
    """Return the paid ticket of a two-for-one order, as buyer and as later holder. Then refund in part."""
    sale = Sale(partition, quantity_discounts=(QuantityDiscount(min_tickets=2, percent=100),))
    orders = sale.paid_order("vip", "std"), sale.transfer(sale.paid_order("vip", "std"))
    for order in orders:
        sale.submit(
            commands.Cancel(order, sale.ticket_number(order)), **AS_HOLDER | {"holder": sale[order].holder}
        )
    sale.submit(commands.CancelEvent())
    sale.submit(commands.ReturnMoney(orders[0], percent=50))


def late_orders(partition: Partition) -> None:
    """Order a pass by bank transfer after its event began, and a prorated ticket whose days are over."""
    course = {"days": DAYS, "ends_local": DAYS[-1].ends_local, "prorated": True}
    past = Sale(partition, ticket_types=(replace(STD, valid_days=("day-1",)),), **course)
    fields = {"ends_local": "2027-12-01T18:00", "transfers_in_time": True}
    passes = Sale(partition, ticket_types=(replace(STD, pass_terms=PASS),), **fields)
    partition.now_ms = DAYS[1].planned_start_ms("Europe/Berlin")
    past.order(actor=Actor.ORGANIZER, payment=AT_DOOR)
    passes.order()


def late_approval_with_code(partition: Partition) -> None:
    sale = Sale(partition, needs_approval=True, access_codes=(AccessCode("code", uses=1),))
    order = sale.order(access_code="code")
    sale.submit(commands.Decline(order, sale[order].person))
    sale.submit(commands.Approve(order, sale[order].person))


def transfers_after_restores(partition: Partition) -> None:
    sale = Sale(partition)
    order = sale.order()
    for _ in range(2):
        partition.advance_time(3600)
        sale.submit(commands.MarkRestored(partition.now_ms, skip_tickets=100), actor=Actor.SYSTEM)
        reference = payment_reference(sale[order])
        sale.transfer(order)
        sale.pay(order, 100, reference, MoneySource.TRANSFER)


def recovered_payments(partition: Partition) -> None:
    """Recover the payments of orders with and without an invoice request, and issue their invoices."""
    sale = Sale(partition)
    for fields in ({"invoice": InvoiceWish("INV", "en", ENCRYPTED_PAYLOAD)}, {}):
        order = sale.order(payment=PaymentMethod.ONLINE, **fields)
        sale.pay(order, 4000, FIRST_PAYMENT, PROVIDER, recovered=True)
        sale.submit(commands.IssueInvoice(order, "INV", "en", ENCRYPTED_PAYLOAD))


def booking_invoices(partition: Partition) -> None:
    """Issue invoices for bookings whose other dates must be paid a day earlier or later."""
    sale = Sale(partition)
    for difference_ms in (-limits.DAY_MS, limits.DAY_MS):
        order = sale.order()
        due_ms = sale[order].pay_by_ms + difference_ms
        sale.submit(commands.IssueInvoice(order, "INV", "en", ENCRYPTED_PAYLOAD, others_due_ms=due_ms))


def early_ends(partition: Partition) -> None:
    """End paid, invoiced and unpaid tickets early, around a day cancelled with or without a refund."""
    for refund in (False, True):
        sale = Sale(partition, days=DAYS, ends_local=DAYS[-1].ends_local)
        paid = sale.order("std", "vip", payment=AT_DOOR, invoice=InvoiceWish("INV", "en", ENCRYPTED_PAYLOAD))
        sale.pay(paid, 11_000, FIRST_PAYMENT, PROVIDER)
        unpaid, reserved = sale.order(payment=AT_DOOR), sale.order()
        ending = commands.EndTicket(paid, sale.ticket_number(paid), "day-3")
        sale.submit(ending, **AS_HOLDER)
        sale.submit(replace(ending, ticket_number=99))
        sale.submit(ending)
        sale.submit(commands.CancelDay("day-2", refund=refund))
        for order in (paid, unpaid, reserved):
            for day in DAYS:
                sale.submit(commands.EndTicket(order, sale.ticket_number(order), day.key))
        sale.submit(commands.Move(paid, ending.ticket_number, "vip"))
        sale.submit(commands.CancelDay("day-3", refund=True))
        sale.submit(commands.RefundDay(paid, "day-3"), actor=Actor.SYSTEM)


def change_after_moved_day(partition: Partition) -> None:
    """Change a course whose moved day remembers its planned start."""
    sale = Sale(partition, days=DAYS, ends_local=DAYS[-1].ends_local)
    sale.order(payment=AT_DOOR)
    sale.submit(commands.MoveDay("day-3", "2027-05-04T10:00", "2027-05-04T18:00"))
    sale.change(venue=sale.partition.event(sale.event).spec.title)


SCENARIOS = (
    invalid_options,
    reversed_chargebacks,
    lost_discounts,
    late_orders,
    late_approval_with_code,
    transfers_after_restores,
    recovered_payments,
    booking_invoices,
    early_ends,
    change_after_moved_day,
)
