"""The mails about refunds to people who paid for a ticket that somebody else has now."""

from __future__ import annotations

from veltrix.commands.core import Core
from veltrix.domain.registration import Registration
from veltrix.formatting.formats import amount, language_of
from veltrix.messaging.deliverability import MailTrouble, mail_trouble
from veltrix.messaging.direct_mails import Letters, LetterText
from veltrix.payments.online.payer import payer_of
from veltrix.payments.online.records import PaymentRecord, Refund
from veltrix.ports.payment_provider import RefundState
from veltrix.records.store import Record
from veltrix.schemas.personal_data import decrypt_payloads
from veltrix.texts import texts


class PayerMails:
    """Writes these mails. Whoever has the ticket gets others, and these do not name them."""

    def __init__(self, core: Core, letters: Letters) -> None:
        self._core = core
        self._letters = letters

    async def tell(self, record: Record[PaymentRecord], refund: Refund, owner: Registration) -> None:
        """Tell who paid that money comes back, that this failed, or that it was sent in another way, each
        once. `owner` had the money."""
        core, organizer = self._core, record.document.organizer
        payer = await payer_of(core, record.value)
        if payer is None or not payer.email:
            return
        (holder,) = await decrypt_payloads(core.ports.vault, owner.event, [owner.box])
        if holder is not None and holder.email == payer.email:
            return
        if await mail_trouble(core, organizer, payer.email) in (MailTrouble.RETURNED, MailTrouble.OFF):
            return
        spec = (await core.event_cache.find(owner.event)).event.spec
        language = language_of(payer.locale, spec.title.default)
        if spec.languages and language not in spec.languages:
            language = language_of(*spec.languages)
        words = texts(language, "pages")
        about = "payer_refund"
        if refund.state is RefundState.FAILED:
            about = "payer_refund_failed" if refund.is_owed else "payer_refund_otherwise"
        text = LetterText(
            language,
            words[about].format(title=spec.title.best(language)),
            words[f"{about}_lead"].format(
                amount=amount(refund.amount_minor, record.value.currency, language),
                title=spec.title.best(language),
            ),
            words["practice_note" if record.value.practice else "payer_refund_note"],
        )
        await self._letters.send(organizer, payer.email, payer.name, text, once=f"{refund.id} {about}")
