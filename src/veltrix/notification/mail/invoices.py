"""Which invoices go with a mail."""

from __future__ import annotations

from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.mail.spec import Source
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import Invoice, PaymentState
from veltrix.domain.rules.billing import invoices_of
from veltrix.notification.notice_data import NoticeData


def mailed_invoices(data: NoticeData, *, shows_balance: bool = False) -> list[Invoice]:
    """Those that were written with what the mail is about. With a confirmation, a payment, a reminder to pay
    and tickets that are sent again, also the one that holds, and the cancellation of the one before: a
    bookkeeper needs both. So has an organizer's message that `shows_balance` to somebody who owes money. Only
    their buyer gets them."""
    registration, previous_holder = data.registration, data.previous_holder
    if not registration.invoices or data.is_for_attendee or data.notice.kind == NoticeKind.HANDED_OVER:
        return []
    order = order_of(registration) if previous_holder is None else previous_holder.order
    theirs = invoices_of(registration, order)
    kind = NoticeKind(data.notice.kind)
    is_of_change = kind.spec.source is Source.FACT and data.fact.event_after is None
    found = [each for each in theirs if each.version == registration.version and is_of_change]
    reminds = shows_balance and registration.payment_state() is PaymentState.DUE
    if (kind.spec.with_invoice or reminds) and theirs and theirs[-1] not in found and not theirs[-1].cancels:
        found += [each for each in theirs[-2:-1] if each.cancels and each not in found]
        found.append(theirs[-1])
    return found
