"""Turns a bank transfer that the organizer reverses as a mistake back into an unmatched payment (a
"question" in the API), so that it can be assigned again.
"""

from __future__ import annotations

from veltrix.domain.events.event import Event
from veltrix.domain.statement import PaymentLine
from veltrix.features.payments.bank.refund_account_store import ImportedTransfer, RefundAccountStore
from veltrix.features.payments.bank.unmatched_payments import (
    BankPayerDetails,
    Reason,
    UnmatchedPayment,
    UnmatchedPaymentStore,
    question_id,
)
from veltrix.formats.formatting.formats import local_day
from veltrix.ports.system import Clock


class ReversedTransfers:
    def __init__(self, clock: Clock, accounts: RefundAccountStore, questions: UnmatchedPaymentStore) -> None:
        self._clock = clock
        self._accounts = accounts
        self._questions = questions

    async def reopen(self, event: Event, line: PaymentLine, amount_minor: int, command: str) -> None:
        """Store the reversed part (`amount_minor`) of the payment in `line` as an unmatched payment.

        `command` is the id of the reversal. The sender is unknown if the bank transfer is not stored.
        """
        payment = line.payment
        now_ms = self._clock.now_ms()
        unmatched_id = question_id(event.id, command)
        transfers = await self._accounts.transfers(event.organizer, [payment.reference])
        transfer = transfers.get(payment.reference, ImportedTransfer(holder="", iban=""))
        recorded_day = local_day(payment.at_ms or now_ms, event.spec.time_zone).isoformat()
        question = UnmatchedPayment(
            Reason.REVERSED,
            amount_minor,
            event.spec.price_currency,
            transfer.day or payment.day or recorded_day,
            payment_key=transfer.payment_key,
            reversal=command,
            taken_from=line.registration,
            orders=[payment.payer],
        )
        payer = BankPayerDetails(transfer.text, transfer.holder, transfer.iban)
        await self._questions.remove(event.organizer, unmatched_id)  # left by an interrupted attempt
        await self._questions.add(event.organizer, event.id, unmatched_id, question, payer, [], now_ms)
