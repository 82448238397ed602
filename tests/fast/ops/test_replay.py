"""Tests that audits and restores reproduce the lost VAT histories of release 1.1.0, and nothing else."""

from copy import deepcopy

import pytest

from tests.support.invoices.business import post_payment
from tests.support.invoices.lost_vat import LOSING_RULES, damaged_event, restart, update
from tests.support.platform import running_platform
from veltrix.adapters.memory import MemoryCoordinator, MemoryLedger
from veltrix.domain.events.event import VatHistory
from veltrix.domain.values import replace
from veltrix.formats.encoding.wire import encode_fact
from veltrix.ops.audit import audit
from veltrix.ops.restoring.repair import Stores, repair


async def audit_of(platform):
    return await audit(platform.log, platform.ledger, lambda *_: None)


def change_charge(**fields):
    def falsify(order):
        (charge,) = order.account.charges
        order.account = replace(order.account, charges=(replace(charge, **fields),))

    return falsify


def change_ticket(order):
    order.items = (replace(order.items[0], holder=2),)


@pytest.mark.parametrize(
    "falsify",
    [change_charge(amount_minor=100), change_charge(rates=((500, 1),)), change_ticket],
    ids=["amount", "rate", "ticket"],
)
async def test_the_audit_finds_an_order_that_is_falsified_in_both_its_row_and_its_fact(falsify):
    async with running_platform(rules_version=LOSING_RULES) as platform:
        _, ada, _ = await damaged_event(platform)
        assert (await audit_of(platform)).passed
        commit = platform.ledger.commit

        async def falsified_commit(changes):
            for order in changes.registrations:
                falsify(order)
                assert changes.facts[-1].fact.registration == order
            await commit(changes)

        platform.ledger.commit = falsified_commit
        await post_payment(platform, ada, 100)
        difference = (await audit_of(platform)).difference
        assert difference.table == "registrations"
        assert ada in difference.ledger


async def test_the_audit_finds_a_history_that_was_never_recorded():
    async with running_platform(rules_version=LOSING_RULES) as platform:
        event, _, _ = await damaged_event(platform)
        await restart(platform, stores_vat=True)
        commit = platform.ledger.commit

        async def falsified_commit(changes):
            invented = VatHistory(corrected=("std",))
            rows = [replace(row, event=replace(row.event, vat=invented)) for row in changes.events]
            await commit(replace(changes, events=rows))

        platform.ledger.commit = falsified_commit
        await platform.register(event)
        assert (await audit_of(platform)).difference.table == "events"


async def test_the_audit_accepts_no_loss_after_the_repair():
    async with running_platform(rules_version=LOSING_RULES) as platform:
        _, ada, _ = await damaged_event(platform)
        await update(platform)
        assert (await audit_of(platform)).passed
        await restart(platform)
        await post_payment(platform, ada, 100)
        assert not (await audit_of(platform)).passed


async def test_a_restore_repeats_the_published_facts_from_any_backup(monkeypatch):
    commits, commit = [], MemoryLedger.commit

    async def recorded_commit(ledger, changes):
        await commit(ledger, changes)
        commits.append(deepcopy(changes))

    async def read_published(_partition, after_seq):
        return {fact.seq: encode_fact(fact) for fact in await platform.ledger.facts(0, after_seq, 100)}

    with monkeypatch.context() as patch:
        patch.setattr(MemoryLedger, "commit", recorded_commit)
        async with running_platform(rules_version=LOSING_RULES) as platform:
            await damaged_event(platform)
            await update(platform)
    for count in range(len(commits)):
        backup = MemoryLedger()
        for changes in commits[:count]:
            await backup.take_over(0, changes.term, "backup", platform.log.identity)
            await backup.commit(changes)
        coordinator = MemoryCoordinator(platform._cluster)
        stores = platform.log, backup, platform.notices, platform.vault, coordinator, platform.feed
        report = await repair(Stores(*stores, read_published), lambda *_: None)
        assert (report.reason, report.audit) == ("", "PASS")
        assert report.compared == sum(len(changes.facts) for changes in commits[count:])
