"""Limits the daily waitlist offers to a mailbox that is over its mail limit (`messaging/combined_mails.py`).

A stranger can join a waitlist under somebody's address and free a seat, any number of times. Each process
counts in memory: losing the count only admits more offers.
"""

from __future__ import annotations

from veltrix.domain import limits


class OfferLimit:
    def __init__(self) -> None:
        self._day = 0
        self._admitted: dict[tuple[str, str], set[str]] = {}

    def admit(self, organizer: str, mailbox: str, notice: str, now_ms: int) -> bool:
        """Whether to mail the offer. A retried notice counts once."""
        day = now_ms // limits.DAY_MS
        if day != self._day or len(self._admitted) > limits.MAILBOXES_REMEMBERED_MAX:
            self._day, self._admitted = day, {}
        notices = self._admitted.setdefault((organizer, mailbox), set())
        if len(notices) < limits.OFFER_MAILS_PER_MAILBOX_MAX:
            notices.add(notice)
        return notice in notices
