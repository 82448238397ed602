"""Tests of `veltrix suppression`, which manages addresses that get no mail, and of `veltrix bounce`, which
adds addresses from bounce reports.

`dsn` builds a delivery status notification, by default a hard bounce that quotes the original mail with a
placeholder notice id ("ntc_cdcd…"). A notice is the stored record of an outgoing mail.
"""

import io
import json
import sys

import pytest

from tests.support.messaging.bounces import dsn, recipient_status
from tests.support.notification.harness import event_spec
from veltrix.adapters.master_key import create_master_key, derive, read_master_key
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.adapters.sqlite import (
    OutreachFile,
    SqliteLedger,
    SqliteLog,
    SqliteNotices,
    SqliteVault,
)
from veltrix.cli.common.exit_codes import ExitCode
from veltrix.domain.commands import Actor, Command, CreateEvent, Envelope, OpenEvent, Register
from veltrix.domain.credentials import Signer
from veltrix.domain.identifiers import command_id, notice_id
from veltrix.domain.state import PartitionState
from veltrix.formats.encoding.encryption import AddressHashes, Person, encrypt_person
from veltrix.formats.encoding.wire import encode_command
from veltrix.ports.ledger import Term
from veltrix.ports.log import LogIdentity, LogRecord
from veltrix.ports.notification.notices import Notice, PlannedNotices
from veltrix.services.processing.batch import Entry, decide_batch

TERM = Term(epoch=1, revision=1)


@pytest.fixture
def run_with_stdin(run_in_process, monkeypatch):
    """A function that runs a command with the given bytes on its standard input."""

    def run(raw, *arguments):
        with monkeypatch.context() as patch:
            patch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(raw)))
            return run_in_process(*arguments)

    return run


def test_suppressions_are_added_listed_and_removed(run_in_process):
    options = ("--organizer", "acme", "--data", "d", "--json")
    added = json.loads(run_in_process("suppression", "add", "ADA@example.org", *options).stdout)
    assert (added["category"], added["reason"], added["new"]) == ("*", "manual", True)
    assert (
        json.loads(run_in_process("suppression", "add", "ada@example.org", *options).stdout)["new"] is False
    )
    run_in_process("suppression", "add", "ada@example.org", "--category", "reminder", *options)
    listed = json.loads(run_in_process("suppression", "list", *options).stdout)
    assert [row["category"] for row in listed] == ["*", "reminder"]
    assert {row["address"] for row in listed} == {added["address"]}
    assert json.loads(run_in_process("suppression", "remove", "ada@example.org", *options).stdout) == {
        "removed": True
    }
    gone = run_in_process("suppression", "remove", "ada@example.org", *options)
    assert gone.returncode == ExitCode.NEGATIVE
    remaining = json.loads(
        run_in_process("suppression", "list", "--email", "ada@example.org", *options).stdout
    )
    assert [row["category"] for row in remaining] == ["reminder"]


def test_suppression_commands_print_text_without_json_option(run_in_process):
    options = ("--organizer", "acme", "--data", "d")
    assert "acme has no suppressed addresses" in run_in_process("suppression", "list", *options).stdout
    assert (
        "nothing is sent to ada@example.org"
        in run_in_process("suppression", "add", "ada@example.org", *options).stdout
    )
    assert "manual" in run_in_process("suppression", "list", *options).stdout
    assert "gets mail again" in run_in_process("suppression", "remove", "ada@example.org", *options).stdout


@pytest.mark.parametrize(
    ("email", "category"), [("nobody", "*"), ("a" * 400 + "@example.org", "*"), ("ada@example.org", "spam")]
)
def test_invalid_address_or_category_is_a_usage_error(run_in_process, email, category):
    result = run_in_process(
        "suppression", "add", email, "--category", category, "--organizer", "acme", "--data", "d"
    )
    assert result.returncode == ExitCode.USAGE
    assert "give" in result.stderr or "choose" in result.stderr or "use" in result.stderr
    assert "Traceback" not in result.stderr


async def create_data_directory(directory) -> str:
    """Create a data directory with one registration and its mail notice, and return the notice's id."""
    directory.mkdir()
    create_master_key(directory / "master.key")
    log = await SqliteLog.open(directory / "log.db")
    ledger = await SqliteLedger.open(directory / "ledger.db")
    vault = await SqliteVault.open(directory / "vault.db")
    notices = await SqliteNotices.open(directory / "notices.db")
    await ledger.take_over(0, TERM, "test", LogIdentity("topic", partitions=1, generation=0))
    state = PartitionState(0)
    event = ""
    [(key_id, key)] = await vault.reserve(1)
    registration = None
    # Decide three commands: 0 creates the event, 1 opens it, and 2 registers Ada.
    for number in range(3):
        identity = command_id(["test", str(number)])
        body: Command = CreateEvent(event_spec(), "key_hash") if number == 0 else OpenEvent()
        if number == 2:
            person = Person("Ada", "ada@example.org")
            body = Register(
                "a" * 32,  # stands for the hash of Ada's address
                encrypt_person(
                    person, key, nonce=b"n" * 12, event=event, command=identity, key_id=key_id, form_version=1
                ),
                ("std",),
                form_version=1,
            )
        actor = Actor.REGISTRANT if number == 2 else Actor.ORGANIZER
        envelope = Envelope(identity, "acme", event, body, actor, stamp_ms=1_800_000_000_000, fingerprint="f")
        record = LogRecord(state.next_offset, append_ms=1_800_000_000_000, value=encode_command(envelope))
        outcome = decide_batch(state, [Entry(record, envelope)], TERM, {})
        await ledger.commit(outcome.changes)
        event = outcome.changes.facts[0].fact.event
        registration = outcome.changes.facts[0].fact.registration
    assert registration is not None
    identity = notice_id(partition=0, seq=3, recipient=registration.person, channel="email")
    notice = Notice(
        identity,
        "acme",
        event,
        partition=0,
        seq=3,
        kind="confirmed",
        registration=registration.id,
        recipient=registration.person,
        channel="email",
        key_id=key_id,
        created_ms=1,
    )
    await notices.record(partition=0, after_seq=0, upto_seq=3, planned=PlannedNotices(notices=[notice]))
    for store in (log, ledger, vault, notices):
        await store.close()
    return identity


async def test_hard_bounce_on_stdin_suppresses_the_address(tmp_path, run_with_stdin):
    import asyncio

    notice = await create_data_directory(tmp_path / "d")
    raw = dsn(recipient_status()).replace(b"ntc_" + b"cd" * 16, notice.encode())
    result = await asyncio.to_thread(run_with_stdin, raw, "bounce", "--data", "d", "--json")
    assert result.returncode == 0, result.stderr
    assert json.loads(result.stdout) == {
        "notice": notice, "said": "hard", "status": "5.1.1", "suppressed": True,
    }  # fmt: skip
    signer = Signer(derive(read_master_key(tmp_path / "d" / "master.key"), "links"))
    notification_settings = SqlNotificationSettings(await OutreachFile.open(tmp_path / "d" / "outreach.db"))
    [suppression] = await notification_settings.suppressions("acme", after=None, limit=10)
    await notification_settings.close()
    assert suppression.address == AddressHashes.from_secret(signer.secret).of("acme", "ada@example.org")
    assert suppression.reason == "bounce"
    text_result = await asyncio.to_thread(run_with_stdin, raw, "bounce", "--data", "d")
    assert "the mailbox does not exist (5.1.1); the address is suppressed now" in text_result.stdout


@pytest.mark.parametrize(
    ("raw", "message"),
    [
        (b"", "the report is empty"),
        (b"Subject: hello\r\n\r\nhello\r\n", "the report is not a bounce report"),
        (b"x" * 2_000_000, "the report is too long for a bounce report"),
        (dsn(recipient_status(), back=False), "the report does not match a message we sent"),
        (dsn(recipient_status()), "No such notice"),
    ],
)
async def test_unusable_bounce_report_fails_permanently(tmp_path, run_with_stdin, raw, message):
    """Exit code 65 (sysexits) tells the mail server not to retry."""
    import asyncio

    await create_data_directory(tmp_path / "d")
    result = await asyncio.to_thread(run_with_stdin, raw, "bounce", "--data", "d")
    assert result.returncode == ExitCode.UNUSABLE
    assert message in result.stderr


def test_bounce_without_data_directory_fails_temporarily(tmp_path, run_with_stdin):
    """Exit code 75 (sysexits) tells the mail server to retry."""
    result = run_with_stdin(dsn(recipient_status()), "bounce", "--data", "d")
    assert result.returncode == ExitCode.TRY_LATER
    assert not (tmp_path / "d").exists()
