"""Tests `Processes`, which runs tasks in subprocesses with limits on memory, CPU time and output size.

A warm worker is a subprocess that is kept for `warm_s` seconds so that later tasks can reuse it. The sample
tasks are in `tests/support/conformance/tasks.py`.
"""

from __future__ import annotations

import asyncio
import os
import signal
import sys
import tempfile
from dataclasses import replace
from io import BytesIO

import psutil
import pytest
from PIL import Image

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance import tasks
from tests.support.conformance.isolation_examples import LIMITS, content
from tests.support.paths import ROOT
from tests.support.platform import POLL_S
from veltrix.adapters.isolation import Processes, landlock, processes
from veltrix.adapters.memory import MemoryIsolation
from veltrix.features.organizers import images
from veltrix.features.organizers.image_encoding import encode_picture
from veltrix.ports.isolation import Limit, TaskFailed

WARM_LIMITS = replace(LIMITS, warm_s=3_600)
PARENT_SCRIPT = """
import asyncio, sys
from tests.support.conformance import tasks
from tests.support.conformance.isolation_examples import LIMITS, content
from veltrix.adapters.isolation import Processes
asyncio.run(Processes(1).run(tasks.wait, content(sys.argv[1].encode()), LIMITS))
"""


@pytest.fixture(autouse=True)
def temp_folder(tmp_path, monkeypatch):
    """The folder for temporary files; a test must leave it empty."""
    folder = tmp_path / "temporary"
    folder.mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(folder))
    yield folder
    assert list(folder.iterdir()) == []


@pytest.mark.parametrize(
    "isolation", [MemoryIsolation(), Processes(max_concurrent=1)], ids=["memory", "processes"]
)
async def test_isolated_task_receives_input_and_returns_output(isolation):
    with await isolation.run(tasks.copy, content(b"a" * 100_000, b"b"), LIMITS) as output:
        assert output.read() == b"a" * 100_000 + b"b"


@pytest.mark.parametrize(
    ("task", "limit"),
    [
        (tasks.fill_memory, Limit.MEMORY),
        (tasks.fill_disk, Limit.SIZE),
        (tasks.compute, Limit.TIME),
        (tasks.fail, Limit.CRASHED),
    ],
)
async def test_failed_task_names_the_exceeded_limit_without_leaking_content(task, limit):
    with pytest.raises(TaskFailed) as failed:
        await Processes(max_concurrent=1).run(task, content(b""), replace(LIMITS, cpu_s=1))
    assert failed.value.limit is limit
    assert "ada" not in str(failed.value)


async def test_task_does_not_inherit_veltrix_environment_variables(monkeypatch):
    monkeypatch.setenv("VELTRIX_SECRET", "x")
    with await Processes(max_concurrent=1).run(tasks.environment, content(b""), LIMITS) as output:
        assert b"VELTRIX" not in output.read()


async def test_cancelled_task_leaves_no_process_or_files(tmp_path):
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    running = asyncio.create_task(Processes(max_concurrent=1).run(tasks.wait, content(bytes(pipe)), LIMITS))
    with await asyncio.to_thread(open, pipe, "rb") as opened:
        assert await asyncio.to_thread(opened.read, 4) == b"runs"
        running.cancel()
        with pytest.raises(asyncio.CancelledError):
            await running
        assert opened.read() == b""  # the task's end of the pipe is closed


async def test_task_exits_and_removes_its_files_when_its_parent_is_killed(tmp_path, temp_folder):
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    environment = os.environ | {"TMPDIR": str(temp_folder), "PYTHONPATH": str(ROOT)}
    parent = await asyncio.create_subprocess_exec(
        sys.executable, "-c", PARENT_SCRIPT, str(pipe), cwd=ROOT, env=environment
    )
    with await asyncio.to_thread(open, pipe, "rb") as opened:
        assert await asyncio.to_thread(opened.read, 4) == b"runs"
        parent.send_signal(signal.SIGKILL)
        await parent.wait()
        assert await asyncio.to_thread(opened.read) == b""


async def worker_pid(isolation, limits=WARM_LIMITS, text=b""):
    with await isolation.run(tasks.process_id, content(text), limits) as output:
        return int(output.read())


def test_a_warm_worker_is_reused_until_shutdown():
    """Each task has its own input and output. A task that asks for no warm worker gets a new process."""

    async def serve():
        isolation = Processes(max_concurrent=1)
        worker = await worker_pid(isolation)
        (await isolation.run(tasks.environment, content(b"unread" * 200_000), WARM_LIMITS)).close()
        with await isolation.run(tasks.copy, content(b"own"), WARM_LIMITS) as output:
            assert output.read() == b"own"
        assert not psutil.pid_exists(await worker_pid(isolation, LIMITS))
        assert await worker_pid(isolation) == worker
        return worker

    assert not psutil.pid_exists(asyncio.run(serve()))


async def test_idle_worker_exits_and_its_folder_is_removed(temp_folder):
    worker = await worker_pid(Processes(max_concurrent=1), replace(WARM_LIMITS, warm_s=0.01))
    async with asyncio.timeout(HANG_TIMEOUT_S):
        while any(temp_folder.iterdir()):  # noqa: ASYNC110 - another process ends
            await asyncio.sleep(POLL_S)
    assert not psutil.pid_exists(worker)


async def test_a_worker_ends_after_a_failure_or_with_files_left():
    isolation = Processes(max_concurrent=1)
    worker = await worker_pid(isolation)
    with pytest.raises(TaskFailed):
        await isolation.run(tasks.fail, content(b""), WARM_LIMITS)
    assert not psutil.pid_exists(worker)
    assert not psutil.pid_exists(await worker_pid(isolation, text=b"file"))


@pytest.mark.parametrize("limit", ["WARM_WORKER_MAX_BYTES", "WARM_WORKER_CPU_S"])
async def test_worker_exits_after_using_its_memory_or_cpu_budget(monkeypatch, limit):
    """Otherwise earlier tasks could use up the limits of later ones."""
    monkeypatch.setattr(processes, limit, 0)
    assert not psutil.pid_exists(await worker_pid(Processes(max_concurrent=1)))


@pytest.mark.skipif(not landlock.version(), reason="this system has no Landlock")
async def test_the_decoder_of_images_cannot_use_the_data_directory(tmp_path, monkeypatch):
    """The data directory is even on the module search path, as after `python -m` in that directory."""
    key = tmp_path / "master.key"
    key.write_text("secret")
    monkeypatch.syspath_prepend(tmp_path)
    assert images._LIMITS.confined_to
    confined = replace(images._LIMITS, confined_to=(*images._LIMITS.confined_to, tasks.__name__))
    for limits, possible in (confined, b""), (LIMITS, b"read list write delete "):
        with await Processes(max_concurrent=1).run(tasks.use_file, content(bytes(key)), limits) as output:
            assert output.read() == possible


@pytest.mark.parametrize("image_format", ["HEIC", "PNG", "JPEG", "WEBP", "AVIF", "TIFF", "GIF", "BMP"])
async def test_the_confined_decoder_reads_every_format(image_format):
    upload, expected = BytesIO(), BytesIO()
    if image_format == "HEIC":
        upload.write((ROOT / "tests/support/organizers/photo.heic").read_bytes())
    else:
        Image.new("RGB", (40, 30), "teal").save(upload, image_format)
    encode_picture(BytesIO(upload.getvalue()), expected, "")
    with await Processes(1).run(encode_picture, content(upload.getvalue()), images._LIMITS) as output:
        assert output.read() == expected.getvalue() != b"no_image\n"
