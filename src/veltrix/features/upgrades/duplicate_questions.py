"""Closes duplicate questions (unmatched payments awaiting review) left by releases up to 0.7.0.

For a payment without a reference, those releases created a question in every event that the file was uploaded
to, and an answer closed only one of them.

The duplicates can be found by their ids. A question's id is derived from its event and a payment key. That
key hashes the payment's sender, amount, currency and day (an `IdGroup`) with a counter, which tells identical
payments apart. The same key with another event thus gives the id of the duplicate there.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import count

from veltrix.features.payments.bank.statement_ids import IdGroup
from veltrix.features.payments.bank.statement_recording import BankTransferRecorder
from veltrix.features.payments.bank.unmatched_payments import (
    QuestionIndex,
    UnmatchedPayment,
    UnmatchedPaymentStore,
    lacks_key,
    question_id,
)
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.system import Clock


class DuplicateQuestions:
    def __init__(self, store: UnmatchedPaymentStore, recorder: BankTransferRecorder, clock: Clock) -> None:
        self._store = store
        self._recorder = recorder
        self._clock = clock

    async def close(self, request: HttpRequest, questions: Sequence[Record[UnmatchedPayment]]) -> set[str]:
        """Close the questions whose payment was recorded for another event, and return their ids."""
        # Skip the questions for which the organizer's allocation (`decided`) is being recorded.
        records = [record for record in questions if lacks_key(record.value) and not record.value.decided]
        if not records:
            return set()
        index = await self._store.index(request.organizer_key.organizer)
        closed = set[str]()
        for record, payer in zip(records, await self._store.payers(records), strict=True):
            if payer is None:
                continue
            key = _key_of(record.id, IdGroup.for_question(record.value, payer, record.document.event), index)
            if key and index.is_recorded(question_id(event, key) for event in index.events_without_keys):
                # Stop holding the suggested registrations' seats for this review.
                await self._recorder.mark_under_review(
                    request, record.value.suggestion, record.id, answered=True
                )
                # `events=None` makes the answer apply to all events.
                await self._store.close(record, events=None, now_ms=self._clock.now_ms(), dismissed=False)
                closed.add(record.id)
        return closed


def _key_of(question: str, group: IdGroup, index: QuestionIndex) -> str:
    """Return the key from which the question's id was derived, or "" if the question is not in this group.

    The duplicates of the question in other events were derived from the same key.
    """
    # Try the counters 1, 2, … until one gives this question's id, or an id that was never used.
    for key in map(group.key, count(1)):
        if (candidate := question_id(group.event, key)) == question:
            return key
        if candidate not in index:
            break
    return ""
