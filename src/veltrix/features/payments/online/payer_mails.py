"""Mails a ticket's previous holder about the refund of their online payment.

Normally, the registration identifies the payer, and recording the refund triggers the mail. This module
covers tickets whose transfer did not record the previous holder. It takes the address from the payment's
record instead.
"""

from __future__ import annotations

from dataclasses import dataclass

from msgspec import UNSET

from veltrix.domain.mail.kinds import NoticeKind
from veltrix.features.messaging.deliverability import DeliverabilityChecker, DeliveryProblem
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.features.payments.online.payer import payer_in_record
from veltrix.features.payments.online.records import OnlineRefund, PaymentRecord
from veltrix.features.payments.online.shares import PaymentShare
from veltrix.formats.formatting.formatter import Formatter
from veltrix.foundation.commands.buyers import find_buyer
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.ports.payment_provider import RefundState
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault


@dataclass(frozen=True)
class PayerRefundMail(DirectMail):
    """A mail to a previous holder about their refund."""

    kind = NoticeKind.PAYER_REFUND
    amount_label = "refunded"
    title: str
    amount: str
    test_mode: bool
    """Whether the payment was made in test mode."""
    outcome: str
    """Empty if the refund was sent, "failed" if it is still owed, or "otherwise" if the organizer repaid it
    in another way.
    """


class PayerRefundMails:
    """Sends refund mails to previous holders, without revealing the current holder."""

    def __init__(
        self, queries: Queries, vault: Vault, deliverability: DeliverabilityChecker, mailer: DirectMailer
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._deliverability = deliverability
        self._mailer = mailer

    async def notify(self, record: Record[PaymentRecord], refund: OnlineRefund, share: PaymentShare) -> None:
        """Mail the payer that the refund was sent, failed, or was repaid in another way; once per outcome.

        `share` is the part of the payment that belongs to the transferred registration.
        """
        organizer = record.document.organizer
        registration = share.registration
        spec = share.event.spec
        payer_order_id = share.line.payment.payer
        # If the registration records both the refund and its payer, the regular refund mail is sent.
        is_recorded = registration.account is not UNSET and refund.recorded
        if is_recorded and await find_buyer(self._queries, registration, payer_order_id) is not None:
            return
        payer = await payer_in_record(self._queries, self._vault, record.value)
        if payer is None or not payer.email:
            return
        (holder,) = await decrypt_payloads(self._vault, registration.event, [registration.payload])
        if holder is not None and holder.email == payer.email:
            return
        if await self._deliverability.delivery_problem(organizer, payer.email) in (
            DeliveryProblem.RETURNED,  # the address bounced or is invalid
            DeliveryProblem.OFF,  # the organizer or the recipient stopped all mail
        ):
            return
        language = await self._mailer.language(payer.locale, spec, organizer, registration.event)
        outcome = ""
        if refund.state is RefundState.FAILED:
            outcome = "failed" if refund.is_unsettled else "otherwise"
        # `read_later` turns off relative times such as "today".
        fmt = Formatter(language, record.document.created_ms, read_later=True)
        refunded = fmt.money(refund.amount_minor, record.value.currency)
        mail = PayerRefundMail(
            language,
            title=spec.title.best(language),
            amount=refunded,
            test_mode=bool(record.value.in_test_mode),
            outcome=outcome,
        )
        # This key is stored: changing it would send these mails again.
        dedup_key = f"{refund.id} payer_refund" + (f"_{outcome}" if outcome else "")
        await self._mailer.send(organizer, payer.email, payer.name, mail, dedup_key, payer_order_id)
