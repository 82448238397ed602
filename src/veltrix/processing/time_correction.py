"""Corrects log time, the timestamp of decisions, after a clock was wrong.

Log time follows the clocks of the log and of the senders of commands, and never decreases by itself. So after
a fast clock is fixed, a command must set log time back. `domain/decider.py` decides that command by comparing
three clocks: the command log's, the ledger's (the database's) and the sender's.

For example, a seat reserved for 15 minutes while log time was an hour ahead would stay reserved for up to 75
minutes after the correction. So the deadlines of such reservations (holds) are corrected too.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Protocol

from veltrix.domain import limits
from veltrix.domain.commands import Actor, CorrectHold, CorrectTime, Envelope
from veltrix.domain.identifiers import command_id
from veltrix.domain.rules_versions import Since
from veltrix.encoding.wire import WireError, decode_command, encode_command
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.logging import get_logger
from veltrix.ports.ledger import Ledger, PartitionHead
from veltrix.ports.log import Appended, Log, Record
from veltrix.ports.system import Clock

_log = get_logger("ticker")


class TimeMetrics(Protocol):
    """Metrics of corrections."""

    def time_corrected(self) -> None:
        """A command that corrects log time was appended."""


@dataclass(slots=True)
class _CorrectionState:
    """The correction state of one partition. A hold is a seat reservation with a deadline in log time."""

    next_check_s: float = 0.0
    """The monotonic time of the next check."""
    next_offset: int = -1
    """The partition's next undecided offset at the last check, or -1."""
    correction_offset: int = -1
    """The offset of the last appended correction command, or -1."""
    requested_time_ms: int | None = None
    """The time that the pending correction requests."""
    ahead_ms: int | None = 0
    """How far log time was ahead when holds were created: 0 if unknown, as at startup, and None if no
    holds need correcting.
    """
    is_log_clock_slow: bool = False
    """Whether the log's clock is slow, so that log time does not advance by itself."""


@dataclass(slots=True)
class TimeCorrection:
    """Corrects log time when it differs from this process's clock, and the holds created in the meantime."""

    log: Log
    ledger: Ledger
    clock: Clock
    metrics: TimeMetrics
    _partitions: dict[int, _CorrectionState] = field(default_factory=dict)
    _clock_difference_ms: int | None = None
    """The wall clock minus the monotonic clock, at the last check."""
    _last_backward_jump: tuple[float, int] = (0.0, 0)
    """The last backward clock jump: the monotonic time until which it applies, and its size in ms."""
    _last_correction: tuple[float, int] | None = None  # (monotonic time, ms that log time was ahead)

    def detect_clock_jump(self) -> None:
        """Detect that the wall clock was set back.

        The jump gives the exact error, which log time only approximates.
        """
        now_s = self.clock.monotonic_s()
        clock_difference_ms = self.clock.now_ms() - round(now_s * 1000)
        if (
            self._clock_difference_ms is not None
            and self._clock_difference_ms - clock_difference_ms > limits.TIME_BACK_MIN_MS
        ):
            self._last_backward_jump = (
                now_s + limits.CLOCK_RETRY_S,
                self._clock_difference_ms - clock_difference_ms,
            )
        self._clock_difference_ms = clock_difference_ms

    def diagnose(self) -> Iterator[Diagnosis]:
        """Yield a diagnosis if log time was corrected within the last hour."""
        if (
            self._last_correction is None
            or self.clock.monotonic_s() - self._last_correction[0] > limits.CLOCK_JUMP_REPORTED_S
        ):
            return
        _, deviation_ms = self._last_correction
        deviation = f"{abs(deviation_ms) // 1000:,} s {'ahead' if deviation_ms > 0 else 'behind'}"
        yield Diagnosis(
            "clock",
            f"log time was {deviation}, because a clock was wrong, and is right again",
            "let NTP (chrony) keep all clocks right; what expired or ended too early stays so",
        )

    async def check(self, partition: int) -> int:
        """Correct a partition's log time and holds if they are wrong; returns how many commands that took."""
        state = self._partitions.setdefault(partition, _CorrectionState())
        now_s = self.clock.monotonic_s()
        if now_s < state.next_check_s:
            return 0
        state.next_check_s = now_s + limits.CLOCK_CHECK_S
        head = await self.ledger.head(partition)
        if head is None or head.rules_version < Since.TIME_CORRECTION:
            return 0
        if head.next_offset <= state.correction_offset:  # wait for that decision
            state.next_check_s = now_s
            return 0
        if self._was_overruled(state, head):
            state.next_check_s = now_s + limits.CLOCK_RETRY_S
            return 0
        appended = 0
        ahead_ms = head.log_time_ms - self.clock.now_ms()
        if ahead_ms > limits.TIME_BACK_MIN_MS or await self._is_stuck(state, head):
            await self._correct(partition, state, ahead_ms)
            appended = 1
        state.next_offset = head.next_offset
        if state.ahead_ms is not None:
            holds = await self._correct_holds(partition, state, state.ahead_ms)
            appended += holds
            if appended and not state.is_log_clock_slow:
                state.next_check_s = now_s
            else:
                state.ahead_ms = None
        return appended

    def _was_overruled(self, state: _CorrectionState, head: PartitionHead) -> bool:
        """Return whether the log's and the ledger's clocks outvoted the last correction, so this process's
        clock is wrong.
        """
        requested_ms, state.requested_time_ms = state.requested_time_ms, None
        if requested_ms is None:
            return False
        latest_ms = self.clock.now_ms() + limits.TIME_BACK_MIN_MS
        if requested_ms - limits.TIME_BACK_MIN_MS <= head.log_time_ms <= latest_ms:
            return False
        ahead_s = (self.clock.now_ms() - head.log_time_ms) // 1000
        _log.warning("clock_wrong", partition=head.partition, ahead_s=ahead_s)
        return True

    async def _is_stuck(self, state: _CorrectionState, head: PartitionHead) -> bool:
        """Return whether log time stands still although commands are decided: the log's clock is behind, or
        the sender's."""
        if state.is_log_clock_slow:
            return True
        has_new_decisions = 0 <= state.next_offset < head.next_offset
        if not has_new_decisions or head.log_time_ms >= self.clock.now_ms() - limits.TIME_BACK_MIN_MS:
            return False
        # Compare the sender's and the log's timestamps of the last decided record, read without waiting.
        for record in await self.log.read(head.partition, head.next_offset - 1, max_records=1, wait_s=0):
            try:
                stamp_ms = decode_command(record.value).stamp_ms
            except WireError:
                continue
            return stamp_ms is None or abs(stamp_ms - record.append_ms) > limits.TIME_BACK_MIN_MS
        return False

    async def _correct(self, partition: int, state: _CorrectionState, ahead_ms: int) -> None:
        state.requested_time_ms = self.clock.now_ms()
        appended = await self._append(partition, state.requested_time_ms)
        if not state.is_log_clock_slow:  # log once: corrections repeat until the log's clock is fixed
            _log.warning("log_time_corrected", partition=partition, ahead_s=ahead_ms // 1000)
            self._last_correction = self.clock.monotonic_s(), ahead_ms
        state.correction_offset = appended.offset
        state.is_log_clock_slow = appended.append_ms < self.clock.now_ms() - limits.TIME_BACK_MIN_MS
        if ahead_ms > 0:
            until_s, set_back_ms = self._last_backward_jump
            state.ahead_ms = max(ahead_ms, set_back_ms if self.clock.monotonic_s() < until_s else 0)

    async def _append(self, partition: int, now_ms: int) -> Appended:
        body = CorrectTime(await self.ledger.now_ms())
        # The command concerns the whole partition, so its organizer and event are empty.
        identity = command_id(["", "correct", "", "system", f"{partition}/{now_ms}"])
        envelope = Envelope(identity, "", "", body, Actor.SYSTEM, now_ms, "")
        appended = await self.log.append(partition, Record(encode_command(envelope)))
        self.metrics.time_corrected()
        return appended

    async def _correct_holds(self, partition: int, state: _CorrectionState, ahead_ms: int) -> int:
        """Append corrections for holds whose creation time now lies in the future, and return their
        number.
        """
        now_ms = self.clock.now_ms()
        after_ms = now_ms + limits.TIME_BACK_MIN_MS
        records: list[Record] = []
        for hold in await self.ledger.holds_after(partition, after_ms, limits.DUE_PER_TICK):
            name = f"{hold.registration}/{hold.hold_number}/{now_ms // 1000}"
            envelope = Envelope(
                command_id([hold.organizer, "correct", hold.event, "system", name]),
                hold.organizer,
                hold.event,
                CorrectHold(hold.registration, hold.hold_number, ahead_ms),
                Actor.SYSTEM,
                now_ms,
                "",
            )
            records.append(Record(encode_command(envelope)))
        appended = await asyncio.gather(*(self.log.append(partition, record) for record in records))
        state.correction_offset = max([state.correction_offset, *(position.offset for position in appended)])
        return len(records)
