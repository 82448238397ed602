"""Corrects log time, the clock by which commands are decided, after a machine's clock was wrong.

Log time follows the timestamps of commands, and never decreases by itself. Suppose that a clock shows 13:00
at noon and is then fixed. Log time would stand at 13:00 for an hour, and seats reserved for 15 minutes (a
hold) would stay reserved until 13:15. The ticker calls `check`, which notices this and appends a
`CorrectTime` command, and a `CorrectHold` for each such hold.

This process's own clock may be the wrong one. So `domain/decider.py` compares it with the clocks of the log
and of the ledger (the database), which can overrule the correction.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Protocol

from veltrix.domain import limits
from veltrix.domain.commands import Actor, CorrectHold, CorrectTime, Envelope
from veltrix.domain.identifiers import command_id
from veltrix.formats.encoding.wire import WireError, decode_command, encode_command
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
    """What one partition's check remembers for the next."""

    next_check_s: float = 0.0
    """The monotonic time of the next check."""
    next_offset: int = -1
    """The partition's next undecided offset at the last check, or -1."""
    correction_offset: int = -1
    """The offset of the last appended correction command, or -1."""
    requested_time_ms: int | None = None
    """The time that the pending correction requests."""
    ahead_ms: int | None = 0
    """How far log time was ahead when the holds to correct were created, or None if no such holds are left.

    It starts as 0, "unknown", because a previous process may have stopped in the middle of a correction.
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
        if self._clock_difference_ms is not None:
            jump_ms = self._clock_difference_ms - clock_difference_ms
            if jump_ms > limits.TIME_BACK_MIN_MS:
                self._last_backward_jump = (now_s + limits.CLOCK_RETRY_S, jump_ms)
        self._clock_difference_ms = clock_difference_ms

    def diagnose(self) -> Iterator[Diagnosis]:
        """Yield a diagnosis if log time was corrected within the last hour."""
        if self._last_correction is None:
            return
        corrected_s, deviation_ms = self._last_correction
        if self.clock.monotonic_s() - corrected_s > limits.CLOCK_JUMP_REPORTED_S:
            return
        deviation = f"{abs(deviation_ms) // 1000:,} s {'ahead' if deviation_ms > 0 else 'behind'}"
        yield Diagnosis(
            "clock",
            f"log time was {deviation}, because a clock was wrong, and is right again",
            "let NTP (chrony) keep all clocks right; what expired or ended too early stays so",
        )

    async def heads_to_check(self) -> dict[int, PartitionHead]:
        """Return the heads by partition if it is time to `check` them, and otherwise none."""
        states = [self._partitions.get(partition) for partition in range(self.log.identity.partitions)]
        now_s = self.clock.monotonic_s()
        if all(state and now_s < state.next_check_s for state in states):
            return {}
        return {head.partition: head for head in await self.ledger.heads()}

    async def check(self, head: PartitionHead) -> int:
        """Correct a partition's log time and holds if they are wrong; returns how many commands that took."""
        partition = head.partition
        state = self._partitions.setdefault(partition, _CorrectionState())
        now_s = self.clock.monotonic_s()
        if now_s < state.next_check_s:
            return 0
        state.next_check_s = now_s + limits.CLOCK_CHECK_S
        if head.next_offset <= state.correction_offset:  # wait for that decision
            state.next_check_s = now_s
            return 0
        if self._was_overruled(state, head):
            state.next_check_s = now_s + limits.CLOCK_RETRY_S
            return 0
        command_count = 0
        ahead_ms = head.log_time_ms - self.clock.now_ms()
        if ahead_ms > limits.TIME_BACK_MIN_MS or await self._is_log_time_stuck(state, head):
            await self._correct(partition, state, ahead_ms)
            command_count = 1
        state.next_offset = head.next_offset
        if state.ahead_ms is not None:
            hold_count = await self._correct_holds(partition, state, state.ahead_ms)
            command_count += hold_count
            # Holds are corrected a page at a time, so check again at once until nothing is left. With a slow
            # log clock, every check appends a command, and that loop would never end.
            if command_count and not state.is_log_clock_slow:
                state.next_check_s = now_s
            else:
                state.ahead_ms = None
        return command_count

    def _was_overruled(self, state: _CorrectionState, head: PartitionHead) -> bool:
        """Whether the other clocks outvoted the last correction, which means that our own clock is wrong."""
        requested_ms, state.requested_time_ms = state.requested_time_ms, None
        if requested_ms is None:
            return False
        # After an accepted correction, log time lies between the requested time and now, within a tolerance.
        latest_ms = self.clock.now_ms() + limits.TIME_BACK_MIN_MS
        if requested_ms - limits.TIME_BACK_MIN_MS <= head.log_time_ms <= latest_ms:
            return False
        ahead_s = (self.clock.now_ms() - head.log_time_ms) // 1000
        _log.warning("clock_wrong", partition=head.partition, ahead_s=ahead_s)
        return True

    async def _is_log_time_stuck(self, state: _CorrectionState, head: PartitionHead) -> bool:
        """Whether log time stands still despite new commands, because the log's or a sender's clock is
        slow.
        """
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
        envelope = Envelope(
            identity, organizer="", event="", body=body, actor=Actor.SYSTEM, stamp_ms=now_ms, fingerprint=""
        )
        appended = await self.log.append(partition, Record(encode_command(envelope)))
        self.metrics.time_corrected()
        return appended

    async def _correct_holds(self, partition: int, state: _CorrectionState, ahead_ms: int) -> int:
        """Append corrections for the holds that seem to be created in the future, and return their number."""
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
                stamp_ms=now_ms,
                fingerprint="",
            )
            records.append(Record(encode_command(envelope)))
        appended = await asyncio.gather(*(self.log.append(partition, record) for record in records))
        state.correction_offset = max([state.correction_offset, *(position.offset for position in appended)])
        return len(records)
