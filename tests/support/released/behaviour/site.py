"""Runs one version of Veltrix for a release comparison scenario (story), and records its responses,
webhooks, mails and exit codes.
"""

from __future__ import annotations

import asyncio
import csv
import io
import json
import socket
import uuid
from collections.abc import Iterator
from contextlib import AsyncExitStack, chdir, closing, contextmanager, redirect_stdout, suppress
from dataclasses import dataclass, field
from email.parser import BytesHeaderParser
from email.utils import parseaddr
from pathlib import Path
from random import Random
from typing import Any
from unittest.mock import patch

import httpx

from tests.payment_doubles.stripe import StripeDouble
from tests.support.filling.streams import FirstEventOnly
from tests.support.released.behaviour.transcript import STEP_S, Transcript
from tests.support.released.behaviour.virtual_time import StoryLoop
from veltrix import cli
from veltrix.app.embedded import embedded
from veltrix.config import Config, load

ORGANIZER = "acme"
SETTINGS = """
[data]
directory = "{data}"
[http]
public_url = "{url}"
[webhooks]
allow_networks = ["127.0.0.1/32"]
[payments]
stripe_url = "{outside}"
mollie_url = "{outside}"
"""
HEADERS = ("content-type", "cache-control", "location", "allow", "idempotent-replayed", "www-authenticate")
"""The response headers that are compared between versions."""
# To let background work finish (settle), the platform runs for a few short rounds of `SETTLE_WORK_S`. Between
# the rounds, the virtual clock jumps ahead by `SETTLE_PAUSE_S`.
SETTLE_ROUNDS = 3
SETTLE_WORK_S = 0.6
SETTLE_PAUSE_S = 70
"""Longer than any polling interval or quiet period of the platform."""


def url_of(listener: socket.socket) -> str:
    return f"http://127.0.0.1:{listener.getsockname()[1]}"


@dataclass
class StoryState:
    """The state of a story, saved with the data so that another version can continue it."""

    random: Random
    key: str = ""
    """The organizer's API key."""
    elapsed_s: float = 0
    notes: dict[str, Any] = field(default_factory=dict)
    """Values that the story's first part leaves for its continuation."""
    mail_files: set[str] = field(default_factory=set)
    """The file names of the mails that are already in the transcript."""
    transcript: Transcript = field(default_factory=Transcript)


@dataclass
class Site:
    """A Veltrix installation that runs in this process, in virtual time."""

    loop: StoryLoop
    directory: Path
    front: socket.socket
    """The socket that reserves the port of the platform's public URL."""
    outside: socket.socket
    """The socket of the fake server that receives webhooks and Stripe requests."""
    memory: StoryState
    """The state that outlives this version of the platform."""

    def __post_init__(self) -> None:
        self.url, self.webhook_url = url_of(self.front), f"{url_of(self.outside)}/hooks"
        self.provider = StripeDouble(listening=False, now_s=self.loop.now_s)
        self._webhooks: list[dict[str, Any]] = []
        self._config_file = self.directory / "veltrix.toml"
        self._config_file.write_text(
            SETTINGS.format(data=self.directory / "data", url=self.url, outside=url_of(self.outside))
        )
        (self.directory / "data").mkdir(mode=0o700, exist_ok=True)

    @contextmanager
    def serving(self) -> Iterator[None]:
        """Run the services, and record what their start causes."""
        stack = AsyncExitStack()
        self.loop.skip(self.memory.elapsed_s - self.loop.time())
        try:
            self.loop.run_until_complete(self._start(stack))
            self.memory.transcript.add("start", self._settle())
            if not self.memory.key:
                self.use_new_key()
            yield
            self.memory.elapsed_s = self.loop.time() + STEP_S
        finally:
            self.loop.run_until_complete(stack.aclose())

    def fetch(self, method: str, path: str, **options: Any) -> httpx.Response:
        """Send a request without recording the response."""
        return self.loop.run_until_complete(self._client.request(method, path, **options))

    def send(
        self, method: str, path: str, *, remark: str = "", settle: bool = True, **options: Any
    ) -> httpx.Response:
        """Record a request's response. After a change, also wait for its webhooks and mails."""
        self.loop.skip(0.01)
        response = self.fetch(method, path, **options)
        headers = {name: response.headers[name] for name in HEADERS if name in response.headers}
        observation = {"status": response.status_code, "headers": headers, "body": _content(response)}
        if settle and method != "GET":
            observation |= self._settle()
        self.memory.transcript.add(f"{method} {path} {remark}".strip(), observation)
        return response

    def api(self, method: str, path: str, body: Any = None, *, public: bool = False) -> dict[str, Any]:
        """Send JSON, or a text as CSV. Return the JSON of a successful response, or else an empty dict."""
        headers = {} if public else {"authorization": f"Bearer {self.memory.key}"}
        if method != "GET":
            headers["idempotency-key"] = str(uuid.UUID(bytes=self.memory.random.randbytes(16), version=4))
        if isinstance(body, str):
            response = self.send(method, path, content=body, headers=headers | {"content-type": "text/csv"})
        else:
            response = self.send(method, path, json=body, headers=headers)
        return response.json() if response.headers.get("content-type") == "application/json" else {}

    def command(self, line: str) -> str:
        """Record the exit code of a `veltrix` command, and return its output."""
        with (
            chdir(self.directory),
            patch("sys.argv", ["veltrix", *line.split(), "--config", str(self._config_file)]),
            redirect_stdout(io.StringIO()) as output,
        ):
            try:
                cli.main()
            except SystemExit as end:
                self.memory.transcript.add(f"veltrix {line}", {"exit_code": int(end.code)})
        return output.getvalue()

    def use_new_key(self, *more_scopes: str) -> None:
        """Create the API key for all further requests."""
        scopes = " ".join(
            f"--scope {scope}" for scope in ("write", "admin", "read", "check-in", *more_scopes)
        )
        self.memory.key = json.loads(self.command(f"key create --organizer {ORGANIZER} {scopes} --json"))[
            "key"
        ]

    def wait(self, days: int) -> None:
        self.loop.skip(days * 86_400)
        self.memory.transcript.add(f"{days} days later", self._settle())

    async def _start(self, stack: AsyncExitStack) -> None:
        stack.enter_context(closing(await asyncio.start_server(self._receive, sock=self.outside.dup())))
        environment = {"HOME": str(self.directory)}
        if "draws" in Config.__annotations__:  # since 0.8.0
            environment["VELTRIX_DRAWS_BEACON_URLS"] = url_of(self.outside)
        config = load(self._config_file, environ=environment).config
        platform = await stack.enter_async_context(embedded(config, self.front.getsockname()[1]))
        platform.background = ()  # these tasks monitor the host
        await platform.start()
        stack.push_async_callback(platform.stop)
        transport = httpx.ASGITransport(FirstEventOnly(platform.registration.app))
        self._client = httpx.AsyncClient(transport=transport, base_url=self.url)

    async def _receive(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(asyncio.IncompleteReadError):
            method, path, _ = (await reader.readuntil(b"\r\n")).decode().split()
            headers = BytesHeaderParser().parsebytes(await reader.readuntil(b"\r\n\r\n"))
            body = await reader.readexactly(int(headers["content-length"] or 0))
            url = url_of(self.outside) + path
            if url == self.webhook_url:
                self._webhooks.append(json.loads(body))
                response = httpx.Response(200)
            else:
                response = self.provider.respond(
                    httpx.Request(method, url, headers=headers.items(), content=body)
                )
            head = b"HTTP/1.1 %d -\r\nconnection: close\r\ncontent-length: %d\r\n\r\n"
            writer.write(head % (response.status_code, len(response.content)) + response.content)

    def _settle(self) -> dict[str, Any]:
        """Let background work finish, and return the new webhooks and the recipients of new mails."""
        for number in range(SETTLE_ROUNDS):
            self.loop.skip(SETTLE_PAUSE_S if number else 0)
            self.loop.run_until_complete(asyncio.sleep(SETTLE_WORK_S))
        self.loop.skip(STEP_S - self.loop.time() % STEP_S + 1)
        files = [
            file
            for file in (self.directory / "data/spool").glob("*.eml")
            if file.name not in self.memory.mail_files
        ]
        self.memory.mail_files.update(file.name for file in files)
        recipients = [parseaddr(BytesHeaderParser().parsebytes(file.read_bytes())["to"])[1] for file in files]
        webhooks = [
            {"name": f"{webhook['type']} {webhook.get('subject', '')}", "body": webhook}
            for webhook in sorted(self._webhooks, key=lambda webhook: webhook.get("sequence", ""))
        ]
        self._webhooks.clear()
        return {"mails": sorted(recipients), "webhooks": webhooks}


def _content(response: httpx.Response) -> Any:
    """Return the data of a response. Pages, documents and the API's description may change freely."""
    media_type = response.headers.get("content-type", "").partition(";")[0]
    if not response.content or response.url.path == "/openapi.json":
        return None
    match media_type:
        case "application/json" | "application/problem+json":
            return response.json()
        case "application/x-ndjson":
            return [json.loads(line) for line in response.text.splitlines()]
        case "text/csv":
            return list(csv.DictReader(io.StringIO(response.text), restkey="more"))
    return None
