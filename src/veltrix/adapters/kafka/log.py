"""The command log in Kafka: the topic to which requests are appended before they are decided.

Partitions are assigned explicitly, without consumer groups. A background task stops all reads and appends if
the topic or cluster is replaced, because the offsets stored in the ledger (the database of decisions) would
no longer match.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from typing import Final

from veltrix.adapters.kafka.appender import Appender
from veltrix.adapters.kafka.reader import Reader
from veltrix.adapters.kafka.settings import KafkaSettings
from veltrix.adapters.kafka.topics import Admin, Broker
from veltrix.ports.errors import Mismatch, PortError, Rejected, Unavailable
from veltrix.ports.log import Appended, LogIdentity, LogRecord, Record

_log = logging.getLogger(__name__)

_CHECK_S: Final = 5.0
"""How often to check that the topic is still the same, and to handle idle or stuck partitions."""
_TOPIC_MISSING_MAX: Final = 3


class KafkaLog:
    """One topic on one cluster, both identified by their ids. Use `open` to create one.

    Append times come from the brokers' clocks (LogAppendTime). An acknowledged record is on every in-sync
    replica, and there are at least `min.insync.replicas` of them.
    """

    def __init__(
        self,
        settings: KafkaSettings,
        admin: Admin,
        cluster_id: str,
        brokers: Sequence[Broker],
        identity: LogIdentity,
        *,
        write: bool,
    ) -> None:
        self._topic = settings.commands
        self._admin = admin
        self._cluster_id = cluster_id
        self._brokers = brokers
        self._identity = identity
        self._appender = Appender(settings, self._topic, identity.partitions) if write else None
        self._reader: Reader | None = None
        self._settings = settings
        self._closed = False
        self._fatal_error: Mismatch | None = None
        self._warned_about_new_partitions = False
        self._topic_missing_count = 0
        self._next_partition_to_check = 0
        self._check_requested = asyncio.Event()
        self._watch_task = asyncio.create_task(self._watch(), name="kafka-log-watch")

    @classmethod
    async def open(
        cls,
        settings: KafkaSettings,
        *,
        generation: int = 0,
        write: bool = True,
        partitions: int | None = None,
        topic_id: str | None = None,
    ) -> KafkaLog:
        """Open the log. The topic must have `partitions` partitions and the id `topic_id`, if given.

        Raises `Mismatch` when the topic does not exist or differs, `Unavailable` when the brokers cannot be
        reached.
        """
        admin = Admin.shared(settings)
        cluster_id, brokers = await admin.cluster()
        topic = await admin.require_topic(settings.commands, partitions)
        if topic_id is not None and topic.topic_id != topic_id:
            raise Mismatch(
                f"{settings.commands} has the id {topic.topic_id}, but {topic_id} was expected: the topic "
                "was replaced. Restore the old one; if it is lost, run: veltrix restore --new-log"
            )
        identity = LogIdentity(topic.topic_id, topic.partitions, generation)
        return cls(settings, admin, cluster_id, brokers, identity, write=write)

    @property
    def identity(self) -> LogIdentity:
        """The topic's id, which Kafka never reuses, and its number of partitions."""
        return self._identity

    @property
    def waiting(self) -> tuple[int, int]:
        """The number of records and of bytes that were appended but not acknowledged yet."""
        return (0, 0) if self._appender is None else self._appender.waiting

    async def append(self, partition: int, record: Record) -> Appended:
        """Append one record; returns once every in-sync replica has it."""
        if self._appender is None or self._closed:
            raise Unavailable("the log is closed or open for reading only")
        appended = await self._appender.append(partition, record)
        if self._reader is not None:
            self._reader.record_append(partition, appended.offset)
        return appended

    async def read(self, partition: int, offset: int, max_records: int, wait_s: float) -> list[LogRecord]:
        """Read records from `offset` up to the high watermark, waiting up to `wait_s` for the first."""
        return await self._reader_for(partition).read(partition, offset, max_records, wait_s)

    async def bounds(self, partition: int) -> tuple[int, int]:
        """Return the (first, next) offsets. For a partition being read, they are those of the last fetch."""
        return await self._reader_for(partition).bounds(partition)

    async def check(self) -> None:
        """Raise `Unavailable` unless a partition's leader answers. (`bounds` may use cached offsets.)

        Each call asks about the next partition, as some leaders may answer while others are gone. A partition
        without an answer is asked about again.
        """
        partition = self._next_partition_to_check
        await self._reader_for(partition).fetch_bounds(partition)
        self._next_partition_to_check = (partition + 1) % self._identity.partitions

    async def shortage(self) -> str:
        """Return an error message if too few brokers respond for appends to succeed, and otherwise "".

        Querying the leaders would not reveal this, because a lone leader still answers offset requests.
        """
        answering = await self._admin.count_responding(self._brokers)
        needed = self._settings.min_insync
        if answering >= needed:
            return ""
        return (
            f"{answering} of {len(self._brokers)} Kafka brokers answer, and {needed} must; start the others"
        )

    async def close(self) -> None:
        """Send waiting records, then close; waiting readers get `Unavailable`."""
        self._closed = True
        self._watch_task.cancel()
        await asyncio.gather(self._watch_task, return_exceptions=True)
        if self._reader is not None:
            self._reader.fail_reads(Unavailable("the log is closed"))
        if self._appender is not None:
            await self._appender.close()
        if self._reader is not None:
            await self._reader.close()

    def _reader_for(self, partition: int) -> Reader:
        if self._closed:
            raise Unavailable("the log is closed")
        if self._fatal_error is not None:
            raise Mismatch(*self._fatal_error.args)
        if not 0 <= partition < self._identity.partitions:
            raise Rejected(f"there is no partition {partition}; the log has {self._identity.partitions}")
        if self._reader is None:
            self._reader = Reader(
                self._settings, self._admin, self._topic, self._identity.partitions, self._check_requested.set
            )
        return self._reader

    async def _watch(self) -> None:
        """Check regularly, and after suspicious reads, that this is the same log and that reads progress."""
        while self._fatal_error is None:
            try:
                async with asyncio.timeout(_CHECK_S):
                    await self._check_requested.wait()
            except TimeoutError:
                pass
            self._check_requested.clear()
            try:
                await self._check_identity()
                if self._reader is not None:
                    self._reader.forget_idle()
                    await self._reader.check_progress()
            except PortError as error:
                _log.debug("the log could not be inspected: %s", error)
            except Exception:  # a bug here must not end the checks
                _log.exception("the log could not be inspected")

    async def _check_identity(self) -> None:
        """Stop reading and appending for good if this is no longer the log that was opened."""
        cluster_id, brokers = await self._admin.cluster()
        if len(brokers) >= len(self._brokers):  # a broker that is down is not listed
            self._brokers = brokers
        topic = await self._admin.describe_topic(self._topic)
        expected = self._identity
        problem: str | None = None
        if cluster_id != self._cluster_id:
            problem = f"the brokers now belong to cluster {cluster_id}, not to {self._cluster_id}"
        elif not topic.exists:
            self._topic_missing_count += 1  # a broker that is starting may not know it yet
            if self._topic_missing_count < _TOPIC_MISSING_MAX:
                return
            problem = f"the topic {self._topic} no longer exists"
        elif topic.topic_id != expected.topic_id:
            problem = (
                f"{self._topic} now has the id {topic.topic_id}, not {expected.topic_id}: it was replaced"
            )
        elif topic.partitions < expected.partitions:
            problem = f"{self._topic} now has {topic.partitions} partitions, not {expected.partitions}"
        elif topic.partitions > expected.partitions and not self._warned_about_new_partitions:
            self._warned_about_new_partitions = True
            _log.warning(
                "%s has %d partitions now; restart to use more than %d",
                self._topic,
                topic.partitions,
                expected.partitions,
            )
        if problem is None:
            self._topic_missing_count = 0
            return
        self._fatal_error = Mismatch(
            f"{problem}. Stop, restore log and ledger from the same time, and start again; "
            "if the log is lost, run: veltrix cluster prepare, then veltrix restore --new-log"
        )
        _log.error("%s", self._fatal_error)
        if self._appender is not None:
            self._appender.refuse(str(self._fatal_error))
        if self._reader is not None:
            self._reader.fail_reads(self._fatal_error)
