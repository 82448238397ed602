"""Recognizes incoming payments on a bank statement that are refunds returned by the bank.

Organizers pay refunds by giving their bank a file of transfers. If a buyer's account is closed, the money
comes back, and looks like a new payment. The statement import therefore compares each payment with the sent
transfers. A likely return is listed among the unmatched payments, where the organizer confirms it.

A `Plan` says what the import will do with one payment. Its `matches` are the registrations whose payment
references occur in the payment's text.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime
from typing import NamedTuple

from veltrix.domain import limits
from veltrix.domain.money.currencies import SEPA_CURRENCY
from veltrix.features.payments.bank.refund_accounts import RefundAccounts
from veltrix.features.payments.bank.refund_file_records import (
    FileState,
    PendingEntry,
    RefundFileStore,
)
from veltrix.features.payments.bank.refund_files import RefundFiles
from veltrix.features.payments.bank.statement_history import iban_of
from veltrix.features.payments.bank.statement_plan import Plan
from veltrix.features.payments.bank.statement_scope import EventScope
from veltrix.features.payments.bank.unmatched_payments import QuestionIndex, SentRefund
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.problems import Problem


class _Transfer(NamedTuple):
    """A sent refund. `earliest_day` is the day before its file was created, to allow for time zones."""

    refund: SentRefund
    iban: str
    earliest_day: str


class ReturnedRefunds:
    def __init__(self, store: RefundFileStore, accounts: RefundAccounts, files: RefundFiles) -> None:
        self._store = store
        self._accounts = accounts
        self._files = files

    async def recognize(
        self, scope: EventScope, plans: Sequence[Plan], questions: QuestionIndex, now_ms: int
    ) -> None:
        """Set `plan.refund` for each payment that has the amount and the payment reference of a sent refund.

        A payment without a known reference is matched by amount and IBAN. Each refund is matched only once.
        Among several candidates, one sent to the payment's IBAN is preferred, and otherwise the oldest,
        because a later one may be the same refund sent again.
        """
        # `questions` has the unmatched payments of earlier imports, both open and answered.
        matched_refunds = {record.value.refund for record in questions.open.values()}
        matched_refunds |= {answer.refund for answer in questions.answers.values()}
        # Skip the payments that are partly for another event, or that may have been imported before.
        plans = [
            plan
            for plan in plans
            if plan.payment.currency == SEPA_CURRENCY and not plan.is_partial and not plan.may_be_duplicate
        ]
        days = {plan.payment.day for plan in plans} - {""}
        earliest_payment_ms = min(
            [now_ms, *(round(datetime.fromisoformat(f"{day}T00:00Z").timestamp() * 1000) for day in days)]
        )
        index = await self._index_sent_transfers(
            scope.organizer,
            {plan.payment.amount_minor for plan in plans},
            earliest_payment_ms - limits.RETURNED_REFUND_DAYS * limits.DAY_MS,
        )
        # Payments with a recognized reference go first, because a match by account is less certain.
        for plan in sorted(plans, key=lambda plan: not plan.matches):
            payment = plan.payment
            iban = iban_of(plan.payment)
            lookup_keys = [match.referenced.id for match in plan.matches] or [iban]
            candidates = [
                transfer
                for lookup_key in lookup_keys
                for transfer in index.get((payment.amount_minor, lookup_key), ())
                if transfer.refund not in matched_refunds
                and (not payment.day or payment.day >= transfer.earliest_day)
                and (plan.matches or scope.includes(transfer.refund.event))
            ]
            if candidates:
                plan.refund = next((sent for sent in candidates if sent.iban == iban), candidates[0]).refund
                matched_refunds.add(plan.refund)

    async def mark_returned(self, scope: EventScope, refund: SentRefund) -> None:
        """Mark the refund as returned in its file. Raises `Problem` if it is unknown or inaccessible."""
        record = await self._store.records.get(scope.organizer, refund.file)
        if record is None or not all(
            scope.key.can_access_event(entry.event or record.document.event)
            for entry in record.value.transfers()[refund.transfer - 1]
        ):
            raise Problem("unknown_payment")
        await self._files.mark_returned(record, refund.transfer)

    async def _index_sent_transfers(
        self, organizer: str, amounts: set[int], since_ms: int
    ) -> dict[tuple[int, str], list[_Transfer]]:
        """Index the sent transfers by (amount, registration) and (amount, IBAN), oldest first."""
        index = defaultdict[tuple[int, str], list[_Transfer]](list)
        files = self._store.created_since(organizer, since_ms)
        for record in reversed([file async for file in files if file.value.state is FileState.SENT]):
            transfers = [
                (number, entries, amount_minor)
                for number, entries in enumerate(record.value.transfers(), 1)
                if (amount_minor := sum(entry.amount_minor for entry in entries)) in amounts
            ]
            accounts = await self._accounts.accounts_in_files(
                [PendingEntry(record, entries[0]) for _, entries, _ in transfers]
            )
            earliest_day = format_timestamp(record.document.created_ms - limits.DAY_MS).partition("T")[0]
            for (number, entries, amount_minor), account in zip(transfers, accounts, strict=True):
                # A transfer can refund several registrations, but is listed under only one of them.
                listed_registration_id, _ = entries[0].transfer_key
                iban = "" if account is None else account.iban
                transfer = _Transfer(
                    SentRefund(record.id, number, record.document.event, listed_registration_id),
                    iban,
                    earliest_day,
                )
                lookup_keys = {listed_registration_id, iban, *(entry.registration for entry in entries)}
                for lookup_key in lookup_keys - {""}:
                    index[amount_minor, lookup_key].append(transfer)
        return index
