"""Tests for the spool, the mail channel that writes each mail to a file instead of sending it.

A file is named after the id of the mail's notice (its delivery record). `forget` destroys files when a
person's data is erased.
"""

from __future__ import annotations

import asyncio
import os

import pytest

from veltrix.adapters.spool import Spool
from veltrix.ports.errors import Unavailable
from veltrix.ports.notification.channel import Attempt, Mail, SendOutcome


def mail(number: int = 1, content: bytes = b"Subject: x\r\n\r\nbody\r\n") -> Mail:
    return Mail(f"ntc_{number:032x}", "no-reply@tickets.example", "ada@example.org", content)


@pytest.fixture(params=[False, True], ids=["unsynced", "synced"])
async def spool(request, tmp_path):
    channel = Spool(tmp_path / "deep" / "spool", sync=request.param)
    yield channel
    await channel.close()


async def test_each_mail_is_written_to_a_private_file_named_after_its_notice(spool, tmp_path):
    attempts = await asyncio.gather(*(spool.send(mail(number)) for number in range(300)))
    assert set(attempts) == {Attempt(SendOutcome.ACCEPTED, "not sent: only written to a file")}
    files = list((tmp_path / "deep" / "spool").iterdir())
    assert {file.name for file in files} == {f"ntc_{number:032x}.eml" for number in range(300)}
    assert all(file.read_bytes() == mail().content for file in files)
    assert files[0].stat().st_mode & 0o077 == 0


async def test_resending_a_notice_replaces_its_file(spool):
    await spool.send(mail(content=b"first, and longer"))
    await asyncio.gather(spool.send(mail(content=b"second")), spool.send(mail(content=b"second")))
    assert spool.path(mail().notice).read_bytes() == b"second"


async def test_forget_overwrites_and_deletes_the_file_and_ignores_unknown_ids(spool, tmp_path):
    await spool.send(mail(1, b"the secret name"))
    await spool.send(mail(2))
    descriptor = os.open(spool.path(mail(1).notice), os.O_RDONLY)
    try:
        await spool.forget([mail(1).notice, mail(3).notice, "../../etc/passwd"])
        assert os.read(descriptor, 100) == bytes(len(b"the secret name"))
    finally:
        os.close(descriptor)
    assert [file.name for file in (tmp_path / "deep" / "spool").iterdir()] == [f"{mail(2).notice}.eml"]


async def test_forget_also_covers_queued_mails(spool):
    sending = [asyncio.create_task(spool.send(mail(number))) for number in range(3)]
    await asyncio.sleep(0)
    await spool.forget([mail(number).notice for number in range(3)])
    await asyncio.gather(*sending)
    assert [number for number in range(3) if spool.path(mail(number).notice).exists()] == []


async def test_write_error_fails_only_that_mail(spool, tmp_path):
    await spool.send(mail(1))
    directory = tmp_path / "deep" / "spool"
    blocked = directory / f"{mail(2).notice}.eml"
    blocked.mkdir()
    attempt = await spool.send(mail(2))
    assert attempt.sent in (SendOutcome.NOT_SENT, SendOutcome.UNKNOWN)
    assert await spool.send(mail(3)) == Attempt(SendOutcome.ACCEPTED, "not sent: only written to a file")


async def test_deleted_directory_is_recreated(spool, tmp_path):
    await spool.send(mail(1))
    spool.path(mail(1).notice).unlink()
    (tmp_path / "deep" / "spool").rmdir()
    assert await spool.send(mail(2)) == Attempt(SendOutcome.ACCEPTED, "not sent: only written to a file")


async def test_forget_raises_if_the_file_cannot_be_deleted(spool):
    spool.path(mail(1).notice).mkdir()
    with pytest.raises(Unavailable):
        await spool.forget([mail(1).notice])


async def test_partial_files_are_removed_at_startup(tmp_path):
    (tmp_path / ".123-0.partial").write_bytes(b"half")
    (tmp_path / f"{mail(1).notice}.eml").write_bytes(b"whole")
    spool = Spool(tmp_path)
    assert [file.name for file in tmp_path.iterdir()] == [f"{mail(1).notice}.eml"]
    await spool.close()


async def test_notice_id_with_a_path_is_refused(spool):
    bad = Mail("../ntc_" + "a" * 32, "x", "y", b"")
    assert (await spool.send(bad)).sent is SendOutcome.REFUSED


async def test_close_writes_queued_mails_and_rejects_new_ones(spool):
    sending = [asyncio.create_task(spool.send(mail(number))) for number in range(20)]
    await asyncio.sleep(0)
    await spool.close()
    await spool.close()
    assert {(await task).sent for task in sending} == {SendOutcome.ACCEPTED}
    assert (await spool.send(mail(99))).sent is SendOutcome.NOT_SENT
