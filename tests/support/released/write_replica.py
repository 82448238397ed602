"""Records a replica that Litestream wrote for a release, so that later versions can test restoring from it.

A server takes an order with an uploaded file and loses its data. Its successor is restored from the replica,
takes another such order and is killed. The replica then has two generations, and is written to
tests/released/NAME/replica with the exported master key and the responses about both orders.
"""

from __future__ import annotations

import asyncio
import io
import json
import sys
import tarfile
import time
from pathlib import Path

import segno

from tests.support.filling.platform import Question
from tests.support.filling.served import clients
from tests.support.paths import RELEASED
from tests.support.released.questions import is_refusal
from tests.support.released.stored import ORGANIZER, fetch_responses
from tests.support.released.write import new_recording, write_answers
from tests.support.replica.machine import Machine, running_machine
from tests.support.replica.storage import replica_settings

FORM = {"questions": [{"key": "form", "label": "Form", "kind": "file"}]}
FEW_SPARE_KEYS = "from veltrix.domain import limits\nlimits.KEY_BLOCK = limits.KEYS_RESERVED_LOW = 50\n"
"""Runs when a server starts. The usual reserve of encryption keys would add 2 MB to the recording."""


async def _order_with_file(machine: Machine, event: str, number: int) -> list[Question]:
    """Place an order, and return the requests for the order and its file."""
    async with machine.public() as http:
        upload = await http.post(f"/v1/events/{event}/answer-files", content=_qr_code(f"Form {number}"))
    order = await machine.order(event, number, answers={"form": upload.raise_for_status().json()["answer"]})
    await machine.wait_until_replicated()
    path = f"/v1/registrations/{order['link']}"
    return [Question("", path), Question("", f"{path}/answer-file?question=form")]


def _qr_code(text: str) -> bytes:
    """Return a PNG image, whose text `content_of` can read."""
    image = io.BytesIO()
    segno.make_qr(text).save(image, kind="png", scale=4)
    return image.getvalue()


def _without_owner(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    """The modification time stays, because Litestream reads it as the time of the upload."""
    entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
    return entry


async def write_replica(folder: Path, directory: Path) -> None:
    """Run both servers in `directory`, and save the replica and the API responses to `folder`."""
    (directory / "sitecustomize.py").write_text(FEW_SPARE_KEYS)
    settings = replica_settings(directory / "replica") | {"PYTHONPATH": str(directory)}
    async with running_machine(directory, settings) as machine:
        key = await machine.key(ORGANIZER)
        event = await machine.open_event(key, form=FORM)
        requests = [Question(ORGANIZER, f"/v1/events/{event}/export?by=registration&format=ndjson")]
        requests += await _order_with_file(machine, event, 1)
        await machine.crash_and_wipe()
        await machine.restore()
        await machine.start()
        requests += await _order_with_file(machine, event, 2)
        users = {ORGANIZER: {"authorization": f"Bearer {key}"}}
        async with clients(base_url=machine.url, timeout=30, trust_env=False) as connect:
            responses = await fetch_responses(connect, users, requests)
        await machine.crash()
    assert not any(map(is_refusal, responses.values())), responses
    write_answers(folder, "embedded", responses)
    metadata = {"time_ms": time.time_ns() // 1_000_000, "users": users}
    (folder / "embedded.json").write_text(json.dumps(metadata, indent=1) + "\n", encoding="utf-8")
    with tarfile.open(folder / "replica.tar.xz", "w:xz", preset=9) as archive:
        archive.add(directory / "replica", "replica", filter=_without_owner)
        archive.add(machine.saved_key, "saved-key", filter=_without_owner)


def main(name: str) -> None:
    with new_recording(RELEASED / name / "replica") as (folder, directory):
        asyncio.run(write_replica(folder, directory))


if __name__ == "__main__":
    main(*sys.argv[1:])
