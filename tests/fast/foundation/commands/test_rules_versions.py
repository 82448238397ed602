"""Tests that the command gateway appends only commands that the current rules version can process.

The business rules are versioned, and each log partition can be pinned to an older version during an upgrade.
A newer command is then translated to its older form, or refused. Version 11 introduced `LeaveOccurrence` and
the payment id in `RecordPayment`.
"""

from __future__ import annotations

import asyncio

import pytest

from tests.support.platform import EVENT, running_platform
from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.commands import (
    Actor,
    Envelope,
    LeaveOccurrence,
    RecordPayment,
    RecordRefund,
    SettleAccount,
)
from veltrix.domain.rules_versions import NEW_COMMANDS, NEW_FIELDS
from veltrix.formats.encoding.wire import decode_command
from veltrix.foundation.web.problems import Problem

REGISTRATION_ID = "reg_" + "1" * 32
PAYMENT_WITH_ID = RecordPayment(REGISTRATION_ID, "person", amount_minor=100, payment="pay_1")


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


async def test_a_command_that_the_pinned_rules_cannot_decide_is_not_appended(monkeypatch):
    monkeypatch.setattr("veltrix.foundation.commands.gateway.RULES_ADOPTION_WAIT_S", 0)
    async with running_platform(rules_version=10) as platform:
        await platform.wait_for_rules_adoption()
        before = await platform.log_length()
        with pytest.raises(Problem) as raised:
            await append(platform, LeaveOccurrence(REGISTRATION_ID, "person", "reg_" + "2" * 32, (1,)))
        assert raised.value.code == "upgrade_in_progress"
        assert await platform.log_length() == before


async def test_payment_id_is_dropped_for_rules_version_10():
    async with running_platform(rules_version=10) as platform:
        await platform.wait_for_rules_adoption()
        assert await append(platform, PAYMENT_WITH_ID) == RecordPayment(
            REGISTRATION_ID, "person", amount_minor=100
        )


async def test_a_command_that_waited_for_the_newest_rules_is_not_translated(monkeypatch):
    """A new partition goes from version 1 to the newest while the request waits."""
    monkeypatch.setattr("veltrix.foundation.commands.gateway.RULES_ADOPTION_WAIT_S", 60)
    async with running_platform(rules_version=1) as platform:
        waiting = asyncio.create_task(append(platform, PAYMENT_WITH_ID))
        await platform.adopt_newest_rules()
        assert await waiting == PAYMENT_WITH_ID


async def test_version_check_is_skipped_under_the_newest_rules(monkeypatch):
    """The test deletes `required_rules`, so the request would fail if the gateway called it."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        await platform.open_event()
        monkeypatch.delattr("veltrix.foundation.commands.gateway.required_rules")
        response = await platform.organizer.post("/v1/events", json=EVENT | {"slug": "second"})
        assert response.status_code == 201


@pytest.mark.parametrize("pinned", [10, 11])
@pytest.mark.parametrize(
    "command",
    [
        SettleAccount(REGISTRATION_ID),
        RecordRefund(REGISTRATION_ID, "person", amount_minor=1, source=MoneySource.BY_HAND, ticket_number=1),
    ],
)
async def test_command_or_field_newer_than_pinned_rules_is_refused_not_translated(
    monkeypatch, pinned, command
):
    """The test declares a command and a field as new in version 12. Translating them would lose data."""
    monkeypatch.setattr("veltrix.foundation.commands.gateway.RULES_ADOPTION_WAIT_S", 0)
    monkeypatch.setitem(NEW_COMMANDS, SettleAccount, 12)
    monkeypatch.setitem(NEW_FIELDS, RecordRefund, {"ticket_number": 12})
    async with running_platform(rules_version=pinned) as platform:
        await platform.wait_for_rules_adoption()
        with pytest.raises(Problem) as raised:
            await append(platform, command)
        assert raised.value.code == "upgrade_in_progress"
        await platform.adopt_newest_rules()
        assert await append(platform, command) == command


async def test_version_11_command_is_appended_unchanged_when_pinned_to_11():
    command = LeaveOccurrence(REGISTRATION_ID, "person", "reg_" + "2" * 32, (1,))
    async with running_platform(rules_version=11) as platform:
        await platform.wait_for_rules_adoption()
        assert await append(platform, command) == command
