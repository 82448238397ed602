"""Tests that `veltrix draw verify` accepts the files that a real server publishes for a draw (ticket
lottery).

The random value comes from fake relays of drand, a public randomness beacon.
"""

import asyncio
import json
from datetime import UTC, datetime, timedelta

import pytest

from tests.support.drand import PUBLIC_KEY, Fault, drand_double
from tests.support.e2e.running import ServerProcess, key_of, person, until
from tests.support.site.mailed_codes import mailed_code


async def enter(platform, public, event, number):
    """Register, and confirm with the code from the mail. Returns the registration's path."""
    path = f"/v1/events/{event}/registrations"
    headers = {"idempotency-key": key_of(number)}
    link = (await public.post(path, json=person(number), headers=headers)).json()["link"]

    def code():
        return mailed_code((mail.read_text("utf-8") for mail in platform.mails()), link)

    await until(code, "the mail with the code")
    (await public.post(f"/v1/registrations/{link}/confirm", json={"mail_code": code()})).raise_for_status()
    return f"/v1/registrations/{link}"


@pytest.mark.slow  # the round comes 30 s after closing
async def test_published_draw_files_verify_an_entrants_place(tmp_path):
    """The first relay returns the wrong round.

    Verification needs the test key, so a test proof cannot pass as a real one.
    """
    platform = ServerProcess(tmp_path / "data")
    with drand_double() as faulty_relay, drand_double() as working_relay:
        faulty_relay.fault = Fault.OTHER_ROUND
        platform.settings = working_relay.settings | {
            "VELTRIX_DRAWS_BEACON_URLS": f"{faulty_relay.url},{working_relay.url}"
        }
        await platform.start()
        try:
            key = await platform.key()
            event = await platform.open_event(key, draw={"closes_at": _from_now(seconds=15)})
            async with platform.public() as public:
                entries = [await enter(platform, public, event, number) for number in range(3)]
                path = f"/v1/events/{event}/draw"
                while (proof := await public.get(path)).json()["phase"] != "done":  # noqa: ASYNC110 - no signal
                    await asyncio.sleep(0.5)
                (tmp_path / "proof").write_bytes(proof.content)
                (tmp_path / "list").write_bytes((await public.get(f"{path}/entries")).content)
                (tmp_path / "results").write_bytes((await public.get(f"{path}/results")).content)
                entry = (await public.get(entries[0])).json()["registration"]["entry"]
        finally:
            await platform.stop()
    assert platform.errors == []

    verify = ("draw", "verify", str(tmp_path / "proof"), str(tmp_path / "list"), str(tmp_path / "results"))
    code, out = await platform.run(*verify, "--entry", entry["id"], "--test-beacon-key", PUBLIC_KEY, "--json")
    assert (code, json.loads(out)["places"]) == (0, {entry["id"]: entry["place"]})
    assert json.loads(out)["outcomes"] == {entry["id"]: "won"}
    assert (await platform.run(*verify))[0] == 1
    assert {request.rpartition("/")[2] for request in faulty_relay.requested} == {
        "latest",
        str(proof.json()["round"]),
    }
    code, out = await platform.run("audit")
    assert code == 0, out
    assert "Repeated 1 draw" in out, out


def _from_now(**duration):
    return (datetime.now(UTC) + timedelta(**duration)).isoformat(timespec="seconds")
