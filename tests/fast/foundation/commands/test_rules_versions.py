"""Tests that the command gateway appends only commands that the current rules version can process.

A partition has no rules until it adopts a version, and can be pinned to the base version during an upgrade.
"""

from __future__ import annotations

import asyncio

import pytest

from tests.support.platform import EVENT, running_platform
from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.commands import (
    Actor,
    AdoptRules,
    Envelope,
    RecordRefund,
    SettleAccount,
)
from veltrix.domain.limits import BASE_RULES, NEWEST_RULES
from veltrix.domain.rules_versions import NEW_COMMANDS, NEW_FIELDS
from veltrix.formats.encoding.wire import decode_command
from veltrix.foundation.web.problems import Problem

REGISTRATION_ID = "reg_" + "1" * 32
SETTLEMENT = SettleAccount(REGISTRATION_ID)
REFUND = RecordRefund(REGISTRATION_ID, "person", amount_minor=1, source=MoneySource.BY_HAND, ticket_number=1)
ADOPTION_WAIT = "veltrix.foundation.commands.gateway.RULES_ADOPTION_WAIT_S"


async def append(platform, command):
    """Append a command to the first partition, and return the command that was actually stored."""
    envelope = Envelope(
        "cmd_" + "1" * 32, "acme", "evt_" + "1" * 32, command, Actor.ORGANIZER, stamp_ms=None, fingerprint=""
    )
    queued = await platform.service.foundation.submitter.gateway.append_and_wait(
        envelope, partition=0, wait_s=0, trace=""
    )
    [record] = await platform.log.read(partition=0, offset=queued.offset, max_records=1, wait_s=0)
    return decode_command(record.value).body


async def assert_refused(platform, command):
    before = await platform.log_length()
    with pytest.raises(Problem) as raised:
        await append(platform, command)
    assert raised.value.code == "upgrade_in_progress"
    assert await platform.log_length() == before


async def test_nothing_is_appended_before_a_new_partition_has_adopted_rules(monkeypatch):
    monkeypatch.setattr(ADOPTION_WAIT, 0)
    async with running_platform(deciding=False) as platform:
        await assert_refused(platform, SETTLEMENT)
        assert await platform.log_length() == 0


async def test_a_command_waits_for_the_adoption_of_a_new_partition(monkeypatch):
    monkeypatch.setattr(ADOPTION_WAIT, 60)
    async with running_platform(deciding=False) as platform:
        waiting = asyncio.create_task(append(platform, SETTLEMENT))
        await asyncio.sleep(1)
        await platform.start_processing()
        assert await waiting == SETTLEMENT
        [first] = await platform.log.read(partition=0, offset=0, max_records=1, wait_s=0)
        assert decode_command(first.value).body == AdoptRules(NEWEST_RULES)


async def test_version_check_is_skipped_under_the_newest_rules(monkeypatch):
    """The test deletes `required_rules`, so the request would fail if the gateway called it."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        await platform.open_event()
        monkeypatch.delattr("veltrix.foundation.commands.gateway.required_rules")
        response = await platform.organizer.post("/v1/events", json=EVENT | {"slug": "second"})
        assert response.status_code == 201


@pytest.mark.parametrize("command", [SETTLEMENT, REFUND])
async def test_a_command_or_field_that_the_pinned_rules_lack_is_refused(monkeypatch, command):
    """The test declares a command and a field as new."""
    monkeypatch.setattr(ADOPTION_WAIT, 0)
    monkeypatch.setitem(NEW_COMMANDS, SettleAccount, NEWEST_RULES)
    monkeypatch.setitem(NEW_FIELDS, RecordRefund, {"ticket_number": NEWEST_RULES})
    async with running_platform(rules_version=BASE_RULES) as platform:
        await platform.wait_for_rules_adoption()
        await assert_refused(platform, command)
        await platform.adopt_newest_rules()
        assert await append(platform, command) == command


async def test_a_command_that_the_pinned_rules_know_is_appended_unchanged():
    async with running_platform(rules_version=BASE_RULES) as platform:
        assert await append(platform, REFUND) == REFUND
