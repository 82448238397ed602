"""Runs a real `veltrix serve` process on a data directory, for tests that use, kill and restart it."""

from __future__ import annotations

import asyncio
import json
import os
import re
import signal
import subprocess
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import httpx
import psutil

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.engines import unavailable
from tests.support.processes import Process, veltrix
from veltrix.domain import limits

EVENT = {
    "slug": "autumn",
    "title": {"default": "en", "values": {"en": "Autumn evening", "de": "Herbstabend"}},
    "time_zone": "Europe/Berlin",
    "starts_at": "2031-10-04T19:00",
    "ends_at": "2031-10-04T22:00",
    "pools": [{"key": "main", "capacity": 100}],
    "categories": [
        {
            "key": "std",
            "title": "Standard",
            "pools": ["main"],
            "price": {"amount_minor": 2500, "currency": "EUR"},
        }
    ],
    "waitlist": {"size": 1000, "mode": "strict", "promote_after_close": False},
}


@contextmanager
def small_disk(directory: Path, mib: int) -> Iterator[Path]:
    """Mount a file system of `mib` MiB at `directory`. This requires root."""
    directory.mkdir()
    mount = ["mount", "-t", "tmpfs", "-o", f"size={mib}m", "none", str(directory)]
    if subprocess.run(mount, check=False, capture_output=True).returncode:
        unavailable("root, to mount a small disk")
    try:
        yield directory
    finally:
        subprocess.run(["umount", "--lazy", directory], check=True)


def wrong_clock(file: Path) -> dict[str, str]:
    """Return environment variables that set a process's clock ahead by the seconds in `file`."""
    return {"PYTHONPATH": str(Path(__file__).with_name("wrong_clock")), "WRONG_CLOCK_FILE": str(file)}


class ServerProcess:
    """A data directory and the server process that currently runs on it, if any."""

    serves_http_itself = True
    """Separate HTTP processes, which are the product's default, triple the cost of a start."""

    def __init__(self, directory: Path, prefix: Sequence[str] = ()) -> None:
        self.directory = directory
        self.prefix = prefix
        self.settings: dict[str, str] = {}
        self.url = ""
        self.tail: deque[str] = deque(maxlen=200)
        self.errors: list[str] = []
        """The lines that were logged as errors, since the first start."""
        self.process: Process | None = None
        self._reader: asyncio.Task[None] | None = None

    def environment(self) -> dict[str, str]:
        """Return the server's environment, without the developer's Veltrix configuration."""
        inherited = {key: value for key, value in os.environ.items() if not key.startswith("VELTRIX_")}
        return inherited | {
            **({"VELTRIX_HTTP_PROCESSES": "0"} if self.serves_http_itself else {}),
            "VELTRIX_DATA_DIRECTORY": str(self.directory),
            "VELTRIX_DRAWS_BEACON_URLS": "http://127.0.0.1:9",  # no test asks a real relay
            "VELTRIX_LOGGING_FORMAT": "json",
            "VELTRIX_NOTIFICATION_LIMIT_PER_RECIPIENT": "false",  # all tests register the same few people
            "XDG_CONFIG_HOME": str(self.directory / "no-config"),
            **self.settings,
        }

    async def start(self) -> None:
        """Start the server and wait until it serves. If it exits, raise with the end of its log."""
        environment = self.environment()
        self.process = await veltrix(
            "serve", "--port", "0", env=environment, merge_stderr=True, wrapper=self.prefix
        )
        serving: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        self._reader = asyncio.create_task(self._read(serving))
        self.url = await asyncio.wait_for(serving, HANG_TIMEOUT_S)

    async def _read(self, serving: asyncio.Future[str]) -> None:
        assert self.process is not None
        assert self.process.stdout is not None
        async for raw in self.process.stdout:
            line = raw.decode(errors="replace").rstrip()
            self.tail.append(line)
            if re.search(r'"level": ?"(error|critical)"', line):
                self.errors.append(line)
            if not serving.done() and '"serving"' in line:
                serving.set_result(json.loads(line)["url"])
        if not serving.done():
            serving.set_exception(AssertionError("veltrix did not serve:\n" + "\n".join(self.tail)))

    async def _wait_for_exit(self) -> int:
        assert self.process is not None
        code = await asyncio.wait_for(self.process.wait(), HANG_TIMEOUT_S)
        if self._reader is not None:
            await self._reader
        return code

    def _signal(self, number: signal.Signals) -> None:
        """Signal the server process itself, even if it was started through a wrapper program."""
        assert self.process is not None
        if not self.prefix:
            self.process.send_signal(number)
            return
        first = psutil.Process(self.process.pid)
        serving = [
            process for process in (first, *first.children(recursive=True)) if "serve" in process.cmdline()
        ]
        serving[-1].send_signal(number)

    def children(self, kind: str = "") -> list[psutil.Process]:
        """Return the server's worker processes: all, or those of kind `http` or `notice`."""
        assert self.process is not None
        workers = []
        for process in psutil.Process(self.process.pid).children(recursive=True):
            with suppress(psutil.NoSuchProcess):
                if any(re.fullmatch(rf"veltrix\.app\.{kind}\w+\.child", word) for word in process.cmdline()):
                    workers.append(process)
        return workers

    async def kill(self) -> None:
        """Send SIGKILL and wait for the exit."""
        self._signal(signal.SIGKILL)
        await self._wait_for_exit()

    async def stop(self) -> int:
        """Send SIGTERM and return the exit code."""
        assert self.process is not None
        if self.process.returncode is None:
            self._signal(signal.SIGTERM)
        return await self._wait_for_exit()

    async def wait_for_checker(self) -> None:
        """Wait until the server's background invariant checker completes a round that began after this
        call.
        """
        counts: set[str] = set()
        async with self.public() as http, asyncio.timeout(HANG_TIMEOUT_S):
            # Three values: the initial count, a round that may have begun earlier, and a full new round.
            while len(counts) < 3:
                page = (await http.get("/metrics")).text
                counts.update(re.findall(r"^veltrix_invariant_check_seconds_count (.+)", page, re.MULTILINE))
                await asyncio.sleep(0.5)

    async def run(self, *arguments: str) -> tuple[int, str]:
        """Run `veltrix ARGUMENTS` on the same directory, and return its exit code and output."""
        process = await veltrix(*arguments, env=self.environment())
        out, err = await process.communicate()
        assert process.returncode is not None
        return process.returncode, out.decode() or err.decode()

    async def key(self, organizer: str = "acme") -> str:
        """Create and return an API key with the scopes read, write, check-in and admin."""
        scopes = [part for scope in ("read", "write", "check-in", "admin") for part in ("--scope", scope)]
        code, out = await self.run("key", "create", "--organizer", organizer, *scopes, "--json")
        assert code == 0, out
        key = json.loads(out)["key"]
        assert isinstance(key, str)
        return key

    def mails(self, to: str = "") -> list[Path]:
        """Return the mail files in the spool directory, optionally only those that contain the address
        `to`.
        """
        files = (self.directory / "spool").rglob("*.eml")
        matches = []
        for mail in files:
            with suppress(FileNotFoundError):  # an erasure has deleted the mail since the listing
                if to.encode() in mail.read_bytes():
                    matches.append(mail)
        return matches

    def organizer(self, key: str) -> httpx.AsyncClient:
        """Return a client that authenticates with the API key."""
        return httpx.AsyncClient(
            base_url=self.url,
            headers={"authorization": f"Bearer {key}"},
            timeout=30,
            trust_env=False,
            verify=False,
        )

    def public(self) -> httpx.AsyncClient:
        """Return an unauthenticated client."""
        limits = httpx.Limits(max_connections=100, max_keepalive_connections=100)
        return httpx.AsyncClient(base_url=self.url, timeout=30, limits=limits, trust_env=False, verify=False)

    async def open_event(self, key: str, **changes: Any) -> str:
        """Create and open an event; returns its id."""
        async with self.organizer(key) as client:
            created = await client.post("/v1/events", json=EVENT | changes)
            assert created.status_code == 201, created.text
            event = created.json()["id"]
            opened = await client.post(f"/v1/events/{event}/open")
            assert opened.status_code == 200, opened.text
        assert isinstance(event, str)
        return event

    async def export(self, key: str, event: str) -> list[dict[str, Any]]:
        """Return all registrations of an event in arrival order."""
        async with self.organizer(key) as client:
            response = await client.get(
                f"/v1/events/{event}/export", params={"by": "registration", "format": "ndjson"}
            )
            assert response.status_code == 200, response.text
            return [json.loads(line) for line in response.text.splitlines() if line]


class SkewedClockPlatform(ServerProcess):
    """A server process whose wall clock the test can shift."""

    @property
    def offset(self) -> Path:
        """The file that holds the clock's offset in seconds."""
        return self.directory.with_name("offset")

    def set_clock(self, ahead_s: int) -> None:
        """Set the clock `ahead_s` seconds ahead of the real time."""
        temporary = self.offset.with_suffix(".new")
        temporary.write_text(str(ahead_s), encoding="ascii")
        temporary.rename(self.offset)

    def environment(self) -> dict[str, str]:
        return super().environment() | wrong_clock(self.offset)


def person(number: int, tickets: int = 1) -> dict[str, Any]:
    """Return the body of a registration request for a numbered sample person."""
    return {
        "contact": {"name": f"Person {number}", "email": f"person{number}@example.org", "locale": "en"},
        "seats": [{"category": "std"}] * tickets,
    }


def key_of(number: int) -> str:
    """Return a 128-bit Idempotency-Key derived from `number`."""
    return f"{number:032x}"


async def wait_for_notices(organizer: httpx.AsyncClient, channel: str, people: int) -> list[dict[str, Any]]:
    """Wait until a channel has exactly `people` notices, all accepted, and return their details.

    On a busy machine, a second attempt can outlast a test's short lease. The third follows minutes later.
    """
    async with asyncio.timeout(HANG_TIMEOUT_S + sum(limits.WEBHOOK_RETRY_S[:3])):
        while True:
            response = await organizer.get("/v1/notices", params={"channel": channel, "limit": 100})
            assert response.status_code == 200, response.text
            notices = response.json()["items"]
            if [notice["status"] for notice in notices] == ["accepted"] * people:
                break
            await asyncio.sleep(0.1)  # polls another process
    views = [await organizer.get(f"/v1/notices/{notice['id']}") for notice in notices]
    return [view.json() for view in views]


async def until(condition: Callable[[], bool], what: object) -> None:
    """Poll until the condition holds. Other processes and directories offer no event to wait for."""
    try:
        async with asyncio.timeout(HANG_TIMEOUT_S):
            while not condition():  # noqa: ASYNC110 - see above
                await asyncio.sleep(0.02)
    except TimeoutError:
        raise AssertionError(f"waited {HANG_TIMEOUT_S} s in vain for {what}") from None
