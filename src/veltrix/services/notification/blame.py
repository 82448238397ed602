"""Decides whether an ambiguous refusal is about one mail or about the whole account.

A provider's sending limit can look like any other refusal, so the refused mail waits as a suspect until the
answers to other mails show who is at fault:

| evidence | at fault |
|---|---|
| several recipients in a row get the same answer | the account: all its mail waits |
| a suspect is accepted after all | the account: evidence against others with that answer is void |
| new mail is accepted after the refusal, and the suspect is still refused minutes later | the mail |
| nobody else gets the answer for more than a day | the mail |

Each process collects its own evidence. Losing it only makes a suspect wait longer.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

from veltrix.ports.notification.channel import Attempt, SendOutcome
from veltrix.ports.notification.notices import ClaimedNotice

_BLAME_RECIPIENTS: Final = 3
"""The account is at fault if this many recipients in a row get the same ambiguous refusal."""
_BLAME_OVERTAKEN: Final = 3
"""A mail is at fault if this many of its refusals were followed by the acceptance of a new mail."""
_BLAME_PROMPT_S: Final = 60.0
"""An acceptance is prompt if it follows a refusal within this time."""
_BLAME_PROMPT_REFUSALS: Final = 3
"""After a prompt acceptance, this many refusals blame a mail. Its retries then outlast a per-minute limit."""
_BLAME_RETRY_S: Final = (5.0, 30.0, 120.0, 600.0, *[3_600.0] * 25)
"""The delays between the retries of a suspect. Together they outlast a daily limit."""
_BLAME_SUSPECTS_MAX: Final = 1_000  # for each account


@dataclass(slots=True)
class _Suspect:
    """A refused mail for which the cause of the refusal is still undecided."""

    recipient: str
    response: str
    """The mail server's response to the last attempt."""
    refused_s: float = 0.0
    """The monotonic time of the latest refusal."""
    refusals: int = 0
    later_acceptances: int = 0
    """How many of this mail's refusals were followed by the acceptance of a new mail."""
    had_prompt_acceptance: bool = False
    """Whether a new mail was accepted within `_BLAME_PROMPT_S` of a refusal."""
    is_account_wide: bool = False
    """Whether the same response was also attributed to the account, whose limit may let single mails pass."""

    @property
    def is_at_fault(self) -> bool:
        """Whether the evidence blames this mail rather than the account.

        It does if new mails have repeatedly overtaken this one. Otherwise the mail must keep being refused: a
        few times if a new mail was accepted promptly, or else through the whole retry schedule of over a day.
        """
        if self.later_acceptances >= _BLAME_OVERTAKEN:
            return True
        refusals_needed = _BLAME_PROMPT_REFUSALS if self.had_prompt_acceptance else len(_BLAME_RETRY_S)
        return not self.is_account_wide and self.refusals >= refusals_needed


@dataclass(slots=True)
class _Evidence:
    """The suspects of one mail account, by notice id (the id of a mail's delivery)."""

    suspects: dict[str, _Suspect] = field(default_factory=dict)
    recently_refused: dict[str, _Suspect] = field(default_factory=dict)
    """The suspects that were refused since the last accepted mail."""

    def record_acceptance(self, claimed: ClaimedNotice, began_s: float) -> None:
        """Update the evidence after a mail was accepted in an attempt that started at `began_s`."""
        accepted_suspect = self.forget(claimed.notice.id)
        is_new = claimed.fence == 1  # `fence` counts claims; a retry may be another process's suspect
        for notice_id, suspect in list(self.recently_refused.items()):
            if suspect.refused_s <= began_s:  # otherwise this mail may have been the last within a limit
                del self.recently_refused[notice_id]
                if is_new:
                    suspect.later_acceptances += 1
                    suspect.had_prompt_acceptance |= began_s - suspect.refused_s <= _BLAME_PROMPT_S
        if accepted_suspect is not None:
            for suspect in self._mark_account_wide(accepted_suspect.response):
                suspect.later_acceptances = 0

    def record_refusal(self, notice_id: str, recipient: str, attempt: Attempt, now_s: float) -> Attempt:
        """Record an ambiguous refusal, and return the attempt as the dispatcher should treat it.

        The attempt is unchanged if the mail is at fault. Otherwise it becomes a temporary failure of the
        account or, while the cause is undecided, of this mail alone (`own_fault`).
        """
        suspect = self.suspects.get(notice_id)
        if suspect is None or suspect.response != attempt.detail:
            suspect = self.suspects[notice_id] = _Suspect(recipient, attempt.detail)
        if suspect.is_at_fault:
            if attempt.sent is SendOutcome.REFUSED:
                self.forget(notice_id)
            return attempt
        wait_s = _BLAME_RETRY_S[min(suspect.refusals, len(_BLAME_RETRY_S) - 1)]
        suspect.refused_s, suspect.refusals = now_s, suspect.refusals + 1
        self.recently_refused[notice_id] = suspect
        if len(self.suspects) > _BLAME_SUSPECTS_MAX:
            self.forget(next(iter(self.suspects)))
        # Collect the recipients whose refusals point to the account. A refusal does not if a new mail was
        # accepted promptly after it, unless its response is already attributed to the account.
        recipients = {
            other.recipient
            for other in self.recently_refused.values()
            if other.response == suspect.response
            and (other.is_account_wide or not other.had_prompt_acceptance)
        }
        if len(recipients) >= _BLAME_RECIPIENTS:
            self._mark_account_wide(suspect.response)
            return Attempt(
                SendOutcome.NOT_SENT,
                attempt.detail,
                attempt.retry_after_s,
                attempt.code,
                is_server_unavailable=True,
            )
        wait_s = max(wait_s, attempt.retry_after_s or 0.0)
        return Attempt(
            SendOutcome.NOT_SENT, attempt.detail, wait_s, own_fault=True, is_server_unavailable=True
        )

    def forget(self, notice_id: str) -> _Suspect | None:
        self.recently_refused.pop(notice_id, None)
        return self.suspects.pop(notice_id, None)

    def _mark_account_wide(self, response: str) -> list[_Suspect]:
        """Attribute this server response to the account, and return the suspects that received it."""
        suspects = [suspect for suspect in self.suspects.values() if suspect.response == response]
        for suspect in suspects:
            suspect.is_account_wide = True
        return suspects


class RefusalClassifier:
    """Collects evidence per mail account, and classifies ambiguous refusals with it."""

    def __init__(self) -> None:
        self._evidence: dict[str, _Evidence] = {}

    def resolve(
        self, claimed: ClaimedNotice, address: str, attempt: Attempt, began_s: float, ended_s: float
    ) -> Attempt:
        """Record an attempt to the hashed `address`, and return it reclassified by the evidence.

        Times are monotonic.
        """
        notice = claimed.notice
        if attempt.ambiguous:
            evidence = self._evidence.setdefault(notice.target, _Evidence())
            return evidence.record_refusal(notice.id, address or notice.id, attempt, ended_s)
        if self._evidence and attempt.sent is SendOutcome.ACCEPTED and notice.target in self._evidence:
            if attempt.latency_s is not None:  # exclude the time spent waiting for a connection
                began_s = max(began_s, ended_s - attempt.latency_s)
            self._evidence[notice.target].record_acceptance(claimed, began_s)
        return attempt
