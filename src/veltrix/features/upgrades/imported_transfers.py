"""Recognizes bank statement payments that releases up to 0.7.0 imported, so that they are not recorded twice.

Organizers upload overlapping statements. The old releases remembered only an id for each payment, derived
from its reference, amount and day (an `IdGroup`) and its position among equal payments. So a €25 transfer in
a new file may be the one behind an old id, or a second transfer of €25 on the same day.

Each payment in the file has a `Plan`, which says what the import will do with it. If the payment is clearly
the old one, the plan claims the old id by storing it in its history record, `plan.seen`. If that is
uncertain, the payment stays unmatched, and the organizer reviews it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from veltrix.features.payments.bank.statement_history import iban_of
from veltrix.features.payments.bank.statement_ids import IdAllocator, IdGroup, PaymentIds
from veltrix.features.payments.bank.statement_plan import Plan, run_concurrently
from veltrix.features.payments.bank.statement_scope import StatementScope
from veltrix.features.payments.bank.unmatched_payments import QuestionIndex, UnmatchedPaymentStore
from veltrix.features.upgrades.refund_accounts import AccountsByRegistration
from veltrix.formats.formatting.formats import local_day
from veltrix.ports.system import Clock


class ImportedTransfers:
    def __init__(self, store: UnmatchedPaymentStore, accounts: AccountsByRegistration, clock: Clock) -> None:
        self._store = store
        self._accounts = accounts
        self._clock = clock

    async def claim_ids(
        self, scope: StatementScope, plans: Sequence[Plan], questions: QuestionIndex, ids: IdAllocator
    ) -> None:
        await _Matcher(self._store, self._accounts, scope, questions, ids, self._clock.now_ms()).recognize(
            plans
        )


class _Matcher:
    """Matches the payments of one file against the ids that releases up to 0.7.0 used."""

    def __init__(
        self,
        store: UnmatchedPaymentStore,
        refund_accounts: AccountsByRegistration,
        scope: StatementScope,
        questions: QuestionIndex,
        ids: IdAllocator,
        now_ms: int,
    ) -> None:
        self._store = store
        self._refund_accounts = refund_accounts
        self._scope = scope
        self._questions = questions
        self._ids = ids
        self._now_ms = now_ms

    async def recognize(self, plans: Sequence[Plan]) -> None:
        """Add the claimed ids to each `plan.seen`, or flag a possible duplicate if the match is uncertain."""
        await run_concurrently(self._claim_row_hash_id, plans)
        event_ids = sorted(self._questions.events_without_keys)
        plans_by_group: dict[IdGroup, list[Plan]] = defaultdict(list)
        for plan in plans:
            if not await self._ids.is_recorded(plan.seen.command):
                for group in self._groups_of(plan, event_ids):
                    plans_by_group[group].append(plan)
        await run_concurrently(lambda group: self._claim_ids(group, plans_by_group[group]), plans_by_group)

    def _groups_of(self, plan: Plan, events_with_questions: Sequence[str]) -> list[IdGroup]:
        """Return the id groups in which an earlier release may have stored the payment.

        An unmatched payment became a question in every event that its file was uploaded to. Events outside
        the scope count only if the payment was recorded there.
        """
        if plan.matches:
            # The transfer's text refers to registrations. Reversing keeps the first one of each event.
            registration_by_event = {
                match.referenced.event: match.referenced.id for match in reversed(plan.matches)
            }
            return [
                IdGroup.for_payment(plan.payment, event, registration)
                for event, registration in registration_by_event.items()
            ]
        groups = []
        for event in events_with_questions:
            group = IdGroup.for_payment(plan.payment, event)
            first_question = self._ids.ids_at(group, position=1).question
            if first_question not in self._questions:
                continue
            if self._scope.includes(group.event) or self._questions.is_recorded([first_question]):
                groups.append(group)
        return groups

    async def _claim_row_hash_id(self, plan: Plan) -> None:
        """Claim a command id from before release 0.2.

        Those ids are derived from a hash of the whole row, so a match is certain.
        """
        for match in plan.matches:
            group = IdGroup.for_payment(plan.payment, match.referenced.event, match.referenced.id)
            for key in plan.payment.old_keys:
                if await self._ids.is_recorded(command := self._ids.command_id(group, key)):
                    plan.seen.command = command

    async def _claim_ids(self, group: IdGroup, plans: list[Plan]) -> None:
        """Assign the group's unclaimed ids to the plans, or flag possible duplicates if that is ambiguous.

        An id is settled if its payment was recorded or its question was answered. With two settled ids and
        two equal transfers in the file, each transfer normally claims one. With three transfers, all are
        flagged.
        """
        unclaimed = await self._ids.unclaimed_ids(group, len(plans))
        open_ids = [ids for ids in unclaimed if ids.question in self._questions.open]
        settled_ids = [ids for ids in unclaimed if ids.question not in self._questions.open]
        remaining_plans = await self._claim_open_questions(plans, open_ids)
        # Stop if every payment has an old id, or if no old id is left, so that the other payments are new.
        claimed_question_count = len(plans) - len(remaining_plans)
        is_every_id_claimed = not settled_ids and claimed_question_count == len(open_ids)
        if not remaining_plans or is_every_id_claimed:
            return
        # With more payments than old ids, it is unknown which of the payments are the new ones.
        if len(remaining_plans) > len(settled_ids) or await self._may_be_new(
            group, remaining_plans, settled_ids
        ):
            for plan in remaining_plans:
                plan.may_be_duplicate = True
            return
        for plan, ids in zip(remaining_plans, settled_ids, strict=False):
            if await self._ids.is_recorded(ids.command):
                plan.seen.command = ids.command
            else:
                plan.seen.questions += (ids.question,)

    async def _claim_open_questions(self, plans: list[Plan], open_ids: list[PaymentIds]) -> list[Plan]:
        """Claim the open questions whose stored row equals a payment's, and return the remaining plans."""
        records = [self._questions.open[ids.question] for ids in open_ids]
        remaining_plans = list[Plan]()
        question_ids_by_row = defaultdict(list)
        for record, payer in zip(records, await self._store.payers(records), strict=True):
            question_ids_by_row[record.value.day, payer].append(record.id)
        for plan in plans:
            if matching_questions := question_ids_by_row.get((plan.payment.day, plan.payer)):
                plan.seen.questions += (matching_questions.pop(0),)
            else:
                remaining_plans.append(plan)
        return remaining_plans

    async def _may_be_new(self, group: IdGroup, plans: list[Plan], settled_ids: list[PaymentIds]) -> bool:
        """Whether the payments may be new transfers, although there are enough old ids for them.

        This is so if the buyer still owes money and so had a reason to pay again, if they came from another
        account than the stored one, or if one is dated after the earlier import.
        """
        match = next((match for match in plans[0].matches if match.referenced.id == group.registration), None)
        if match is None:
            return False
        if match.balance.due_minor:
            return True
        ibans = {iban_of(plan.payment) for plan in plans} - {""}
        account = await self._refund_accounts.get(self._scope.organizer, match.referenced)
        if ibans and account is not None and account.iban not in ibans:
            return True
        decisions = [decision for ids in settled_ids if (decision := await self._ids.decision(ids.command))]
        recorded_ms = max((decision.log_time_ms for decision in decisions), default=self._now_ms)
        zone = self._scope.events[group.event].time_zone
        recorded_day, today = (local_day(at_ms, zone).isoformat() for at_ms in (recorded_ms, self._now_ms))
        # A date in the future cannot be right, so it is no evidence.
        return any(recorded_day < plan.payment.day <= today for plan in plans)
