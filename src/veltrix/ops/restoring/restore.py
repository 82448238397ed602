"""`veltrix restore`: makes the stores consistent after a backup was restored or the command log was lost.

**The ledger (the state database) is older than the log:** the missing commands are replayed. They must
produce the same facts as were published before, byte for byte. The resulting notices (mails and webhooks) may
already have been sent, so they are held for an operator. Erasures of personal data are repeated before any
service can read the data.

**The log was replaced:** the new log becomes the next generation. Its offsets continue above all earlier
offsets, so that orders' arrival numbers stay ordered and unique.

Either way, the steps of `steps.py` and `later_changes.py` follow.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, nullcontext
from functools import partial
from typing import Final

from msgspec.structs import replace

from veltrix.adapters.generations import with_generation_offsets
from veltrix.adapters.master_key import create_master_key
from veltrix.adapters.memory import MemoryFeed, MemoryReplies
from veltrix.adapters.sqlite import (
    DataDirectoryLock,
    SqliteCoordinator,
    SqliteLedger,
    SqliteLog,
    SqliteNotices,
    SqliteVault,
)
from veltrix.adapters.sqlite.faults import check_files
from veltrix.adapters.sqlite.log import set_generation
from veltrix.adapters.sqlite.recovery.reconciling import (
    align_notices,
    is_ledger_ahead,
    set_aside,
    skip_key_ids,
)
from veltrix.adapters.sqlite.recovery.stamps import outdated_databases, stamp_all, stamp_of
from veltrix.app.data_directory import DataDirectory, Restoring
from veltrix.app.log_check import LogCheck
from veltrix.app.replica.fencing import begin_generation
from veltrix.app.sealed_history import discard_damaged_copy, prepare_history
from veltrix.config import Config
from veltrix.config.trial import is_trial
from veltrix.domain.identifiers import generation_of
from veltrix.ops.audit import Step
from veltrix.ops.restoring.files import replace_files
from veltrix.ops.restoring.later_changes import CONSENTS, ERASURES, AccessOptions, LaterChanges
from veltrix.ops.restoring.later_erasures import erase_records, find_people_to_erase, repeat_later_erasures
from veltrix.ops.restoring.later_state import LaterState, discard_later_state, opened_later_state
from veltrix.ops.restoring.losses import report_lost_period, unreadable_data
from veltrix.ops.restoring.orders import review_orders
from veltrix.ops.restoring.pauses import pause_events
from veltrix.ops.restoring.payments import take_over_payments
from veltrix.ops.restoring.precautions import begin_id_range, extend_lost_period
from veltrix.ops.restoring.repair import (
    OpenSession,
    RestoreReport,
    Stores,
    acquire_partition,
    audit_stores,
    no_published_facts,
    repair,
    repeat_erasures,
    run_steps,
)
from veltrix.ops.restoring.steps import STEPS, RestoreStep
from veltrix.ops.restoring.undecided import report_undecided, undecided_in_cluster
from veltrix.ops.stores import members
from veltrix.ops.temporary_stores import audit_on_disk
from veltrix.ops.vault_recovery import replace_hash_keys
from veltrix.ports.errors import Mismatch
from veltrix.ports.log import Log, LogIdentity
from veltrix.ports.notification.notices import Notices
from veltrix.services.processing.erasures import undecided_erasures
from veltrix.services.processing.sealing import seal_ledger

CLIENT_NAME: Final = "veltrix-restore"
_DEFAULT_ACCESS: Final = AccessOptions()


@asynccontextmanager
async def opened_stores(config: Config, *, new_log: bool = False) -> AsyncIterator[Stores]:
    """Open all stores. Raises `Mismatch` while a service runs."""
    async with AsyncExitStack() as stack:
        if config.clustered:
            yield await _open_cluster(config, stack, new_log)
        else:
            yield await _open_embedded(config, stack, new_log)


@asynccontextmanager
async def opened_notices(config: Config) -> AsyncIterator[Notices]:
    """Open only the notices; a cluster may be running."""
    async with AsyncExitStack() as stack:
        if config.clustered:
            from veltrix.adapters.postgres import PostgresNotices
            from veltrix.app.engines import open_postgres

            yield PostgresNotices(await open_postgres(config, CLIENT_NAME, "veltrix_notification", stack))
            return
        try:
            stack.enter_context(DataDirectoryLock(config.data.directory))
        except Mismatch as error:
            raise Mismatch(
                f"data directory {config.data.directory} is in use; while Veltrix runs, use "
                "`veltrix notice release --organizer NAME`, with `--drop` to drop held notices"
            ) from error
        notices = await SqliteNotices.open(config.data.directory / "notices.db")
        stack.push_async_callback(notices.close)
        yield notices


async def _open_embedded(config: Config, stack: AsyncExitStack, new_log: bool) -> Stores:
    data = DataDirectory.of(config)
    directory = config.data.directory
    data.refuse_unusable()
    data.refuse_lost_files(new_log=new_log)
    stack.enter_context(DataDirectoryLock(directory))
    if new_log and is_ledger_ahead(directory):
        set_aside(data.log)
    log = await SqliteLog.open(directory / "log.db", partitions=config.log.partitions)
    stack.push_async_callback(log.close)
    ledger = await SqliteLedger.open(directory / "ledger.db")
    stack.push_async_callback(ledger.close)
    notices = await SqliteNotices.open(directory / "notices.db")
    stack.push_async_callback(notices.close)
    vault = await SqliteVault.open(directory / "vault.db")
    stack.push_async_callback(vault.close)
    coordinator = await SqliteCoordinator.open(directory / "coordinator.db")
    stack.push_async_callback(coordinator.close)
    return Stores(
        log, ledger, notices, vault, coordinator, MemoryFeed(), no_published_facts, run_audit=audit_on_disk
    )


async def _open_cluster(config: Config, stack: AsyncExitStack, new_log: bool) -> Stores:
    from veltrix.adapters.etcd import EtcdCoordinator, newest_term, raise_epoch
    from veltrix.adapters.etcd.names import KeyNames
    from veltrix.adapters.kafka import KafkaFeed, KafkaLog
    from veltrix.adapters.kafka.published_facts import published_facts
    from veltrix.adapters.postgres import PostgresLedger, PostgresNotices, PostgresVault
    from veltrix.app import engines
    from veltrix.app.saved_settings import SavedSettings

    etcd = await engines.open_etcd(config, stack)
    running = await etcd.run(etcd.list, KeyNames(etcd.prefix).members)
    if running.entries:
        raise Mismatch(
            f"{len(running.entries)} process(es) of the cluster are running; stop them first, of every kind"
        )
    settings = engines.kafka_settings(config, CLIENT_NAME)
    ledger = await engines.open_postgres(config, CLIENT_NAME, "veltrix_processing", stack)
    await SavedSettings(etcd, ledger).reconcile()
    terms = [head.term for head in await PostgresLedger(ledger).heads()]
    if terms and max(terms) > await etcd.run(newest_term, etcd):  # etcd was lost too
        await etcd.run(raise_epoch, etcd, max(terms).epoch + 1)
    topic_id, generation = await engines.log_of_ledger(ledger)
    log = await KafkaLog.open(
        settings,
        generation=generation,
        partitions=config.log.partitions,
        topic_id=None if new_log else topic_id,
    )
    stack.push_async_callback(log.close)
    feed = await KafkaFeed.open(settings, listen=False)
    stack.push_async_callback(feed.close)
    notices = await engines.open_postgres(config, CLIENT_NAME, "veltrix_notification", stack)
    vault = await engines.open_postgres(config, CLIENT_NAME, "veltrix_processing", stack, vault=True)
    coordinator = await EtcdCoordinator.open(etcd, group="processing")
    stack.push_async_callback(coordinator.close)
    return Stores(
        log,
        PostgresLedger(ledger),
        PostgresNotices(notices),
        PostgresVault(vault),
        coordinator,
        feed,
        partial(published_facts, settings),
        run_audit=audit_on_disk,
    )


async def restore(
    config: Config, progress: Step, *, pause_sales: bool = False, access: AccessOptions = _DEFAULT_ACCESS
) -> RestoreReport:
    """Decide missing commands, repeat erasures, and hold notices that may have been sent.

    Raises `Mismatch` with the remedy if the stores do not belong together. Can be run again.
    """
    if not config.clustered:
        return await _restore_directory(config, progress, pause_sales, access)
    async with opened_stores(config) as stores:
        undecided = await undecided_in_cluster(stores)
        await seal_ledger(stores.ledger, progress)
        backup_ms = await _log_time_ms(stores)
        erase_again = await _begin_erasures(config, stores, progress)
        report = await repair(stores, progress)
        await report_undecided(stores, undecided, report)
        if report.can_start:
            steps: list[RestoreStep] = [
                *_steps(pause_sales),
                erase_again,
                partial(extend_lost_period, [backup_ms]),
            ]
            await _run_restore_steps(config, stores, report, progress, steps, access, has_all_facts=True)
        return report


async def _log_time_ms(stores: Stores) -> int:
    heads = [await stores.ledger.head(partition) for partition in stores.partitions]
    return max((head.log_time_ms for head in heads if head), default=0)


async def _begin_erasures(config: Config, stores: Stores, progress: Step) -> RestoreStep:
    """Delete the records of people whose erasure is in the log but not yet in the ledger.

    Return a step that repeats the deletion after the replay. The first deletion is needed because a restore
    that is interrupted after the replay could no longer identify these people.
    """
    log = with_generation_offsets(stores.log)
    erasures = [
        erasure
        for partition in stores.partitions
        for erasure in (await undecided_erasures(log, stores.ledger, partition)).values()
    ]
    async with _session_opener(config)(
        log, stores.ledger, stores.vault, MemoryReplies(), progress
    ) as session:
        erase = partial(erase_records, await find_people_to_erase(erasures, session))
        await erase(session)
    return erase


async def _run_restore_steps(
    config: Config,
    stores: Stores,
    report: RestoreReport,
    progress: Step,
    steps: Sequence[RestoreStep],
    access: AccessOptions,
    *,
    has_all_facts: bool = False,
) -> None:
    """Report data that cannot be decrypted, then run the restore steps.

    `has_all_facts` says that the log has survived, and with it the later erasures and consents.
    """
    progress("Decrypting", 0, 1)
    report.open_items = await unreadable_data(config)
    # Keys are missing from the vault, so events may need new keys for hashing addresses.
    if report.open_items and config.clustered:
        await replace_hash_keys(config)
    # A trial restore runs on an isolated copy, and must not contact payment providers.
    if is_trial(config):
        steps = [restore_step for restore_step in steps if restore_step is not take_over_payments]
    later_state = (
        nullcontext(LaterState()) if config.clustered else opened_later_state(DataDirectory.of(config))
    )
    async with members(config) as team, later_state as later:
        changes = LaterChanges(team, later, access, report, (CONSENTS, ERASURES) if has_all_facts else ())
        all_steps: list[RestoreStep] = [
            changes.find,
            *([] if has_all_facts else [begin_id_range]),
            *steps,
            changes.repeat,
            partial(report_lost_period, report),
            partial(review_orders, stores, report),
        ]
        await run_steps(stores, _session_opener(config), report, progress, all_steps)


async def _restore_directory(
    config: Config, progress: Step, pause_sales: bool, access: AccessOptions
) -> RestoreReport:
    """Restore a single machine's data directory.

    Each database has a stamp, a counter and time that show whether it is older than the others. The stamps
    are updated last, so that a repeated run finds the same outdated files.
    """
    data = DataDirectory.of(config)
    file_actions = await replace_files(config, progress)
    outdated = {*file_actions, *outdated_databases(data.path)}
    file_actions |= await _prepare_history(data, progress)
    async with opened_stores(config) as stores:
        await _require_matching_log(stores, with_generation_offsets(stores.log))
        marker = _remember_options(data, pause_sales, access)
        access = AccessOptions(marker.skip_after_ms, marker.suspend_access, access.review)
        report = await repair(
            stores, progress, notices_outdated=bool(marker.backup) or "notices.db" in outdated
        )
        report.files = file_actions
        await report_undecided(stores, marker.undecided, report)
        if not report.can_start:
            return report
        await asyncio.to_thread(check_files, data.path)
        # Delete the notices about lost changes, and skip the key ids that the lost server may have used.
        align_notices(data.path, is_outdated="notices.db" in outdated)
        skip_key_ids(data.path)
        if not is_trial(config):
            # The new replication generation makes this server supersede the old one.
            begin_generation(data.path, await _log_time_ms(stores))
        steps: list[RestoreStep] = [
            *_steps(marker.pause_sales),
            partial(repeat_later_erasures, marker.erasures),
            partial(extend_lost_period, [stamp_of(data.path / name).at_ms for name in outdated]),
        ]
        await _run_restore_steps(config, stores, report, progress, steps, access)
        report.erasures += len(marker.erasures)
        _mark_complete(data)
        return report


async def _prepare_history(data: DataDirectory, progress: Step) -> dict[str, str]:
    """Seal the history, and return the action taken per repaired file."""
    with DataDirectoryLock(data.path):
        was_damaged = await discard_damaged_copy(data, progress)
        await prepare_history(data, progress)
    return {"log.db": "had a damaged copy of the sealed history, which was rewritten"} if was_damaged else {}


def _remember_options(data: DataDirectory, pause_sales: bool, access: AccessOptions) -> Restoring:
    """Add the options to the marker, so that they also apply when an interrupted restore is completed."""
    marker = data.restoring or Restoring()
    marker = replace(
        marker,
        pause_sales=pause_sales or marker.pause_sales,
        skip_after_ms=access.skip_after_ms or marker.skip_after_ms,
        suspend_access=access.suspend or marker.suspend_access,
    )
    data.mark_restoring(marker)
    return marker


def _steps(pause_sales: bool) -> list[RestoreStep]:
    return [*STEPS, partial(pause_events, all_sales=pause_sales)]


def _mark_complete(data: DataDirectory) -> None:
    stamp_all(data.path)
    data.note_version()
    data.marker.unlink(missing_ok=True)
    discard_later_state(data)


async def adopt_log(
    config: Config, progress: Step, *, pause_sales: bool = False, access: AccessOptions = _DEFAULT_ACCESS
) -> RestoreReport:
    """Bind the ledger to a new log that replaces a lost one.

    Raises `Mismatch` if the log is the ledger's own. Can be run again.
    """
    async with opened_stores(config, new_log=True) as stores:
        all_heads = [await stores.ledger.head(partition) for partition in stores.partitions]
        heads = [head for head in all_heads if head is not None]
        if not heads:
            raise Mismatch("the ledger is empty: it needs no replacement log")
        identity = stores.log.identity
        topic_ids = {head.topic_id for head in heads}
        if topic_ids == {identity.topic_id} and len(heads) == identity.partitions:
            raise Mismatch(
                "the log belongs to this ledger. If it is shorter than the ledger, remove it (Kafka: "
                "delete the topic and run veltrix cluster prepare) and run this again; otherwise run: "
                "veltrix restore"
            )
        ledger_generation = max(generation_of(head.next_offset) for head in heads)
        # If some partitions already name the new log, an interrupted run has raised the generation.
        min_generation = ledger_generation if identity.topic_id in topic_ids else ledger_generation + 1
        new_identity = LogIdentity(
            identity.topic_id, identity.partitions, max(min_generation, identity.generation)
        )
        if not config.clustered:
            set_generation(config.data.directory / "log.db", new_identity.generation)
        report = RestoreReport(generation=new_identity.generation)
        for partition in stores.partitions:
            grant = await acquire_partition(stores, partition)
            await stores.ledger.rebind(partition, grant.term, grant.owner, new_identity)
            await stores.coordinator.release(grant)
            report.decided[partition] = 0
            progress("Binding partitions", partition + 1, identity.partitions)
        report.erasures = await repeat_erasures(stores, progress)
        report.held = await stores.notices.held()
    if not is_restore_unfinished(config):  # otherwise `restore` follows
        if not config.clustered:
            await _prepare_history(DataDirectory.of(config), progress)
        async with opened_stores(config) as stores:
            await audit_stores(stores, report, progress)
            await _run_restore_steps(config, stores, report, progress, _steps(pause_sales), access)
            if not config.clustered:
                _mark_complete(DataDirectory.of(config))
    return report


async def adopt_keys(config: Config) -> None:
    """Replace a lost vault or master key with a new one. An existing key file is accepted."""
    data = DataDirectory.of(config)
    data.refuse_unusable()
    data.refuse_lost_files(new_keys=True)
    with DataDirectoryLock(data.path):
        if not data.key_file.exists():
            create_master_key(data.key_file)
        vault = await SqliteVault.open(data.vault)
        try:
            await data.remember_master_key(vault)
        finally:
            await vault.close()


def is_restore_unfinished(config: Config) -> bool:
    """Whether a restore is incomplete, so that the services must not start yet."""
    return not config.clustered and DataDirectory.of(config).restoring is not None


async def resolve_held_notices(config: Config, send: bool | None) -> int:
    """Return the number of held notices.

    `send=True` sends them, `False` drops them, and `None` keeps them.
    """
    async with opened_notices(config) as notices:
        return await notices.held() if send is None else await notices.release(send=send)


async def _require_matching_log(stores: Stores, log: Log) -> None:
    """Raise `Mismatch` if log and ledger do not belong together, before anything is written."""
    check = LogCheck(log, stores.ledger)
    await check.check()
    if check.halted:
        raise Mismatch(next(iter(check.halted.values())))


def _session_opener(config: Config) -> OpenSession:
    from veltrix.ops.restoring.ports import opened_session  # loads the whole registration service

    return partial(opened_session, config)
