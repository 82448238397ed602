"""Tests of `veltrix endpoint` (webhook endpoints) and `veltrix notice` (outgoing mails and webhooks).

A dead notice has used up its retries, and a held notice waits for an operator to release or drop it. Commands
such as `ping` and `replay` only queue an admin action for the notification service; the JSON output calls its
number "order".
"""

from __future__ import annotations

import asyncio
import json

import pytest

from tests.support.messaging.notices import make_notice
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.adapters.sqlite import OutreachFile, SqliteNotices
from veltrix.adapters.sqlite.database import query_file
from veltrix.cli.common.exit_codes import ExitCode
from veltrix.domain.circuit_breakers import Target, TargetState
from veltrix.domain.identifiers import notice_id
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.notification.notice_partitions import ACTION_PARTITION
from veltrix.ports.notification.notices import WEBHOOK, NoticeStatus, PlannedNotices, Result

URL = "https://127.0.0.2/hooks"
DATA_OPTION = ("--data", "data")


@pytest.fixture(autouse=True)
def allow_local_webhooks(monkeypatch):
    """Webhooks may go to the address of `URL`, on this machine."""
    monkeypatch.setenv("VELTRIX_WEBHOOKS_ALLOW_NETWORKS", "127.0.0.2/32")


@pytest.fixture
def endpoint(run_in_process):
    """The id of a new endpoint, and its secret."""
    created = json.loads(
        run_in_process("endpoint", "create", URL, "--organizer", "acme", "--json", *DATA_OPTION).stdout
    )
    return created["endpoint"]["id"], created["secret"]


def read_admin_actions(tmp_path):

    async def read():
        store = SqlNotificationSettings(await OutreachFile.open(tmp_path / "data" / "outreach.db"))
        stored = await store.actions(after_seq=0, limit=100)
        await store.close()
        return stored

    return asyncio.run(read())


@pytest.fixture
def stored_notices(tmp_path):
    """A data directory with three notices: 1 is accepted, 2 is dead, and 3 is held after an unknown
    outcome.
    """

    async def write():
        (tmp_path / "data").mkdir()
        store = await SqliteNotices.open(tmp_path / "data" / "notices.db")
        await store.record(
            partition=0,
            after_seq=0,
            upto_seq=3,
            planned=PlannedNotices([make_notice(seq) for seq in (1, 2, 3)]),
        )
        statuses = {1: NoticeStatus.ACCEPTED, 2: NoticeStatus.DEAD, 3: NoticeStatus.UNKNOWN}
        now_ms = make_notice(3).created_ms + 6_000  # all three notices are due
        claimed = await store.claim(now_ms, limit=10, lease_ms=60_000)
        await store.finish(
            [
                Result(
                    claim.notice.id, claim.fence, statuses[claim.notice.seq], "because",
                    now_ms,
                    outcome="not_sent", started_ms=now_ms - 5, code=500, excerpt="oops",
                )
                for claim in claimed
            ]
        )  # fmt: skip
        await store.close()

    asyncio.run(write())


def test_endpoint_is_created_shown_without_secret_and_deleted(run_in_process, endpoint):
    endpoint_id, secret = endpoint
    assert secret.startswith("whsec_")
    listed = run_in_process("endpoint", "list", "--json", *DATA_OPTION)
    assert [row["url"] for row in json.loads(listed.stdout)] == [URL]
    shown = run_in_process("endpoint", "show", endpoint_id, *DATA_OPTION)
    assert json.loads(shown.stdout)["id"] == endpoint_id
    table = run_in_process("endpoint", "list", *DATA_OPTION)
    assert endpoint_id in table.stdout
    assert "in use" in table.stdout
    for result in (listed, shown, table):
        assert secret not in result.stdout
    assert (
        json.loads(run_in_process("endpoint", "delete", endpoint_id, "--json", *DATA_OPTION).stdout)[
            "deleted"
        ]
        is True
    )
    assert json.loads(run_in_process("endpoint", "list", "--json", *DATA_OPTION).stdout) == []
    gone = run_in_process("endpoint", "show", endpoint_id, *DATA_OPTION)
    assert gone.returncode == ExitCode.NEGATIVE
    assert "No such endpoint" in gone.stderr


@pytest.mark.parametrize(
    ("state", "message"),
    [
        (TargetState.CLOSED, "in use"), (TargetState.OPEN, "paused until 2030-03-17T17:46: answered 500"),
        (TargetState.HALF_OPEN, "being tested: answered 500"),
        (TargetState.DISABLED, "stopped: answered 500"),
    ],
)  # fmt: skip
def test_circuit_breaker_state_is_shown_in_plain_words(run_in_process, endpoint, tmp_path, state, message):
    reason = "" if state is TargetState.CLOSED else "answered 500"
    target = Target(
        endpoint[0],
        state,
        since_ms=1_900_000_000_000,
        why=reason,
        failures=5,
        opened=1,
        blocked_until_ms=1_900_000_000_000,
    )

    async def store_target():
        store = await SqliteNotices.open(tmp_path / "data" / "notices.db")
        assert await store.change_target(target)
        await store.close()

    asyncio.run(store_target())
    table = " ".join(run_in_process("endpoint", "list", *DATA_OPTION, COLUMNS="200").stdout.split())
    assert message in table
    retry_at = json.loads(run_in_process("endpoint", "show", endpoint[0], *DATA_OPTION).stdout)["contact"][
        "retry_at"
    ]
    assert (retry_at is None) == (state is TargetState.DISABLED)


@pytest.mark.parametrize("scheme", ["v1a", "v2a"])
def test_create_prints_key_on_its_own_line_and_suggests_ping(run_in_process, scheme):
    output = run_in_process(
        "endpoint", "create", URL, "--organizer", "acme", "--scheme", scheme, *DATA_OPTION
    ).stdout
    assert any(line.strip().startswith("whpk_") for line in output.splitlines())
    assert "veltrix endpoint ping ep_" in output


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["https://127.0.0.1/"], "loopback"), (["http://198.51.99.7/"], "https"),
        (["nonsense"], "is not a valid URL"),
        ([URL, "--kind", "event.exploded"], "event.opened"), ([URL, "--on-unknown", "guess"], "retry"),
        ([URL + "x" * 5_000], "too long"), (["https://a:b@198.51.99.7/"], "password"),
    ],
)  # fmt: skip
def test_invalid_endpoint_is_refused_with_reason(run_in_process, arguments, message):
    result = run_in_process("endpoint", "create", "--organizer", "acme", *arguments, *DATA_OPTION)
    assert result.returncode == ExitCode.USAGE
    assert message in " ".join(result.stderr.split())
    assert "Traceback" not in result.stderr
    assert json.loads(run_in_process("endpoint", "list", "--json", *DATA_OPTION).stdout) == []


def test_endpoint_can_be_changed_and_its_secret_rotated(run_in_process, endpoint):
    endpoint_id, secret = endpoint
    changed = json.loads(
        run_in_process(
            "endpoint", "change", endpoint_id, "--off", "--kind", "event.opened", *DATA_OPTION
        ).stdout
    )
    assert (changed["enabled"], changed["kinds"], changed["url"]) == (False, ["event.opened"], URL)
    rotated = json.loads(
        run_in_process("endpoint", "rotate", endpoint_id, "--overlap", "2 h", "--json", *DATA_OPTION).stdout
    )
    assert rotated["secret"] != secret
    assert len(rotated["endpoint"]["secrets"]) == 2
    wrong = run_in_process("endpoint", "rotate", endpoint_id, "--overlap", "soon", *DATA_OPTION)
    assert wrong.returncode == ExitCode.USAGE


def test_ping_and_enable_queue_actions_and_suggest_next_command(run_in_process, endpoint, tmp_path):
    endpoint_id, _ = endpoint

    def ping_notice(seq):
        (outreach,) = tmp_path.rglob("outreach.db")
        query = f"SELECT created_ms FROM orders WHERE seq = {seq}"
        ((created_ms,),) = query_file(outreach, OutreachFile.kind, "orders", query)
        return notice_id(ACTION_PARTITION, seq, endpoint_id, WEBHOOK, created_ms)

    output = json.loads(run_in_process("endpoint", "ping", endpoint_id, "--json", *DATA_OPTION).stdout)
    assert output == {"order": 1, "notice": ping_notice(1)}
    assert json.loads(run_in_process("endpoint", "enable", endpoint_id, "--json", *DATA_OPTION).stdout) == {
        "order": 2
    }
    advice = run_in_process("endpoint", "ping", endpoint_id, *DATA_OPTION).stdout
    assert f"veltrix notice show {ping_notice(3)}" in advice
    assert (
        "veltrix notice replay --status dead"
        in run_in_process("endpoint", "enable", endpoint_id, *DATA_OPTION).stdout
    )
    assert [action.kind for action in read_admin_actions(tmp_path)] == [
        AdminActionKind.PING,
        AdminActionKind.ENABLE,
    ] * 2


def test_notices_are_filtered_and_shown_with_attempts(run_in_process, stored_notices):
    dead = json.loads(run_in_process("notice", "list", "--status", "dead", "--json", *DATA_OPTION).stdout)
    assert [row["id"] for row in dead] == [make_notice(2).id]
    held = json.loads(run_in_process("notice", "list", "--held", "--json", *DATA_OPTION).stdout)
    assert [row["id"] for row in held] == [make_notice(3).id]
    assert len(json.loads(run_in_process("notice", "list", "--json", *DATA_OPTION).stdout)) == 3
    listed = run_in_process(
        "notice", "list", "--outcome", "not_sent", "--status", "accepted", "--json", *DATA_OPTION
    )
    assert [row["id"] for row in json.loads(listed.stdout)] == [make_notice(1).id]
    assert (
        json.loads(run_in_process("notice", "list", "--outcome", "unknown", "--json", *DATA_OPTION).stdout)
        == []
    )
    filters = ("--registration", make_notice(1).registration, "--until", "2031-01-01T00:00:00Z")
    assert len(json.loads(run_in_process("notice", "list", *filters, "--json", *DATA_OPTION).stdout)) == 3
    assert (
        json.loads(run_in_process("notice", "list", "--kind", "reminder", "--json", *DATA_OPTION).stdout)
        == []
    )
    shown = json.loads(run_in_process("notice", "show", make_notice(2).id, *DATA_OPTION).stdout)
    assert shown["attempts"][0]["excerpt"] == "oops"
    assert make_notice(2).id in run_in_process("notice", "list", *DATA_OPTION).stdout
    missing = run_in_process("notice", "show", "ntc_" + "0" * 32, *DATA_OPTION)
    assert missing.returncode == ExitCode.NEGATIVE
    assert "there is no notice" in missing.stderr.lower()


def test_replay_and_release_queue_actions_for_the_organizer(run_in_process, stored_notices, tmp_path):
    assert run_in_process("notice", "replay", make_notice(2).id, *DATA_OPTION).returncode == 0
    assert (
        run_in_process("notice", "replay", "--status", "dead", "--organizer", "acme", *DATA_OPTION).returncode
        == 0
    )
    dropped = run_in_process("notice", "release", "--drop", make_notice(3).id, *DATA_OPTION)
    assert dropped.returncode == 0
    assert "drop them" in dropped.stdout
    queued = read_admin_actions(tmp_path)
    assert [action.kind for action in queued] == [
        AdminActionKind.REPLAY,
        AdminActionKind.REPLAY,
        AdminActionKind.DROP,
    ]
    assert {action.organizer for action in queued} == {"acme"}
    assert queued[0].wanted.ids == (make_notice(2).id,)


def test_replay_defaults_to_all_organizers_and_to_dead_notices(run_in_process, stored_notices, tmp_path):
    assert run_in_process("notice", "replay", "--status", "dead", *DATA_OPTION).returncode == 0
    assert run_in_process("notice", "replay", "--organizer", "acme", *DATA_OPTION).returncode == 0
    queued = read_admin_actions(tmp_path)
    assert [action.organizer for action in queued] == ["acme", "acme"]
    assert {action.wanted.statuses for action in queued} == {frozenset({NoticeStatus.DEAD})}
    no_match = run_in_process("notice", "replay", "--status", "refused", *DATA_OPTION)
    assert (no_match.returncode, len(read_admin_actions(tmp_path))) == (ExitCode.NEGATIVE, 2)


@pytest.mark.parametrize(
    "arguments",
    [
        ["replay"], ["replay", "--since", "2030-03-17T17:46:43Z"], ["release"], ["replay", "ntc_1"],
        ["replay", "--organizer", "acme", "--since", "soon"], ["list", "--status", "lost"],
    ],
)  # fmt: skip
def test_missing_or_invalid_selection_is_a_usage_error(run_in_process, stored_notices, tmp_path, arguments):
    result = run_in_process("notice", *arguments, *DATA_OPTION)
    assert result.returncode == ExitCode.USAGE, result.stderr
    assert "Traceback" not in result.stderr
    assert not (tmp_path / "data" / "outreach.db").exists() or read_admin_actions(tmp_path) == []


def test_unknown_status_error_lists_valid_statuses(run_in_process, stored_notices):
    output = " ".join(run_in_process("notice", "list", "--status", "lost", *DATA_OPTION).stderr.split())
    assert "'lost' is not a status; use one of pending, attempting, accepted" in output


def test_listing_does_not_create_data_directory(run_in_process, tmp_path):
    assert json.loads(run_in_process("endpoint", "list", "--json", *DATA_OPTION).stdout) == []
    assert json.loads(run_in_process("notice", "list", "--json", *DATA_OPTION).stdout) == []
    assert not (tmp_path / "data").exists()
