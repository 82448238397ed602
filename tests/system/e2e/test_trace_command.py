"""Tests `veltrix trace`, which lists the timed steps of a registration, against a real server.

A command is requested ("asked"), appended to the log and decided. The result is then published to the other
services, and its mail is queued ("planned") and sent.
"""

from __future__ import annotations

import asyncio
import json
from itertools import pairwise
from typing import Any

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import ServerProcess, key_of, person, until


async def read_trace(platform: ServerProcess, text: str) -> dict[str, Any]:
    """Return the trace as JSON, retrying until publication is recorded, which happens once a second."""
    async with asyncio.timeout(HANG_TIMEOUT_S):
        while True:
            code, out = await platform.run("trace", text, "--json")
            assert code == 0, out
            trace = json.loads(out)
            assert isinstance(trace, dict)
            steps = [step["step"] for command in trace["commands"] for step in command["steps"]]
            if "unpublished" not in steps:
                return trace


async def test_trace_lists_timed_steps_by_id_link_or_url_without_personal_data(
    shared_platform: ServerProcess,
) -> None:
    event = await shared_platform.open_event(await shared_platform.key())
    async with shared_platform.public() as http:
        response = await http.post(
            f"/v1/events/{event}/registrations", json=person(102), headers={"idempotency-key": key_of(1)}
        )
        link = response.json()["link"]
        registration = response.json()["registration"]["id"]
        await http.post(f"/v1/registrations/{link}/cancel", headers={"idempotency-key": key_of(2)})
        await until(lambda: len(shared_platform.mails("person102@")) == 2, "both mails")
    trace = await read_trace(shared_platform, registration)
    assert trace == await read_trace(shared_platform, link)
    assert trace == await read_trace(shared_platform, f"{shared_platform.url}/r/{link}")
    assert (trace["status"], trace["event"]) == ("cancelled", event)
    register, cancel = trace["commands"]
    assert (register["kind"], cancel["kind"]) == ("register", "cancel")
    assert register["trace_id"] == response.headers["x-trace-id"]
    for command in (register, cancel):
        steps = command["steps"]
        names = [step["step"] for step in steps]
        assert names == ["asked", "appended", "decided", "published", "planned", "sending", "sent"]
        times = [step["at_ms"] for step in steps]
        assert None not in times
        assert times == sorted(times)
        assert [step["after_ms"] for step in steps] == [
            None,
            *(later - sooner for sooner, later in pairwise(times)),
        ]
        assert steps[-1]["detail"] == "accepted: not sent: only written to a file"
    code, out = await shared_platform.run("trace", registration)
    assert code == 0
    assert "total" in out and "register, partition 0, offset" in out
    assert "…" not in out and "Steps without a time" not in out
    assert "example.org" not in out + json.dumps(trace) and "Person" not in out


async def test_trace_finds_a_refusal_by_token_and_explains_invalid_input(
    shared_platform: ServerProcess,
) -> None:
    event = await shared_platform.open_event(
        await shared_platform.key(), pools=[{"key": "main", "capacity": 0}], waitlist=None
    )
    async with shared_platform.public() as http:
        headers = {"idempotency-key": key_of(1), "prefer": "wait=0"}
        response = await http.post(f"/v1/events/{event}/registrations", json=person(1), headers=headers)
        token = response.json()["location"].rpartition("/")[2] if response.status_code == 202 else ""
        assert token, response.text
        decision = await http.get(f"/v1/decisions/{token}", headers={"prefer": "wait=20"})
        assert decision.status_code == 409, decision.text
    trace = await read_trace(shared_platform, token)
    assert (trace["registration"], trace["status"]) == ("", "no registration")
    [command] = trace["commands"]
    assert [step["step"] for step in command["steps"]] == ["asked", "appended", "decided", "published"]
    assert command["steps"][2]["detail"].startswith("refused: full")
    assert None not in [step["at_ms"] for step in command["steps"]]
    for text, code in ((f"reg_{'0' * 32}", 1), ("nonsense", 2), (f"{token[:-30]}aaaa", 2), ("", 2)):
        exit_code, out = await shared_platform.run("trace", text)
        assert exit_code == code, out
        assert "What to do:" in out and "Traceback" not in out
