"""The conditions under which a cluster takes on this release, whose rules begin at `BASE_RULES`.

This release cannot repeat a decision of older rules, so a restore needs a ledger that already has every such
decision. A running cluster must therefore have left those rules, and have been backed up since. A stopped
cluster has no conditions, because its ledger cannot get further such decisions.
"""

from __future__ import annotations

from typing import Final

from veltrix.adapters.etcd import EtcdClient
from veltrix.adapters.etcd.membership import Membership
from veltrix.adapters.etcd.names import KeyNames
from veltrix.adapters.postgres import Postgres, PostgresLedger, PostgresTables
from veltrix.app.saved_settings import SavedSettings
from veltrix.domain.limits import BASE_RULES
from veltrix.domain.outcomes import Decision
from veltrix.formats.manual import MANUAL
from veltrix.ports.errors import Mismatch
from veltrix.ports.ledger import PartitionHead
from veltrix.ports.settings import SettingsDocument
from veltrix.services.processing.sealing import needs_seal

_PIN: Final = "processing.rules_version"
_BACKUP_AFTER: Final = "SELECT FROM ledger.backups WHERE finished_at > to_timestamp($1::bigint / 1000.0)"


class NotReady(Mismatch):
    """A running cluster cannot be updated yet."""

    def __init__(self, problem: str, remedy: str) -> None:
        super().__init__(
            f"{problem}, so nothing was changed; {remedy}. Alternatively, stop all services for the update "
            f"({MANUAL}/operators/updating.md#update-a-cluster)"
        )


async def require_ready_for_update(etcd: EtcdClient, postgres: Postgres) -> None:
    """Raise `NotReady` if the cluster runs and still depends on older rules. Only reads."""
    members = (await etcd.run(etcd.list, KeyNames(etcd.prefix).members)).entries
    if not members:
        return
    if (oldest := min(Membership.decode(member.value).rules for member in members)) < BASE_RULES:
        raise NotReady(
            f"a running process knows only rules up to {oldest}",
            f"first update every process to the release that has rules {BASE_RULES}",
        )
    if pin := _outdated_pin(await SavedSettings(etcd, postgres).newest()):
        raise NotReady(f"{_PIN} is pinned at {pin}", f"run: veltrix cluster settings set {_PIN}={BASE_RULES}")
    ledger, tables = PostgresLedger(postgres), PostgresTables(postgres)
    heads = await _unsealed(ledger)
    for head in heads:
        if head.rules_version < BASE_RULES:
            raise NotReady(
                f"partition {head.partition} still decides by rules {head.rules_version}",
                f"check that the ticker runs, and has no {_PIN} below {BASE_RULES} in its own configuration",
            )
    last_use_ms = max([await _last_use_ms(ledger, head) for head in heads], default=0)
    if last_use_ms and not await tables.read(_BACKUP_AFTER, last_use_ms):
        raise NotReady(
            f"no backup is recorded since rules below {BASE_RULES} were last used",
            "on deployed hosts, run `systemctl start veltrix-backup` on each; elsewhere, back up PostgreSQL "
            "or let your provider do so, and then run `INSERT INTO ledger.backups DEFAULT VALUES` as "
            "veltrix_owner",
        )


async def require_sealed(ledger: PostgresLedger) -> None:
    """Raise `Mismatch` if a partition has decisions of older rules that no seal covers."""
    if heads := await _unsealed(ledger):
        raise Mismatch(
            f"partition {heads[0].partition} has decisions of rules below {BASE_RULES} that are not sealed; "
            "run: veltrix cluster prepare"
        )


async def lift_outdated_pin(settings: SavedSettings, now_ms: int) -> list[str]:
    """Remove a pin of rules that this release lacks from the cluster settings, and return what was done."""
    current = await settings.get()
    if not (pin := _outdated_pin(current)):
        return []
    note = f"removed {_PIN}={pin}"
    values = {key: value for key, value in current.values.items() if key != _PIN}
    await settings.set(SettingsDocument(current.version + 1, values, now_ms, "cluster prepare", note))
    await settings.reconcile()
    return [note]


def _outdated_pin(settings: SettingsDocument) -> int | None:
    pin = settings.values.get(_PIN)
    return pin if isinstance(pin, int) and pin < BASE_RULES else None


async def _unsealed(ledger: PostgresLedger) -> list[PartitionHead]:
    """Return the partitions in which a decision of older rules follows the seal, or comes first."""
    seals, unsealed = await ledger.seals(), []
    for head in await ledger.heads():
        end_offset = seals[head.partition].end_offset if head.partition in seals else 0
        if any(map(needs_seal, await ledger.decisions(head.partition, end_offset, 1))):
            unsealed.append(head)
    return unsealed


async def _last_use_ms(ledger: PostgresLedger, head: PartitionHead) -> int:
    """Return when older rules last decided in a partition, or 0 if they decided only its first adoption.

    A restore repeats that adoption, because this release begins a partition in the same way.
    """
    ((first, _),) = await ledger.decisions(head.partition, 0, 1)
    last = await _last_older_decision(ledger, first, head.next_offset)
    if last == first and first.kind == "adopt_rules":
        return 0
    committed_ms, _ = await ledger.times(head.partition, last.offset, last.first_seq)
    return committed_ms or last.log_time_ms


async def _last_older_decision(ledger: PostgresLedger, older: Decision, end_offset: int) -> Decision:
    """Search between a decision of older rules and `end_offset` by halving, because versions only rise."""
    while older.offset + 1 < end_offset:
        middle = (older.offset + end_offset) // 2
        following = await ledger.decisions(older.partition, middle, 1)
        if any(map(needs_seal, following)):
            older = following[0].decision
        else:
            end_offset = middle
    return older
