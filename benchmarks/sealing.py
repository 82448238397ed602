"""Measures how one machine seals its history at the first start after an update.

    PYTHONPATH=PREVIOUS_RELEASE/src python -m benchmarks.sealing fill DIRECTORY --orders 1000000 --rules 15
    python -m benchmarks.sealing seal DIRECTORY

`fill` runs on the previous release, which still has the old rules. It writes only the log and the ledger, for
events of 10,000 orders with one ticket each. Random bytes stand for the encrypted name and address. `seal`
prints the cost of the conversion, and `rebuild` that of deleting the ledger and rebuilding it.
"""

import argparse
import asyncio
import resource
import secrets
import time
from pathlib import Path

from veltrix.adapters.sqlite import SqliteLedger, SqliteLog
from veltrix.domain import limits
from veltrix.domain.commands import Actor, AdoptRules, Command, CreateEvent, Envelope, OpenEvent, Register
from veltrix.domain.events.event import EventSpec, PoolSpec, Text, TicketType
from veltrix.domain.orders.registration import EncryptedPayload
from veltrix.domain.state import PartitionState
from veltrix.formats.encoding.wire import encode_command
from veltrix.ports.ledger import Changes, Term
from veltrix.ports.log import Record
from veltrix.services.processing.batch import decide_batch, forget_touched, read_entries
from veltrix.services.processing.loading import load_state

ORDERS_PER_EVENT = 10_000
_ORDERS_PER_BATCH = 400
_PAYLOAD_BYTES = 96
_TERM = Term(epoch=0, revision=1)


def _random_id(prefix: str = "") -> str:
    return prefix + secrets.token_hex(16)


def _record(body: Command, event: str = "") -> Record:
    command = body.payload.command if isinstance(body, Register) else _random_id("cmd_")
    now_ms = round(time.time() * 1000)
    envelope = Envelope(command, "acme", event, body, Actor.ORGANIZER, now_ms, fingerprint=_random_id())
    return Record(encode_command(envelope), f"00-{_random_id()}-{secrets.token_hex(8)}-00")


def _order() -> Register:
    encrypted = secrets.token_bytes(_PAYLOAD_BYTES)
    payload = EncryptedPayload(_random_id("key_"), _random_id("cmd_"), 1, encrypted)
    return Register(_random_id(), payload, ("standard",), form_version=1)


def _event(number: int) -> EventSpec:
    return EventSpec(
        slug=f"concert-{number}",
        title=Text("en", {"en": "Concert"}),
        time_zone="Europe/Berlin",
        starts_local=f"{time.gmtime().tm_year + 1}-05-01T20:00",
        ends_local=f"{time.gmtime().tm_year + 1}-05-01T22:00",
        pools=(PoolSpec("main", ORDERS_PER_EVENT),),
        ticket_types=(TicketType("standard", Text("en", {"en": "Standard"}), ("main",)),),
    )


async def fill(directory: Path, orders: int, rules_version: int) -> None:
    log = await SqliteLog.open(directory / "log.db", synchronous="OFF")
    ledger = await SqliteLedger.open(directory / "ledger.db", synchronous="OFF")
    await ledger.take_over(0, _TERM, "benchmark", log.identity)
    state = PartitionState(0)

    async def decide(*records: Record) -> Changes:
        appended = await log.append_all(0, records)
        entries = read_entries(await log.read(0, appended.offset, len(records), wait_s=0))
        await load_state(state, entries, ledger)
        changes = decide_batch(state, entries, _TERM, {}).changes
        assert all(decision.refusal is None for decision in changes.decisions), changes.decisions
        await ledger.commit(changes)
        forget_touched(state, limits.EVENTS_CACHED)
        return changes

    await decide(_record(AdoptRules(rules_version)))
    for number in range(orders // ORDERS_PER_EVENT):
        event = (await decide(_record(CreateEvent(_event(number), _random_id("key_"))))).decisions[0].event
        await decide(_record(OpenEvent(), event))
        for _ in range(ORDERS_PER_EVENT // _ORDERS_PER_BATCH):
            await decide(*(_record(_order(), event) for _ in range(_ORDERS_PER_BATCH)))
    await ledger.close()
    await log.close()


async def measure(directory: Path) -> None:
    from veltrix.app.data_directory import DataDirectory  # the previous release lacks these
    from veltrix.app.sealed_history import prepare_history

    def sizes() -> str:
        return ", ".join(
            f"{file.name} {file.stat().st_size / 1e6:,.0f} MB" for file in directory.glob("*.db")
        )

    print(f"Before: {sizes()}")
    cpu_s, wall_s = time.process_time(), time.monotonic()
    await prepare_history(DataDirectory(directory, directory / "master.key"), lambda *_: None)
    peak_mib = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
    print(
        f"{time.process_time() - cpu_s:.2f} s of CPU in {time.monotonic() - wall_s:.2f} s, {peak_mib:.0f} MiB"
    )
    print(f"After: {sizes()}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("action", choices=("fill", "seal", "rebuild"))
    parser.add_argument("directory", type=Path)
    parser.add_argument("--orders", type=int, default=1_000_000)
    parser.add_argument("--rules", type=int, default=limits.NEWEST_RULES - 1)
    options = parser.parse_args()
    if options.action == "fill":
        asyncio.run(fill(options.directory, options.orders, options.rules))
        return
    if options.action == "rebuild":
        (options.directory / "ledger.db").unlink()
    asyncio.run(measure(options.directory))


if __name__ == "__main__":
    main()
