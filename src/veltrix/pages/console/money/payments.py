"""An event's Money tab: its totals, the payments that need a decision, and the list of all payments.

A payment that needs a decision is shown as a "question". It is either a bank transfer that matches no order,
or an online payment with a dispute or a failed refund. Amounts named `*_minor` are in minor currency units.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple
from urllib.parse import quote

from veltrix.domain.accounts.account import MoneySource
from veltrix.features.payments.bank.refund_file_operations import TransferRefundPage
from veltrix.features.payments.lists import PaymentPage, PaymentRow
from veltrix.features.payments.online.operations import PaymentList, PaymentShown
from veltrix.features.registrations.summaries import PaymentTotals
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.figures import FiguresOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.events import (
    contact_names_by_id,
    read_event,
    summary_of,
    uses_test_payments,
)
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.money.questions import (
    Question,
    concerned_registration,
    online_question,
    owed_refunds,
    transfer_question,
)
from veltrix.pages.console.money.unmatched_payments import (
    question_dialog,
    read_unmatched_payments,
    resolve_unmatched_payment,
)
from veltrix.pages.console.money.views import payments_page
from veltrix.pages.kit.parts import Badge, Link
from veltrix.ports.access import Scope

_PAGE_SIZE: Final = 50
_FIGURES_PER_ROW: Final = 4


class Figure(NamedTuple):
    """A labelled total at the top of the tab, such as the amount received."""

    label: str
    value: str
    detail: str = ""
    link: Link | None = None


class ListedPayment(NamedTuple):
    """A row of the payment list."""

    payment: PaymentRow
    when: str
    reference: str
    """The reference of a manually recorded payment. Other references are just ids, and are not shown."""
    status: Badge | None
    """What the registration still owes or is owed, if anything."""


class PaymentPages(PageGroup):
    @console_page("GET", "/events/{event}/payments", "payments", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        return await _page(visitor, {})

    @console_form("/events/{event}/payments", "settlePayment", Scope.WRITE)
    async def settle(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Resolve an unmatched transfer or a problem with an online payment.

        For an online payment, the action "dealt_with" dismisses the problem, and "returned" also records that
        the organizer has paid the failed refund in another way.
        """
        action = fields.get("action", "")
        if action == "returned" and not has_confirmed(fields):
            return await _confirm_manual_refund(visitor, fields) or visitor.redirect(payments_page(visitor))
        with on_problem(_page, visitor, fields):
            if action in ("dealt_with", "returned"):
                path = f"{_problems_path(visitor)}/{quote(fields.get('payment', ''))}/dismiss"
                await visitor.api.post(path, {"returned": action == "returned"})
            else:
                await resolve_unmatched_payment(visitor, fields)
        return visitor.redirect(payments_page(visitor), "saved")


async def _confirm_manual_refund(visitor: Visitor, fields: Fields) -> HttpResponse | None:
    """Ask for confirmation before recording failed refunds as sent; None if they are already settled."""
    for payment in await _troubled_online_payments(visitor):
        if payment.id == fields.get("payment") and (owed := owed_refunds(payment)):
            recipient_count = len({refund.registration for refund in owed})
            # After a ticket transfer, the original payer (`owed_to`) is notified too.
            if any(refund.owed_to and refund.owed_to.email for refund in owed):
                recipient_count += 1
            money = visitor.fmt.money(sum(refund.amount_minor for refund in owed), payment.currency)
            return ask_confirmation(
                visitor, await read_event(visitor), fields, "returned_otherwise", recipient_count, money=money
            )
    return None


async def _page(visitor: Visitor, rejected_fields: Fields, problem: Problem | None = None) -> HttpResponse:
    if dialog := await question_dialog(visitor, rejected_fields, problem):
        return dialog
    event = await read_event(visitor)
    cursor = visitor.query.get("cursor", "")
    unmatched_transfers = await read_unmatched_payments(visitor)
    payment_page = await visitor.api.read(
        PaymentPage, f"/v1/events/{event.id}/payments", cursor=cursor, limit=_PAGE_SIZE
    )
    summary = await summary_of(visitor, event.id)
    sums = summary.payments
    return visitor.page(
        "payments.html",
        problem,
        event=event,
        # Whether to warn that the online payments are only tests.
        practising=sums and sums.received.get("provider") and await uses_test_payments(visitor, event),
        fault_texts=visitor.fault_texts(problem),
        figures=await _figures(visitor, event, sums, summary.figures) if sums else [],
        summary=summary,
        questions=[
            *await _online_questions(visitor, event),
            *(transfer_question(visitor, question) for question in unmatched_transfers.items),
        ],
        unlisted=unmatched_transfers.total - len(unmatched_transfers.items),
        has_transfers=bool(unmatched_transfers.items),
        page=payment_page,
        rows=list(_rows(visitor, event, payment_page.items)),
    )


async def _figures(
    visitor: Visitor, event: EventOut, sums: PaymentTotals, totals: FiguresOut
) -> list[Figure]:
    """Return the totals: payments, due, reserved, to refund, charged back and refunded.

    `paid_minor` is a net amount. If 1,000 was paid, 200 refunded (`returned_minor`) and 50 charged back, it
    is 750. The payments are therefore the sum of the three.
    """
    labels = visitor.text["figures"]
    words = visitor.text["payments"]

    def money(minor: int) -> str:
        return visitor.fmt.money(minor, sums.currency)

    def orders_link(state: str) -> Link | None:
        count = sums.registrations.get(state)
        href = f"/console/events/{event.id}/people?payment={state}"
        return Link(words["orders"].format(count=count), href) if count else None

    sources = " · ".join(f"{words['sources'][name]} {money(minor)}" for name, minor in sums.received.items())
    if len(sums.received) == 1:
        sources = words["sources"][next(iter(sums.received))]
    figures = [
        Figure(
            labels["payments"],
            money(sums.paid_minor + sums.returned_minor + sums.charged_back_minor),
            sources,
        )
    ]
    if event.status != "cancelled":
        figures += _unpaid_figures(visitor, sums, totals)
    # A refund is undecided until the organizer grants it or keeps the money as a fee.
    undecided_note = ""
    if 0 < sums.undecided_minor < totals.to_refund_minor and event.status != "cancelled":
        undecided_note = words["undecided_part"].format(amount=money(sums.undecided_minor))
    bank_refunds = await visitor.api.read(
        TransferRefundPage, f"/v1/events/{event.id}/transfer-refunds", limit=_PAGE_SIZE
    )
    bank_refunds_link = Link(words["by_bank"], f"{payments_page(visitor)}/refunds")
    refund_link = (
        bank_refunds_link if bank_refunds.items or bank_refunds.next_cursor else orders_link("refund_owed")
    )
    figures.append(Figure(labels["to_refund"], money(totals.to_refund_minor), undecided_note, refund_link))
    if sums.withdrawn_minor:  # taken back by banks in chargebacks
        figures.append(Figure(visitor.text["books"]["withdrawn"], money(sums.withdrawn_minor)))
    if sums.returned_minor or len(figures) < _FIGURES_PER_ROW:
        figures.append(Figure(words["returned"], money(sums.returned_minor)))
    return figures


def _unpaid_figures(visitor: Visitor, sums: PaymentTotals, totals: FiguresOut) -> Iterator[Figure]:
    """Yield what is due and, if there is any, what is reserved, each with a link to its orders."""

    def figure(name: str, minor: int, statuses: list[str]) -> Figure:
        count = sum(sums.unpaid.get(status, 0) for status in statuses)
        href = f"/console/events/{visitor.event_id}/people?payment=due&status={','.join(statuses)}"
        link = Link(visitor.text["payments"]["orders"].format(count=count), href) if minor and count else None
        return Figure(visitor.text["figures"][name], visitor.fmt.money(minor, sums.currency), link=link)

    yield figure("due", totals.due_minor, [status for status in sums.unpaid if status != "held"])
    if totals.reserved_minor:
        # With nothing due, an unpaid confirmed order has reserved a further ticket.
        yield figure("reserved", totals.reserved_minor, ["held"] if totals.due_minor else list(sums.unpaid))


def _rows(visitor: Visitor, event: EventOut, payments: list[PaymentRow]) -> Iterator[ListedPayment]:
    """Yield the payment rows, showing each registration's balance only at its newest payment."""
    seen = set[str]()
    for payment in payments:
        when = visitor.fmt.ago(payment.time, event.time_zone) if payment.time else ""
        status = None
        # Negative rows are refunds and chargebacks.
        if payment.amount_minor >= 0 and payment.registration not in seen:
            seen.add(payment.registration)
            status = _balance(visitor, payment)
        yield ListedPayment(
            payment=payment,
            when=visitor.fmt.day(payment.day, short=True) if payment.day else when,
            reference=payment.reference if payment.source == MoneySource.BY_HAND else "",
            status=status,
        )


def _balance(visitor: Visitor, payment: PaymentRow) -> Badge | None:
    """Describe the balance of the payment's registration. A negative `due_minor` is owed to the buyer."""
    if not payment.due_minor:
        return None
    if payment.due_minor > 0:
        state = "missing"
    elif payment.undecided:
        state = "undecided"
    else:
        state = "to_return"
    amount = visitor.fmt.money(abs(payment.due_minor), payment.currency)
    return Badge(visitor.text["payments"]["states"][state].format(amount=amount))


async def _online_questions(visitor: Visitor, event: EventOut) -> list[Question]:
    payments = await _troubled_online_payments(visitor)
    names = await contact_names_by_id(
        visitor, event.id, [concerned_registration(payment) for payment in payments]
    )
    return [
        online_question(visitor, event, payment, names.get(concerned_registration(payment)))
        for payment in payments
    ]


async def _troubled_online_payments(visitor: Visitor) -> list[PaymentShown]:
    return (await visitor.api.read(PaymentList, _problems_path(visitor))).items[:_PAGE_SIZE]


def _problems_path(visitor: Visitor) -> str:
    return f"/v1/events/{visitor.event_id}/online-payment-problems"
