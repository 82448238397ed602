"""Notifies the payer of a refund for a ticket that has been transferred to another holder."""

from __future__ import annotations

from dataclasses import dataclass

from veltrix.commands.event_cache import EventCache
from veltrix.domain.registration import Registration
from veltrix.formatting.formats import amount
from veltrix.messaging.deliverability import DeliverabilityChecker, DeliveryProblem
from veltrix.messaging.direct_mail_rendering import DirectMail
from veltrix.messaging.direct_mails import DirectMailer, mail_language
from veltrix.payments.online.payer import payer_of
from veltrix.payments.online.records import OnlineRefund, PaymentRecord
from veltrix.ports.payment_provider import RefundState
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault
from veltrix.records.store import Record
from veltrix.schemas.personal_data import decrypt_payloads


@dataclass(frozen=True)
class PayerRefundMail(DirectMail):
    """The refund is on its way."""

    template = "payer_refund"
    title: str
    amount: str
    practice: bool


class PayerRefundFailedMail(PayerRefundMail):
    """The refund failed, and the money is still owed."""

    template = "payer_refund_failed"


class PayerRefundOtherwiseMail(PayerRefundMail):
    """The refund failed, and the organizer has returned the money in another way."""

    template = "payer_refund_otherwise"


class PayerRefundMails:
    """Writes these mails. Whoever has the ticket gets others, and these do not name them."""

    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        event_cache: EventCache,
        mail_reach: DeliverabilityChecker,
        letters: DirectMailer,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._event_cache = event_cache
        self._mail_reach = mail_reach
        self._letters = letters

    async def tell(self, record: Record[PaymentRecord], refund: OnlineRefund, owner: Registration) -> None:
        """Tell who paid that money comes back, that this failed, or that it was sent in another way, each
        once. `owner` had the money."""
        organizer = record.document.organizer
        payer = await payer_of(self._queries, self._vault, record.value)
        if payer is None or not payer.email:
            return
        (holder,) = await decrypt_payloads(self._vault, owner.event, [owner.box])
        if holder is not None and holder.email == payer.email:
            return
        if await self._mail_reach.mail_trouble(organizer, payer.email) in (
            DeliveryProblem.RETURNED,
            DeliveryProblem.OFF,
        ):
            return
        spec = (await self._event_cache.find(owner.event)).event.spec
        language = mail_language(payer.locale, spec)
        mail_type = PayerRefundMail
        if refund.state is RefundState.FAILED:
            mail_type = PayerRefundFailedMail if refund.is_owed else PayerRefundOtherwiseMail
        refunded = amount(refund.amount_minor, record.value.currency, language)
        mail = mail_type(language, spec.title.best(language), refunded, bool(record.value.practice))
        # The template's name is stored in this key: renaming it would send these mails again.
        await self._letters.send(
            organizer, payer.email, payer.name, mail, once=f"{refund.id} {mail.template}"
        )
