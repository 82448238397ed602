"""Tests of how reactions read facts: with several processes, in a rush, and around a failover."""

import asyncio
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest

from tests.support.journal import Sale
from veltrix.adapters.memory import MemoryDocuments
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.facts import FactKind
from veltrix.foundation.jobs.reactions import Reaction, ReactionName, ReactionStore
from veltrix.foundation.records import fact_reader
from veltrix.foundation.records.fact_reader import REACTION_CURSOR_S
from veltrix.ports.errors import Unavailable

TAKEOVER_S = 2 * fact_reader.READER_STANDBY_S + fact_reader.READER_TAKEOVER_S


class Installation:
    """A ledger and its records. Each process reacts to payments, and notes the order in `handled`."""

    def __init__(self):
        self.sale = Sale()
        self.documents = MemoryDocuments()
        ports = SimpleNamespace(
            queries=self.sale.ledger,
            documents=self.documents,
            clock=SystemClock(),
            entropy=SystemEntropy(),
            log=SimpleNamespace(identity=SimpleNamespace(partitions=1)),
        )
        self.store = ReactionStore(ports, Signer(b"s" * 32))
        self.processes = {}
        self.handled = []
        self._published = 0

    def process(self, name):
        async def react(_organizer, order):
            self.handled.append((name, order))

        def paid_order(numbered):
            is_payment = numbered.fact.kind is FactKind.REGISTRATION_PAYMENT_RECORDED
            return numbered.fact.registration.id if is_payment else None

        self.processes[name] = Reaction(ReactionName.REFUNDS, self.store, paid_order, react)
        return self.processes[name]

    @asynccontextmanager
    async def running(self, *names):
        """Yield the processes' tasks by name."""
        tasks = {name: asyncio.create_task(self.process(name).run(lambda: _no_pause)) for name in names}
        self.publish()
        await asyncio.sleep(TAKEOVER_S)
        try:
            yield tasks
        finally:
            for task in tasks.values():
                task.cancel()

    def publish(self):
        for fact in self.sale.ledger.all[self._published :]:
            for process in self.processes.values():
                process.apply_fact(fact)
        self._published = len(self.sale.ledger.all)

    def pay_in_parts(self):
        """Add an order with two payments, and return its id."""
        order = self.sale.register("std")
        self.sale.pay(order, 1_000)
        self.sale.pay(order, 2_000)
        self.publish()
        return order

    async def cursor(self):
        return await self.store.cursor_records.get("", "refunds/0")


async def _no_pause():
    pass


async def test_one_process_reacts_once_for_each_subject_and_another_takes_over_when_it_dies():
    installation = Installation()
    async with installation.running("a", "b") as tasks:
        installation.pay_in_parts()  # both processes compete for the first facts
        await asyncio.sleep(TAKEOVER_S)
        installation.handled.clear()
        order = installation.pay_in_parts()
        await asyncio.sleep(TAKEOVER_S)
        ((writer, subject),) = installation.handled
        assert subject == order
        tasks.pop(writer).cancel()
        order = installation.pay_in_parts()
        await asyncio.sleep(TAKEOVER_S)
        assert installation.handled[1:] == [(*tasks, order)]


async def test_irrelevant_facts_cost_no_read_and_one_late_write_even_if_the_writer_has_died():
    installation = Installation()
    ledger = installation.sale.ledger
    async with installation.running("a", "b") as tasks:
        tasks.pop("a").cancel()
        before, reads = await installation.cursor(), ledger.reads
        for _ in range(6):
            installation.sale.partition.registered(installation.sale.event, "free")
            installation.publish()
            installation.processes["b"].note_head(await ledger.head(0))
            await asyncio.sleep(REACTION_CURSOR_S / 4 + 0.1)
        after = await installation.cursor()
        assert (after.value.seq, after.document.version) == (
            before.value.seq + 5,
            before.document.version + 1,
        )
        assert ledger.reads == reads


async def test_new_facts_do_not_wait_for_a_long_history(monkeypatch):
    monkeypatch.setattr(limits, "READER_PAGE_FACTS", 3)
    installation = Installation()
    installation.pay_in_parts()
    async with installation.running("a"):
        order = installation.pay_in_parts()
        await asyncio.sleep(1)
    assert installation.handled == [("a", order)]
    assert [record.value.after_seq for record in await installation.store.backlogs.load_all("")] == [0]


async def test_fact_that_a_failover_takes_back_waits_until_it_is_decided_again():
    installation = Installation()
    order = installation.pay_in_parts()
    ledger, reaction = installation.sale.ledger, installation.process("a")
    facts = list(ledger.all)

    async def fail_over():
        del ledger.all[-1], ledger.sync_reads

    ledger.sync_reads = fail_over
    with pytest.raises(Unavailable):
        await reaction.catch_up()
    assert installation.handled == []
    ledger.all[:] = facts
    await reaction.catch_up()
    assert installation.handled == [("a", order)]


async def test_cursor_stays_if_a_fact_can_be_neither_handled_nor_stored():
    installation = Installation()
    installation.pay_in_parts()
    reaction = installation.process("a")

    async def fail(*_):
        raise Unavailable("the disk")

    reaction.react_to = installation.store.add_backlog = fail
    with pytest.raises(Unavailable):
        await reaction.catch_up()
    assert await installation.cursor() is None
