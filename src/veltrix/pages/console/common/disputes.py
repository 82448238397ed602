"""Describes a payment dispute (chargeback) for the console: its status, the response deadline and the
amount already refunded.
"""

from __future__ import annotations

from veltrix.features.payments.online.operations import PaymentShown
from veltrix.features.payments.online.records import ACCEPTED_REFUND_STATES
from veltrix.pages.console.common.pages import Visitor


def describe_dispute(visitor: Visitor, zone: str, payment: PaymentShown) -> str:
    texts = visitor.text["online_payment"]
    sentences = [texts["disputes"][payment.dispute_status]]
    if payment.respond_by:
        sentences.append(
            texts["respond_by"].format(time=visitor.fmt.when(payment.respond_by, zone, short=True))
        )
    refunded_minor = sum(
        refund.amount_minor for refund in payment.refunds if refund.state in ACCEPTED_REFUND_STATES
    )
    if refunded_minor and payment.is_contested:
        sentences.append(
            texts["already_refunded"].format(amount=visitor.fmt.money(refunded_minor, payment.currency))
        )
    return " ".join(sentences)
