"""The queue of notices (outgoing mails and webhooks) in PostgreSQL, shared by concurrent processes.

Planners derive notices from facts and `record` them; a partition's position is the number of its last
processed fact. Dispatchers `claim` due notices under a lease, send them, and report the results to `finish`.
A job (`FanOut`) plans notices for everybody at an event. The logic is in SQL functions, which take lists of
rows as one array for each column.

A lane is a queue of notices that takes turns with the other lanes (see `ports/notification/lanes.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import chain
from typing import Any, Final

from veltrix.adapters.postgres.deliveries import (
    NOTICE_COLUMNS,
    NOTICE_PARAMETERS,
    PostgresDeliveries,
    notice_row,
)
from veltrix.adapters.postgres.rows import columns
from veltrix.adapters.postgres.server import Postgres
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import disabled_detail
from veltrix.ports.notification.lanes import Lane, Turns
from veltrix.ports.notification.notices import (
    HELD,
    HELD_UNKNOWN,
    LEASE_LOST,
    ClaimedNotice,
    ConcurrencyLimit,
    ConcurrencyLimits,
    FanOut,
    Notice,
    NoticeStatus,
    PlannedNotices,
    Result,
)

_JOB_PARAMETERS: Final = 8  # the columns of `_job_row`
NOTICE_LISTING_ENTRIES_MAX: Final = 2_000  # a list of lanes that took more index entries to read is reused
NOTICE_LISTING_REUSE_MS: Final = 500


def _function_call_sql(function: str, parameters: int) -> str:
    """Return the SQL that calls a function with the given number of parameters."""
    return f"notification.{function}({', '.join(f'${number + 1}' for number in range(parameters))})"


_NOW: Final = "SELECT floor(extract(epoch FROM clock_timestamp()) * 1000)::bigint"
_POSITION: Final = "SELECT seq FROM notification.positions WHERE partition = $1"
# Parameters: the partition and its old and new position (3), the notices, the jobs, and the event and hash of
# each erased person (2).
_RECORD: Final = f"SELECT * FROM {_function_call_sql('record', 3 + NOTICE_PARAMETERS + _JOB_PARAMETERS + 2)}"
_DUE_LANES: Final = f"""
SELECT entries, lane.* FROM {_function_call_sql("due_lanes", parameters=7)},
    unnest(l_due_ms, l_place, l_name, l_target) AS lane
"""
_CLAIM: Final = f"""
SELECT (lane_due_ms, lane_place, lane, lane_target), attempts, tried_before, fence, {NOTICE_COLUMNS}
FROM {_function_call_sql("claim_from", parameters=14)}, LATERAL (SELECT (claimed).*) AS notice
"""
_CORRECT_TIMES: Final = f"SELECT {_function_call_sql('correct_times', parameters=2)}"
_FINISH: Final = f"SELECT {_function_call_sql('finish', parameters=12)}"
# Parameters: the job's partition, its sequence number and its old and new cursor (4), and the notices.
_ADVANCE: Final = f"SELECT {_function_call_sql('advance', 4 + NOTICE_PARAMETERS)}"
_HOLD: Final = f"SELECT {_function_call_sql('hold', parameters=3)}"
_RELEASE: Final = f"SELECT {_function_call_sql('release', parameters=1)}"
_COUNT_HELD: Final = "SELECT count(*) FROM notification.notices WHERE status = 'unknown' AND due_ms IS NULL"
_JOBS: Final = """
SELECT partition, seq, organizer, event, kind, after_arrival, trace, expires_ms FROM notification.jobs
ORDER BY place LIMIT $1
"""
_OF_REGISTRATION: Final = f"""
SELECT status, attempts, detail, {NOTICE_COLUMNS} FROM notification.notices
WHERE registration = $1 ORDER BY place
"""
_COUNTS: Final = "SELECT " + ", ".join(
    f"coalesce(sum({status.value}), 0)::bigint AS {status.value}" for status in NoticeStatus
)


class PostgresNotices(PostgresDeliveries):
    """The notice queue. `migrate` creates its tables.

    A claim skips notices that another dispatcher is claiming, so dispatchers do not wait for each other.
    `ahead_s` returns how many seconds the primary's clock is known to be ahead.
    """

    def __init__(self, postgres: Postgres, ahead_s: Callable[[], int] = lambda: 0) -> None:
        super().__init__(postgres)
        self._clock_ahead_s = ahead_s
        self._turns = Turns()
        self._lanes: dict[str, Lane] = {}
        """The lanes that had due notices at the last listing, each with the position of its next claim."""
        self._lanes_valid_during_ms = range(0)
        """The times at which a claim may use `_lanes` without listing them again."""

    async def now_ms(self) -> int:
        """Return the primary's time, corrected by its known offset."""
        return int((await self._read(_NOW))[0][0]) - self._clock_ahead_s() * 1000

    async def position(self, partition: int) -> int:
        rows = await self._read(_POSITION, partition)
        return rows[0][0] if rows else 0

    async def positions(self) -> dict[int, int]:
        rows = await self._read("SELECT partition, seq FROM notification.positions")
        return {row["partition"]: row["seq"] for row in rows}

    async def record(
        self, partition: int, after_seq: int, upto_seq: int, planned: PlannedNotices
    ) -> list[str]:
        values = (
            *(partition, after_seq, upto_seq),
            *columns([notice_row(notice) for notice in planned.notices], NOTICE_PARAMETERS),
            *columns([_job_row(job) for job in planned.jobs], _JOB_PARAMETERS),
            *columns(planned.erased, count=2),
        )
        return [notice for (notice,) in await self._write_notices(_RECORD, values, planned.notices)]

    async def claim(
        self, now_ms: int, limit: int, lease_ms: int, allowed: ConcurrencyLimits | None = None
    ) -> list[ClaimedNotice]:
        """List the lanes, and claim from them.

        While an audit or a backup holds a snapshot, the indexes keep the entries of sent notices. Listing the
        lanes must skip these entries, which is slow. A slow listing is therefore reused for several claims.
        """
        allowed = ConcurrencyLimits(ConcurrencyLimit(limit)) if allowed is None else allowed
        if now_ms in self._lanes_valid_during_ms:
            claimed = await self._claim(now_ms, limit, lease_ms, allowed)
            if claimed:
                return claimed
        holds = [(name, named_limit.hold) for name, named_limit in allowed.by_target.items()]
        details = LEASE_LOST, HELD_UNKNOWN, disabled_detail("")
        rows = await self._write(
            _DUE_LANES, (now_ms, *details, *columns(holds, count=2), allowed.default.hold)
        )
        lanes = [Lane(*lane_columns) for _entries, *lane_columns in rows]
        self._lanes = {lane.name: lane for lane in lanes}
        was_slow = rows and rows[0]["entries"] > NOTICE_LISTING_ENTRIES_MAX
        reuse_ms = NOTICE_LISTING_REUSE_MS if was_slow else 0
        self._lanes_valid_during_ms = range(now_ms, now_ms + reuse_ms)
        return await self._claim(now_ms, limit, lease_ms, allowed)

    async def _claim(
        self, now_ms: int, limit: int, lease_ms: int, allowed: ConcurrencyLimits
    ) -> list[ClaimedNotice]:
        lanes = list(chain(*self._turns.order(list(self._lanes.values())).values()))
        if not lanes:
            return []
        named_limits = [(name, *_limit_row(named_limit)) for name, named_limit in allowed.by_target.items()]
        values = (
            *(now_ms, limit, lease_ms),
            *columns(lanes, count=4),
            *columns(named_limits, count=4),
            *_limit_row(allowed.default),
        )
        rows = await self._write(_CLAIM, values)
        served = [Lane(*row[0]) for row in rows]
        self._turns.served(served)
        self._lanes |= {lane.name: lane for lane in served}
        # The rows are from before the claim, which increments the attempt count and the fencing token.
        # Attempts are counted anew after a notice was replayed (sent again on request).
        return [
            ClaimedNotice(Notice.from_row(fields), attempts + 1 - attempts_before_replay, fence + 1)
            for _, attempts, attempts_before_replay, fence, *fields in rows
        ]

    async def correct_times(self, now_ms: int) -> int:
        """Move future timestamps back after the clock was set back. Return the number of changed notices."""
        values = (now_ms, round(limits.THROTTLED_MAX_S * 1000))
        return int((await self._write(_CORRECT_TIMES, values))[0][0])

    async def finish(self, results: Sequence[Result]) -> int:
        rows = [
            (
                result.notice,
                result.fence,
                result.status.value,
                result.next_ms,
                result.detail,
                result.at_ms,
                str(result.outcome),
                result.started_ms,
                result.code,
                result.excerpt,
                result.bounced,
            )
            for result in results
        ]
        values = (*columns(rows, count=11), limits.ATTEMPTS_KEPT_MAX)
        (recorded,) = (await self._write(_FINISH, values))[0]
        return int(recorded)

    async def jobs(self, limit: int) -> list[FanOut]:
        """Return the unfinished jobs, oldest first."""
        return [FanOut(*row) for row in await self._read(_JOBS, limit)]

    async def advance(self, job: FanOut, upto_arrival: int | None, notices: Sequence[Notice]) -> None:
        """Add a page of a job's notices, and move its cursor to `upto_arrival`. None finishes the job."""
        values = (
            *(job.partition, job.seq, job.after_arrival, upto_arrival),
            *columns([notice_row(notice) for notice in notices], NOTICE_PARAMETERS),
        )
        await self._write_notices(_ADVANCE, values, notices)

    async def of_registration(self, registration: str) -> list[tuple[Notice, NoticeStatus, int, str]]:
        return [
            (Notice.from_row(fields), NoticeStatus(status), attempts, detail)
            for status, attempts, detail, *fields in await self._read(_OF_REGISTRATION, registration)
        ]

    async def hold(self, partition: int, upto_seq: int) -> int:
        """Hold the open notices up to fact `upto_seq` for a manual release, and return their number."""
        return int((await self._write(_HOLD, (partition, upto_seq, HELD)))[0][0])

    async def release(self, *, send: bool) -> int:
        return int((await self._write(_RELEASE, (send,)))[0][0])

    async def held(self) -> int:
        return int((await self._read(_COUNT_HELD))[0][0])

    async def counts(self) -> dict[NoticeStatus, int]:
        (row,) = await self._read(f"{_COUNTS} FROM notification.tallies")
        return {status: int(row[status.value]) for status in NoticeStatus}

    async def close(self) -> None:
        """Accept no more calls. The connections belong to `Postgres`."""
        self._closed = True


def _limit_row(target_limit: ConcurrencyLimit) -> tuple[int, float, int]:
    return target_limit.max_concurrent, target_limit.rate_per_s, target_limit.burst


def _job_row(job: FanOut) -> tuple[Any, ...]:
    return (
        job.partition,
        job.seq,
        job.organizer,
        job.event,
        job.kind,
        job.after_arrival,
        job.trace,
        job.expires_ms,
    )
