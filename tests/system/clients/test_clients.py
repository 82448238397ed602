"""Tests that clients generated from the OpenAPI description work unmodified.

`make clients` installs the generators. Without them these tests are skipped with a warning, or fail if
VELTRIX_REQUIRE_ENGINES=1.
"""

from __future__ import annotations

import asyncio
import json
import os
import re
import shutil
import sqlite3
import subprocess
from contextlib import closing, suppress
from datetime import datetime
from pathlib import Path

import httpx
import pytest

from tests.support.api.server import Server, serving
from tests.support.docs import pages
from tests.support.e2e.running import person
from tests.support.engines import unavailable
from tests.support.paths import SUPPORT
from tests.support.programs import PATH, installed
from veltrix.lab.cluster.tools import EngineMissing, Tools

FLOWS = SUPPORT / "clients" / "flows"
SPECTRAL_CONFIG = "extends: ['spectral:oas']\n"
GENERATOR_JAR = "import openapi_generator_cli as cli; print(cli.__path__[0] + '/openapi-generator.jar')"
# Skip the generated tests and documentation, which take most of the time and are not used.
GENERATOR_PROPERTIES = (
    "apis=Events:Registrations:Organizing,models,supportingFiles,"
    "apiTests=false,modelTests=false,apiDocs=false,modelDocs=false"
)

pytestmark = pytest.mark.slow


class ClientWorkspace:
    """A directory with the API's description, and programs that make clients from it."""

    def __init__(self, directory: Path, tools: Path) -> None:
        self.directory = directory
        self.tools = tools
        self.python, self.node = str(tools / "bin/python"), str(installed("node") / "bin/node")
        (directory / "node_modules").symlink_to(tools / "node_modules")
        (directory / "package.json").write_text('{"type": "module"}')

    def run(self, *command: str) -> str:
        """Run a command and return its output. Fail the test if the command fails."""
        environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTHON")}
        path = f"{self.tools / 'bin'}{os.pathsep}{PATH}"
        result = subprocess.run(
            command,
            cwd=self.directory,
            env=environment | {"PATH": path},
            check=False,
            capture_output=True,
            text=True,
        )
        if result.returncode:
            pytest.fail(
                f"{command} ended with {result.returncode}:\n{result.stdout}{result.stderr}", pytrace=False
            )
        return result.stdout

    def run_node(self, script: str, *arguments: str) -> str:
        """Run a script from an npm package, and return its output."""
        return self.run(self.node, f"node_modules/{script}", *arguments)

    def copy_flow(self, name: str) -> str:
        """Copy a test script next to the generated client, and return its path."""
        return str(shutil.copy(FLOWS / name, self.directory / name))


@pytest.fixture(scope="module")
def server():
    """Run a server for this module only, because its thread would slow down later tests."""
    with serving() as running:
        yield running


@pytest.fixture
def workspace(tmp_path: Path, server: Server) -> ClientWorkspace:
    prepared = ClientWorkspace(tmp_path, installed("clients"))
    (tmp_path / "openapi.json").write_bytes(httpx.get(f"{server.url}/openapi.json").content)
    return prepared


def test_openapi_python_client_completes_the_registration_flow(workspace, server):
    command = (
        "-m",
        "openapi_python_client",
        "generate",
        "--url",
        f"{server.url}/openapi.json?enums=open",
        "--meta",
        "none",
    )
    output = workspace.run(workspace.python, *command, "--output-path", "generated")
    assert "will not be generated" not in output
    workspace.run(workspace.python, workspace.copy_flow("openapi_python_client.py"), server.url, server.key)


async def sell_until_killed(platform, key, event, numbers):
    """Buyers register, pay, get refunds and cancel. The server is killed once half of them are done."""

    async def buy(client, number):
        with suppress(httpx.TransportError):
            created = await client.post(f"/v1/events/{event}/registrations", json=person(number))
            path = f"/v1/registrations/{created.json()['registration']['id']}"
            paid = await client.post(f"{path}/payments", json={"amount_minor": 2500})
            if number % 2 and paid.is_success:
                await client.post(f"{path}/refunds", json={"payment": paid.json()["payment"]})
            if number % 3 == 0:
                await client.post(f"{path}/cancel")

    async with platform.organizer(key) as client:
        for finished, buyer in enumerate(asyncio.as_completed([buy(client, number) for number in numbers])):
            await buyer
            if finished == len(numbers) // 2:
                await platform.kill()


async def test_documented_order_sync_matches_the_export_after_crashes(workspace, platform):
    """The manual's `copy_orders.py` syncs orders to SQLite.

    Both it and the server are killed during the sale.
    """
    (example,) = [
        block
        for block in pages.blocks(pages.read(pages.DOCS / "api/changes.md"))
        if "copy_orders.py" in block.info
    ]
    assert len(example.text.splitlines()) < 60
    (workspace.directory / "copy_orders.py").write_text(example.text)
    command = (
        "-m",
        "openapi_python_client",
        "generate",
        "--url",
        f"{platform.url}/openapi-core.json?enums=open",
    )
    workspace.run(workspace.python, *command, "--meta", "none", "--output-path", "veltrix_client")
    key = await platform.key()
    event = await platform.open_event(key, payment={"at_door": True}, pools=[{"key": "main", "capacity": 50}])

    def start_copying():
        environment = {"URL": platform.url, "KEY": key}
        return asyncio.create_subprocess_exec(
            workspace.python,
            "-u",
            "copy_orders.py",
            cwd=workspace.directory,
            env=environment,
            stdout=subprocess.PIPE,
        )

    async def assert_equal_after_copying():
        copier = await start_copying()
        await copier.communicate()
        assert copier.returncode == 0
        with closing(sqlite3.connect(workspace.directory / "orders.db")) as copy:
            copied = [body for (body,) in copy.execute("SELECT body FROM orders")]
        exported = [json.dumps(row) for row in await platform.export(key, event)]
        assert len(exported) > 45  # more than half of the 90 buyers finish before the kills
        assert by_id(copied) == by_id(exported)

    for first_buyer in (0, 30, 60):
        copier = await start_copying()
        assert await copier.stdout.readline()  # it has stored a page
        if first_buyer == 30:
            copier.kill()
        await sell_until_killed(platform, key, event, range(first_buyer, first_buyer + 30))
        await copier.communicate()
        await platform.start()
    async with platform.organizer(key) as client:
        for action, body in (("registrations", person(90)), ("erasures", {"email": "person2@example.org"})):
            assert (await client.post(f"/v1/events/{event}/{action}", json=body)).is_success
            await assert_equal_after_copying()


def by_id(rows):
    """Index JSON rows by id, normalizing timestamps, which the generated client formats differently."""
    timestamp_pattern = re.compile(r'\d{4}-\d\d-\d\dT[^"]+')
    texts = (
        timestamp_pattern.sub(lambda match: datetime.fromisoformat(match[0]).isoformat(), row) for row in rows
    )
    return {row["id"]: row for row in map(json.loads, texts)}


def test_openapi_generator_client_completes_the_registration_flow(workspace, server, engine_tools: Tools):
    try:
        java = engine_tools.kafka()[0]
    except EngineMissing as missing:
        unavailable(missing)
    jar = workspace.run(workspace.python, "-c", GENERATOR_JAR).strip()
    workspace.run(
        java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-jar", jar, "generate",
        "-i", "openapi.json", "-g", "python", "-o", ".", "--package-name", "generated",
        "--global-property", GENERATOR_PROPERTIES,
    )  # fmt: skip
    workspace.run(workspace.python, workspace.copy_flow("openapi_generator.py"), server.url, server.key)


def test_typescript_client_compiles_strictly_and_completes_the_flow(workspace, server):
    workspace.run_node("openapi-typescript/bin/cli.js", "openapi.json", "-o", "generated.d.ts")
    workspace.copy_flow("openapi_fetch.ts")
    options = ("--strict", "--noEmitOnError", "--skipLibCheck", "--target", "es2022", "--module", "nodenext")
    workspace.run_node("typescript/bin/tsc", *options, "openapi_fetch.ts")
    workspace.run(workspace.node, "openapi_fetch.js", server.url, server.key)


@pytest.mark.parametrize("name", ["first_event.py", "first_event.mjs"])
def test_the_first_event_of_a_stream_has_data(workspace, server, name):
    """The SSE clients httpx-sse and eventsource must yield no empty event before the seat counts."""
    program = workspace.python if name.endswith("py") else workspace.node
    url = f"{server.url}/v1/events/{server.event}/seats/stream"
    first = json.loads(workspace.run(program, workspace.copy_flow(name), url))
    assert (first["event"], first["data"]["event"]) == ("seats", server.event)


def test_redocly_reports_no_errors_or_warnings(workspace):
    report = json.loads(
        workspace.run_node("@redocly/cli/bin/cli.js", "lint", "openapi.json", "--format=json")
    )
    assert report["problems"] == []


def test_spectral_reports_no_problems_or_hints(workspace):
    (workspace.directory / ".spectral.yaml").write_text(SPECTRAL_CONFIG)
    command = ("lint", "openapi.json", "--fail-severity=hint", "--format=json")
    assert workspace.run_node("@stoplight/spectral-cli/dist/index.js", *command).startswith("[]")
