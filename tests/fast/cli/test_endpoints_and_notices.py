"""`veltrix endpoint` manages webhook endpoints, and `veltrix notice` manages notices (outgoing mails and
webhooks).
"""

from __future__ import annotations

import asyncio
import json

import pytest

from tests.support.messaging.notices import a_notice
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.adapters.sqlite import OutreachFile, SqliteNotices
from veltrix.cli.common.exit_codes import ExitCode
from veltrix.domain.circuit_breakers import Target, TargetState
from veltrix.domain.identifiers import notice_id
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.notification.notice_partitions import ACTION_PARTITION
from veltrix.ports.notification.notices import WEBHOOK, NoticeStatus, Planned, Result

URL = "https://127.0.0.2/hooks"
PLACE = ("--data", "data")


@pytest.fixture(autouse=True)
def allowed(monkeypatch):
    """Webhooks may go to the address of `URL`, on this machine."""
    monkeypatch.setenv("VELTRIX_WEBHOOKS_ALLOW_NETWORKS", "127.0.0.2/32")


@pytest.fixture
def endpoint(here):
    """The id of a new endpoint, and its secret."""
    created = json.loads(here("endpoint", "create", URL, "--organizer", "acme", "--json", *PLACE).stdout)
    return created["endpoint"]["id"], created["secret"]


def actions(tmp_path):

    async def read():
        store = SqlNotificationSettings(await OutreachFile.open(tmp_path / "data" / "outreach.db"))
        stored = await store.actions(0, 100)
        await store.close()
        return stored

    return asyncio.run(read())


@pytest.fixture
def noted(tmp_path):
    """A data directory with an accepted, a dead and a held notice."""

    async def write():
        (tmp_path / "data").mkdir()
        store = await SqliteNotices.open(tmp_path / "data" / "notices.db")
        await store.record(0, 0, 3, Planned([a_notice(seq) for seq in (1, 2, 3)]))
        statuses = {1: NoticeStatus.ACCEPTED, 2: NoticeStatus.DEAD, 3: NoticeStatus.UNKNOWN}
        claimed = await store.claim(a_notice(9).created_ms, 10, 60_000)
        await store.finish(
            [
                Result(
                    claim.notice.id, claim.fence, statuses[claim.notice.seq], "because",
                    a_notice(9).created_ms,
                    outcome="not_sent", started_ms=a_notice(9).created_ms - 5, code=500, excerpt="oops",
                )
                for claim in claimed
            ]
        )  # fmt: skip
        await store.close()

    asyncio.run(write())


def test_endpoint_is_created_shown_without_secret_and_deleted(here, endpoint):
    endpoint_id, secret = endpoint
    assert secret.startswith("whsec_")
    listed = here("endpoint", "list", "--json", *PLACE)
    assert [row["url"] for row in json.loads(listed.stdout)] == [URL]
    shown = here("endpoint", "show", endpoint_id, *PLACE)
    assert json.loads(shown.stdout)["id"] == endpoint_id
    table = here("endpoint", "list", *PLACE)
    assert endpoint_id in table.stdout
    assert "in use" in table.stdout
    for result in (listed, shown, table):
        assert secret not in result.stdout
    assert json.loads(here("endpoint", "delete", endpoint_id, "--json", *PLACE).stdout)["deleted"] is True
    assert json.loads(here("endpoint", "list", "--json", *PLACE).stdout) == []
    gone = here("endpoint", "show", endpoint_id, *PLACE)
    assert gone.returncode == ExitCode.NEGATIVE
    assert "No such endpoint" in gone.stderr


@pytest.mark.parametrize(
    ("state", "message"),
    [
        (TargetState.CLOSED, "in use"), (TargetState.OPEN, "paused until 2030-03-17T17:46: answered 500"),
        (TargetState.HALF_OPEN, "being tested: answered 500"),
        (TargetState.DISABLED, "disabled: answered 500"),
    ],
)  # fmt: skip
def test_circuit_breaker_state_is_shown_in_plain_words(here, endpoint, tmp_path, state, message):
    reason = "" if state is TargetState.CLOSED else "answered 500"
    target = Target(endpoint[0], state, 1_900_000_000_000, reason, 5, 1, 1_900_000_000_000)

    async def store_target():
        store = await SqliteNotices.open(tmp_path / "data" / "notices.db")
        assert await store.change_target(target)
        await store.close()

    asyncio.run(store_target())
    table = " ".join(here("endpoint", "list", *PLACE, COLUMNS="200").stdout.split())
    assert message in table
    retry_at = json.loads(here("endpoint", "show", endpoint[0], *PLACE).stdout)["contact"]["retry_at"]
    assert (retry_at is None) == (state is TargetState.DISABLED)


@pytest.mark.parametrize("scheme", ["v1a", "v2a"])
def test_create_prints_key_on_its_own_line_and_suggests_ping(here, scheme):
    output = here("endpoint", "create", URL, "--organizer", "acme", "--scheme", scheme, *PLACE).stdout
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
def test_invalid_endpoint_is_refused_with_reason(here, arguments, message):
    result = here("endpoint", "create", "--organizer", "acme", *arguments, *PLACE)
    assert result.returncode == ExitCode.USAGE
    assert message in " ".join(result.stderr.split())
    assert "Traceback" not in result.stderr
    assert json.loads(here("endpoint", "list", "--json", *PLACE).stdout) == []


def test_endpoint_can_be_changed_and_its_secret_rotated(here, endpoint):
    endpoint_id, secret = endpoint
    changed = json.loads(
        here("endpoint", "change", endpoint_id, "--off", "--kind", "event.opened", *PLACE).stdout
    )
    assert (changed["enabled"], changed["kinds"], changed["url"]) == (False, ["event.opened"], URL)
    rotated = json.loads(here("endpoint", "rotate", endpoint_id, "--overlap", "2 h", "--json", *PLACE).stdout)
    assert rotated["secret"] != secret
    assert len(rotated["endpoint"]["secrets"]) == 2
    wrong = here("endpoint", "rotate", endpoint_id, "--overlap", "soon", *PLACE)
    assert wrong.returncode == ExitCode.USAGE


def test_ping_and_enable_queue_actions_and_suggest_next_command(here, endpoint, tmp_path):
    endpoint_id, _ = endpoint
    output = json.loads(here("endpoint", "ping", endpoint_id, "--json", *PLACE).stdout)
    assert output == {"order": 1, "notice": notice_id(ACTION_PARTITION, 1, endpoint_id, WEBHOOK)}
    assert json.loads(here("endpoint", "enable", endpoint_id, "--json", *PLACE).stdout) == {"order": 2}
    next_command = f"veltrix notice show {notice_id(ACTION_PARTITION, 3, endpoint_id, WEBHOOK)}"
    assert next_command in here("endpoint", "ping", endpoint_id, *PLACE).stdout
    assert "veltrix notice replay --status dead" in here("endpoint", "enable", endpoint_id, *PLACE).stdout
    assert [action.kind for action in actions(tmp_path)] == [AdminActionKind.PING, AdminActionKind.ENABLE] * 2


def test_notices_are_filtered_and_shown_with_attempts(here, noted):
    dead = json.loads(here("notice", "list", "--status", "dead", "--json", *PLACE).stdout)
    assert [row["id"] for row in dead] == [a_notice(2).id]
    held = json.loads(here("notice", "list", "--held", "--json", *PLACE).stdout)
    assert [row["id"] for row in held] == [a_notice(3).id]
    assert len(json.loads(here("notice", "list", "--json", *PLACE).stdout)) == 3
    listed = here("notice", "list", "--outcome", "not_sent", "--status", "accepted", "--json", *PLACE)
    assert [row["id"] for row in json.loads(listed.stdout)] == [a_notice(1).id]
    assert json.loads(here("notice", "list", "--outcome", "unknown", "--json", *PLACE).stdout) == []
    filters = ("--registration", a_notice(1).registration, "--until", "2031-01-01T00:00:00Z")
    assert len(json.loads(here("notice", "list", *filters, "--json", *PLACE).stdout)) == 3
    assert json.loads(here("notice", "list", "--kind", "reminder", "--json", *PLACE).stdout) == []
    shown = json.loads(here("notice", "show", a_notice(2).id, *PLACE).stdout)
    assert shown["attempts"][0]["excerpt"] == "oops"
    assert a_notice(2).id in here("notice", "list", *PLACE).stdout
    missing = here("notice", "show", "ntc_" + "0" * 32, *PLACE)
    assert missing.returncode == ExitCode.NEGATIVE
    assert "there is no notice" in missing.stderr.lower()


def test_replay_and_release_queue_actions_for_the_organizer(here, noted, tmp_path):
    assert here("notice", "replay", a_notice(2).id, *PLACE).returncode == 0
    assert here("notice", "replay", "--status", "dead", "--organizer", "acme", *PLACE).returncode == 0
    dropped = here("notice", "release", "--drop", a_notice(3).id, *PLACE)
    assert (dropped.returncode, "drop them" in dropped.stdout) == (0, True)
    queued = actions(tmp_path)
    assert [action.kind for action in queued] == [
        AdminActionKind.REPLAY,
        AdminActionKind.REPLAY,
        AdminActionKind.DROP,
    ]
    assert {action.organizer for action in queued} == {"acme"}
    assert queued[0].wanted.ids == (a_notice(2).id,)


def test_replay_defaults_to_all_organizers_and_to_dead_notices(here, noted, tmp_path):
    assert here("notice", "replay", "--status", "dead", *PLACE).returncode == 0
    assert here("notice", "replay", "--organizer", "acme", *PLACE).returncode == 0
    queued = actions(tmp_path)
    assert [action.organizer for action in queued] == ["acme", "acme"]
    assert {action.wanted.statuses for action in queued} == {frozenset({NoticeStatus.DEAD})}
    no_match = here("notice", "replay", "--status", "refused", *PLACE)
    assert (no_match.returncode, len(actions(tmp_path))) == (ExitCode.NEGATIVE, 2)


@pytest.mark.parametrize(
    "arguments",
    [
        ["replay"], ["replay", "--since", "2030-03-17T17:46:43Z"], ["release"], ["replay", "ntc_1"],
        ["replay", "--organizer", "acme", "--since", "soon"], ["list", "--status", "lost"],
    ],
)  # fmt: skip
def test_missing_or_invalid_selection_is_a_usage_error(here, noted, tmp_path, arguments):
    result = here("notice", *arguments, *PLACE)
    assert result.returncode == ExitCode.USAGE, result.stderr
    assert "Traceback" not in result.stderr
    assert not (tmp_path / "data" / "outreach.db").exists() or actions(tmp_path) == []


def test_unknown_status_error_lists_valid_statuses(here, noted):
    output = " ".join(here("notice", "list", "--status", "lost", *PLACE).stderr.split())
    assert "'lost' is not a status; use one of pending, attempting, accepted" in output


def test_listing_does_not_create_data_directory(here, tmp_path):
    assert json.loads(here("endpoint", "list", "--json", *PLACE).stdout) == []
    assert json.loads(here("notice", "list", "--json", *PLACE).stdout) == []
    assert not (tmp_path / "data").exists()
