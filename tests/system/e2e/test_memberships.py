"""Erasing a member leaves no copy of their membership on disk, not even an encrypted one."""

import asyncio
import sqlite3
from contextlib import closing
from pathlib import Path

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import ServerProcess, until
from tests.support.memberships.lists import Club, json_of

_PREFIX_BYTES = 40


def _stored_ciphertexts(directory: Path) -> set[bytes]:
    """Return the beginnings of the list's blocks and of the uploaded file."""
    query = "SELECT content FROM documents WHERE kind IN ('memberships', 'file-part')"
    with closing(sqlite3.connect(f"file:{directory / 'documents.db'}?mode=ro", uri=True)) as database:
        return {content[:_PREFIX_BYTES] for (content,) in database.execute(query)}


def _on_disk(directory: Path, ciphertexts: set[bytes]) -> set[bytes]:
    content = b"".join(path.read_bytes() for path in directory.glob("documents.db*"))
    return {ciphertext for ciphertext in ciphertexts if ciphertext in content}


async def test_an_erased_membership_is_in_no_file(platform: ServerProcess) -> None:
    directory = platform.directory
    async with platform.organizer(await platform.key()) as client:
        club = await Club.create(client)
        await club.import_file("Name,E-mail\nAda,ada@example.org")
        ciphertexts = _stored_ciphertexts(directory)
        assert len(_on_disk(directory, ciphertexts)) == 2

        job = json_of(await client.post("/v1/people/erasures", json={"email": "ada@example.org"}))
        async with asyncio.timeout(HANG_TIMEOUT_S):
            while json_of(await client.get(f"/v1/jobs/{job['id']}"))["status"] != "done":  # noqa: ASYNC110 - polls
                await asyncio.sleep(0.1)
        assert await club.memberships() == []
    await until(lambda: not _on_disk(directory, ciphertexts), "the old records to be overwritten")
