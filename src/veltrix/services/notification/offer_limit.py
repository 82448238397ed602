"""Limits how many waitlist offers per day are mailed to a mailbox that is over its general mail limit.

Offers are exempt from the general limit (`features/messaging/combined_mails.py`). Without a separate limit,
an attacker could flood a mailbox by repeatedly joining a waitlist with its address and freeing a seat. Each
process counts in memory; losing the counts only lets more offers through.
"""

from __future__ import annotations

from veltrix.domain import limits


class OfferLimit:
    """Counts today's waitlist offers for each organizer and mailbox."""

    def __init__(self) -> None:
        self._day = 0
        self._admitted: dict[tuple[str, str], set[str]] = {}

    def admit(self, organizer: str, mailbox: str, notice: str, now_ms: int) -> bool:
        """Count an offer by its notice id, and return whether it may be mailed.

        A retry is not counted again.
        """
        day = now_ms // limits.DAY_MS
        if day != self._day or len(self._admitted) > limits.MAILBOXES_REMEMBERED_MAX:
            self._day, self._admitted = day, {}
        notices = self._admitted.setdefault((organizer, mailbox), set())
        if len(notices) < limits.OFFER_MAILS_PER_MAILBOX_MAX:
            notices.add(notice)
        return notice in notices
