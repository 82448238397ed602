"""Queries and admin actions on the in-memory store of notices (outgoing mails and webhooks).

A target is the mail server or webhook endpoint that receives a notice. An admin action is a numbered task
such as sending notices again; error messages call it an order. A notice's `place` is its insertion number,
which serves as the paging cursor. The methods are documented in `ports/notification`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from veltrix.adapters.memory.notice_rows import NoticeEntry, NoticeRows
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import Target, enable_target
from veltrix.domain.mail.budget import Usage
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.values import replace
from veltrix.ports.errors import Fenced
from veltrix.ports.notification.admin_actions import (
    REPLAYABLE_STATUSES,
    AdminAction,
    AdminActionKind,
    Progress,
)
from veltrix.ports.notification.channel import SendOutcome
from veltrix.ports.notification.notice_partitions import FOLLOW_UP_PARTITION_BASE
from veltrix.ports.notification.notices import (
    OPEN,
    OVER_BUDGET,
    WRITTEN_TO_FILE,
    AttemptRow,
    Backlog,
    Bounce,
    Delivery,
    Notice,
    NoticeFilter,
    NoticeStatus,
)


def _backlog_of(target: str, entries: Sequence[NoticeEntry]) -> Backlog:
    creation_times_ms = []
    for entry in entries:
        exceeds_own_budget = entry.detail == OVER_BUDGET and entry.notice.own_account
        # A held notice waits for an operator, who releases or drops it.
        if not entry.held and not exceeds_own_budget:
            creation_times_ms.append(entry.notice.created_ms)
    oldest_ms = min(creation_times_ms, default=None)
    next_due_ms = min((entry.due_ms for entry in entries if entry.due_ms is not None), default=None)
    held_count = sum(entry.held for entry in entries)
    return Backlog(target, entries[0].notice.channel, len(entries), oldest_ms, next_due_ms, held_count)


class MemoryDeliveries(NoticeRows):
    """The in-memory implementation of the ports `Deliveries` and `ActionExecutor`."""

    async def search(self, wanted: NoticeFilter, before: int | None, limit: int) -> list[Delivery]:
        self._check_open()
        matches = [entry for entry in self._matching(wanted) if before is None or entry.place < before]
        return [entry.delivery() for entry in matches[::-1][:limit]]

    async def attempts(self, notice: str) -> list[AttemptRow]:
        self._check_open()
        entry = self._entries.get(notice)
        return [] if entry is None else list(entry.attempt_history)

    async def targets(self, names: Sequence[str] | None = None) -> list[Target]:
        self._check_open()
        return [target for name, target in sorted(self._targets.items()) if names is None or name in names]

    async def bounced(self, asked: Sequence[tuple[str, str]]) -> set[tuple[str, str]]:
        self._check_open()
        return {key for key in asked if key in self._bounces}

    async def bounces(self, organizer: str, after: str, limit: int) -> list[Bounce]:
        self._check_open()
        keys = sorted(key for key in self._bounces if key[0] == organizer and key[1] > after)
        return [self._bounces[key] for key in keys[:limit]]

    async def backlog(self) -> list[Backlog]:
        """Summarize the waiting notices of each target: their count, oldest creation time and next due time.

        The oldest time ignores held notices, and mails that exceed the sending budget of an organizer's own
        account.
        """
        self._check_open()
        waiting: dict[str, list[NoticeEntry]] = {}
        for entry in self._entries.values():
            if entry.status in (NoticeStatus.PENDING, NoticeStatus.UNKNOWN):
                waiting.setdefault(entry.notice.target, []).append(entry)
        return [_backlog_of(target, entries) for target, entries in sorted(waiting.items())]

    async def statuses(self, partition: int, seq: int) -> dict[NoticeStatus, int]:
        self._check_open()
        fact_key = (partition, seq)
        return dict(
            Counter(
                entry.status
                for entry in self._entries.values()
                if (entry.notice.partition, entry.notice.seq) == fact_key
            )
        )

    async def unsent(self, organizer: str, after: int, before: int | None, limit: int) -> list[Delivery]:
        """Return the mails that were only written to a file instead of being sent, newest first."""
        newest = await self.search(NoticeFilter(organizer=organizer), before, len(self._entries))
        written = (mail for mail in newest if mail.detail == WRITTEN_TO_FILE and mail.place > after)
        return [mail for mail in written if mail.notice.kind != NoticeKind.MESSAGE][:limit]

    async def unsent_count(self, partition: int, seq: int) -> int:
        self._check_open()
        return sum(
            (entry.notice.partition, entry.notice.seq, entry.detail) == (partition, seq, WRITTEN_TO_FILE)
            for entry in self._entries.values()
        )

    async def reroute(self, organizer: str, *, own_account: bool) -> int:
        """Route open mails to the organizer's own mail account or away from it. Return how many changed."""
        self._check_open()
        misplaced = [
            entry
            for entry in self._matching(NoticeFilter(organizer=organizer, statuses=OPEN))
            if entry.notice.may_use_account and entry.notice.own_account != own_account
        ]
        for entry in misplaced:
            entry.notice = replace(entry.notice, own_account=own_account)
        return len(misplaced)

    async def unknown_attempts(self) -> int:
        self._check_open()
        return sum(
            row.outcome == SendOutcome.UNKNOWN
            for entry in self._entries.values()
            for row in entry.attempt_history
        )

    async def progress(self) -> Progress:
        self._check_open()
        return self._progress

    async def carry_out(
        self, action: AdminAction, at: Progress, now_ms: int, notices: Sequence[Notice] = ()
    ) -> Progress:
        """Execute the next page of an admin action, and return the new progress.

        Raises `Fenced` unless `at` is the stored progress and `action` is the next action.
        """
        self._check_open()
        if self._progress != at or action.seq != at.seq + 1:
            raise Fenced(f"orders are carried out up to {self._progress}, not {at}")
        for notice in notices:
            self._add(notice)
        resume_after = 0
        if action.kind in (AdminActionKind.REPLAY, AdminActionKind.RELEASE, AdminActionKind.DROP):
            resume_after = self._apply_page(action, at.place, now_ms)
        elif action.kind is AdminActionKind.ENABLE and action.target in self._targets:
            stored = self._targets[action.target]
            self._targets[action.target] = replace(enable_target(stored, now_ms), version=stored.version + 1)
        elif action.kind is AdminActionKind.UNBOUNCE:
            for address in action.addresses:
                self._bounces.pop((action.organizer, address), None)
        self._progress = Progress(at.seq, resume_after) if resume_after else Progress(action.seq)
        return self._progress

    async def rewind(self, at: Progress, seq: int) -> bool:
        self._check_open()
        if self._progress != at:
            return False
        self._progress = Progress(seq)
        return True

    async def mail_usage(self, target: str) -> tuple[Usage, int]:
        self._check_open()
        return self._mail_usage.get(target, ([], 0))

    async def change_mail_usage(self, target: str, usage: Usage, version: int) -> bool:
        _, stored_version = await self.mail_usage(target)
        if stored_version != version:
            return False
        self._mail_usage[target] = list(usage), version + 1
        return True

    async def over_budget(self, target: str) -> int:
        return sum(entry.detail == OVER_BUDGET for entry in self._pending(target))

    async def has_backlog(self, target: str, organizer: str, kind: str, now_ms: int) -> bool:
        return any(
            entry.is_due(now_ms) or entry.detail == OVER_BUDGET
            for entry in self._pending(target)
            if entry.notice.organizer == organizer and entry.notice.kind == kind
        )

    async def pending_details(self, target: str, organizer: str) -> dict[str, int]:
        return Counter(entry.detail for entry in self._pending(target) if entry.notice.organizer == organizer)

    async def resume(self, target: str, now_ms: int) -> None:
        """Make the pending notices of a target due now, except for follow-ups that were never claimed.

        Follow-ups are scheduled mails, such as payment reminders. They have pseudo partition numbers up to
        `FOLLOW_UP_PARTITION_BASE`.
        """
        for entry in self._pending(target):
            is_unclaimed_follow_up = entry.fence == 0 and entry.notice.partition <= FOLLOW_UP_PARTITION_BASE
            if entry.due_ms is not None and not is_unclaimed_follow_up:
                entry.due_ms = min(entry.due_ms, now_ms)

    def _pending(self, target: str) -> list[NoticeEntry]:
        self._check_open()
        return [
            entry
            for entry in self._open_entries.values()
            if entry.status is NoticeStatus.PENDING and entry.notice.target == target
        ]

    async def mark_returned(self, notice: str, detail: str, due_ms: int | None = None) -> None:
        """Record that a mail has bounced. If `due_ms` is given, the mail is retried at that time."""
        self._check_open()
        entry = self._entries.get(notice)
        if entry is not None and entry.status in (NoticeStatus.ACCEPTED, NoticeStatus.ATTEMPTING):
            entry.status, entry.detail, entry.due_ms = NoticeStatus.REFUSED, detail, due_ms
            entry.attempts_before_reopen = entry.attempts
            entry.fence += 1
            if due_ms is not None:
                entry.status = NoticeStatus.PENDING
                self._open_entries[notice] = entry

    async def change_target(self, target: Target) -> bool:
        self._check_open()
        stored = self._targets.get(target.name)
        if (0 if stored is None else stored.version) != target.version:
            return False
        self._targets[target.name] = replace(target, version=target.version + 1)
        return True

    def _apply_page(self, action: AdminAction, after: int, now_ms: int) -> int:
        """Apply an action to the next page of notices. Return the `place` to resume after, or 0 when done."""
        notice_filter = replace(action.wanted or NoticeFilter(), organizer=action.organizer)
        until_ms = action.created_ms + 1
        matches = [
            entry
            for entry in self._matching(notice_filter)
            if entry.place > after and entry.notice.created_ms < until_ms
        ]
        page = matches[: limits.ACTION_PAGE]
        for entry in page:
            self._apply_action(action.kind, notice_filter, entry, now_ms)
        self._advance_queues(now_ms)
        return page[-1].place if len(matches) > len(page) else 0

    def _apply_action(
        self, kind: AdminActionKind, notice_filter: NoticeFilter, entry: NoticeEntry, now_ms: int
    ) -> None:
        """Apply a replay, release or drop action to one notice, if the notice's status allows the action."""
        if kind is AdminActionKind.REPLAY:
            is_selected = entry.status in (notice_filter.statuses or REPLAYABLE_STATUSES)
            if not is_selected or entry.status in (NoticeStatus.SUPPRESSED, NoticeStatus.ATTEMPTING):
                return
            entry.status, entry.due_ms, entry.detail = NoticeStatus.PENDING, now_ms, ""
            entry.attempts_before_reopen = entry.attempts  # earlier attempts no longer count for retries
            entry.fence += 1  # invalidates late results of earlier attempts
            self._open_entries[entry.notice.id] = entry
        elif entry.held:
            if kind is AdminActionKind.DROP:
                entry.end(NoticeStatus.SUPPRESSED, f"dropped by order {self._progress.seq + 1}")
            else:
                entry.release(now_ms)
