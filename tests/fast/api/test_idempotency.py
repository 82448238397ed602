"""Tests that every mutating API operation honours the Idempotency-Key header.

`RepeatingWalk` runs the scenarios (shared scripts of valid API calls) and repeats each request. Operations
that append a command to the log are deduplicated by the command's id. Operations with `Idempotency.RECORD`
store their outcome in a document of the kind `KIND`. The import of registrations is deduplicated row by row.
"""

import asyncio
import json
from dataclasses import dataclass

import msgspec
import pytest

from tests.support.api.scenarios import SCENARIOS
from tests.support.api.walking import EXAMPLE, Walk
from tests.support.outages import in_simulated_time, simulated_platform
from tests.support.platform import new_idempotency_key
from veltrix.adapters.memory import MemoryMembers
from veltrix.foundation.records.idempotency import KIND
from veltrix.foundation.web.operations import Idempotency
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.ports.registration import ConsolePorts

pytestmark = pytest.mark.extended

IMPORT_OPERATION = "importRegistrations"


def mutating_operations(platform):
    routes = platform.service.app.paths.routes
    return {
        operation.name: operation
        for route in routes
        for operation in route.operations.values()
        if operation.documented
        and operation.method != "GET"
        and operation.idempotency is not Idempotency.READ_ONLY
    }


@dataclass
class RepeatingWalk(Walk):
    """A scenario runner that sends every request twice. With `generated`, the server generates the key."""

    generated: bool = False

    async def read(self, *names, **options):
        """Skip reads, which have no idempotency key."""

    async def __call__(self, name, body=EXAMPLE, other=None, *, public=False, **params):
        """Send a request, repeat it, and reuse its key with a different body.

        Return the first response's JSON.

        `other` is a second valid body, which commands need because they validate the body before the key.
        Path parameters are remembered for later calls.
        """
        operation = mutating_operations(self.platform)[name]
        self.visited.add(name)
        self.params |= params
        if body is EXAMPLE:
            body = operation.body[0].example if operation.body else None
        client = self.platform.public if public else self.platform.organizer

        def send(key, body, query=""):
            headers = {"idempotency-key": key} if key else {}
            if body is not None:
                headers["content-type"] = operation.body[0].media_type
            content = json.dumps(body) if isinstance(body, dict) else body
            url = operation.path.format_map(self.params) + query
            return client.request(operation.method, url, content=content, headers=headers)

        key = "" if self.generated else new_idempotency_key()
        first = await send(key, body)
        assert first.is_success, (name, first.text)
        assert "idempotent-replayed" not in first.headers, name
        if not key and operation.accepts_idempotency_key:
            key = self._generated_key(operation, first)
        await asyncio.sleep(3)  # simulated time, in which background work finishes
        effects = await self._effects()
        repeated = await send(key, body)
        assert repeated.status_code == first.status_code, (name, repeated.text)
        assert repeated.headers.get("location") == first.headers.get("location"), name
        assert await self._effects() == effects, name
        if name == IMPORT_OPERATION:
            assert json.loads(repeated.text.splitlines()[0])["replayed"]
            assert "key_reused" in (await send(key, other)).text
            return None
        assert repeated.headers.get("idempotent-replayed") == "true", name
        result = first.json() if first.content else {}
        assert not first.content or self._is_same_result(result, repeated.json()), (name, repeated.text)
        if operation.idempotency is Idempotency.RECORD:
            # Alter the request: add a JSON field, cut a raw body short, or else add a query parameter.
            changed = body | {"other": 1} if isinstance(body, dict) else body and body[:-1]
            self._assert_reused(name, await send(key, changed, "" if changed else "?other=1"), "key_reused")
            # Retry as if the server had crashed before storing the outcome. The set of stored objects (the
            # first part of the effects) must not change.
            await self._forget_last_outcome()
            resumed = await send(key, body)
            assert resumed.status_code == first.status_code, (name, resumed.text)
            is_written_again = operation.method in ("PUT", "PATCH")
            assert is_written_again or (await self._effects())[0] == effects[0], name
        elif other is not None:
            self._assert_reused(
                name,
                await send(key, other),
                "key_reused" if operation.accepts_idempotency_key else "scan_reused",
            )
        else:
            fields = operation.body[0].type.__struct_fields__ if operation.body else ()
            # A `scan_id` is the key itself, so a body with another one is another request.
            assert set(fields) <= {"scan_id"}, f"{name} needs `other`"
        return result

    @staticmethod
    def _generated_key(operation, response):
        if operation.returns_key_in_body or operation.name == IMPORT_OPERATION:
            return json.loads(response.text.splitlines()[-1])["idempotency_key"]
        assert "idempotency-key" in response.headers, operation.name
        return response.headers["idempotency-key"]

    @staticmethod
    def _is_same_result(first, repeated):
        return all(first.get(name) == repeated.get(name) for name in ("id", "secret", "link", "decision"))

    @staticmethod
    def _assert_reused(name, response, code):
        assert (response.status_code, response.json().get("type")) == (422, f"urn:veltrix:problem:{code}"), (
            name
        )

    async def _effects(self):
        """Return a snapshot of stored objects and record versions, ignoring those that may change anyway."""
        platform = self.platform
        members = self.platform.externals.console.members
        settings = platform.notification_settings
        # Kinds of documents; "turn" is a lock.
        ignored = (KIND, "turn", "audit", "file-part", "file-erasures")
        versions = {
            key: value.version
            for key, value in platform.documents._documents.items()
            if key[1] not in ignored
        }
        existing = [versions, members._members, members._links, settings._endpoints, settings._secrets]
        counts = (
            len(await platform.ledger.facts(partition=0, after_seq=0, limit=1000)),
            len(await platform.access.keys()),
            len(settings._actions),
        )
        changes = {key: version for key, version in versions.items() if key[1] != "booking"}  # may progress
        return ([set(keys) for keys in existing], counts), changes

    async def _forget_last_outcome(self):
        """Simulate a crash after the last request took effect but before its outcome was recorded."""
        organizer, _, record_id = [key for key in self.platform.documents._documents if key[1] == KIND][-1]
        records = self.platform.service.foundation.idempotency_keys._records
        record = await records.get(organizer, record_id)
        assert await records.change(record, msgspec.structs.replace(record.value, status=0, result=""))


@pytest.mark.parametrize("generated", [False, True], ids=["own key", "generated key"])
@in_simulated_time
async def test_every_mutating_operation_is_idempotent(generated):
    """A repeated request is marked as replayed and has no effect, even after a crash.

    Reusing a key with a different body is refused.
    """
    visited = set()
    for scenario in SCENARIOS:
        provider = SimulatedProvider()
        console = ConsolePorts(MemoryMembers())
        async with simulated_platform(console=console, payment_providers={"stripe": provider}) as platform:
            platform.organizer = platform.client(await platform.new_key("write", "door", "admin"))
            await scenario(RepeatingWalk(platform, provider, visited=visited, generated=generated))
    assert visited == mutating_operations(platform).keys(), "add each new operation to a scenario"
