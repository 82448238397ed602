"""Selects the invoices that are attached to a mail."""

from __future__ import annotations

from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.mail.spec import Source
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import Invoice, PaymentState
from veltrix.domain.rules.billing import invoices_of, open_invoices
from veltrix.services.notification.notice_data import NoticeData


def mailed_invoices(data: NoticeData, *, shows_balance: bool = False) -> list[Invoice]:
    """Return the invoices to attach to a mail. Only their buyer gets them.

    These are the invoices issued with the change that the mail is about. Confirmations, payment mails,
    payment reminders and resent tickets also carry each open invoice and the cancellation of its
    predecessor, because a bookkeeper needs both. So does an organizer's message that `shows_balance` to
    somebody who owes money.
    """
    registration, previous_holder = data.registration, data.previous_holder
    # HANDED_OVER is the mail that confirms a ticket transfer to the person who gave the tickets away.
    if not registration.invoices or data.is_for_attendee or data.notice.kind == NoticeKind.HANDED_OVER:
        return []
    # After a ticket transfer, a previous holder gets only the invoices of their own purchase.
    order = order_of(registration) if previous_holder is None else previous_holder.order
    invoices = invoices_of(registration, order)
    kind = NoticeKind(data.notice.kind)
    # The mail was caused by a fact, and not by a change of the event itself.
    announces_order_change = kind.spec.source is Source.FACT and data.fact.event_after is None
    attached = []
    if announces_order_change:
        attached = [invoice for invoice in invoices if invoice.version == registration.version]
    is_payment_reminder = shows_balance and registration.payment_state() is PaymentState.DUE
    if kind.spec.with_invoice or is_payment_reminder:
        for invoice in open_invoices(registration, order):
            if invoice not in attached:
                # A replacement invoice and its credit note both name the replaced invoice in `about`.
                cancellations = [
                    note
                    for note in invoices
                    if note.cancels and note.about == invoice.about and note not in attached
                ]
                if cancellations:
                    attached.append(cancellations[-1])
                attached.append(invoice)
    return attached
