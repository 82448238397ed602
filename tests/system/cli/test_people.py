"""Tests exporting and erasing personal data with `veltrix person` on a running platform."""

from __future__ import annotations

import json

from tests.support.e2e.running import ServerProcess, key_of, person, veltrix
from tests.support.invoices.business import SELLER, TAXED_EVENT


async def test_person_is_exported_and_after_confirmation_erased_from_all_events(
    shared_platform: ServerProcess,
) -> None:
    key = await shared_platform.key()
    body = person(1)
    email = body["contact"]["email"]
    for number in (1, 2):
        event = await shared_platform.open_event(key, slug=f"event-{number}")
        async with shared_platform.public() as http:
            path = f"/v1/events/{event}/registrations"
            headers = {"idempotency-key": key_of(number)}
            assert (await http.post(path, json=body, headers=headers)).status_code == 201
    connection = ("--url", shared_platform.url, "--key", key)

    async def contacts() -> list[object]:
        code, out = await shared_platform.run("person", "export", email, *connection)
        assert code == 0, out
        return [entry["registrations"][0]["contact"] for entry in json.loads(out)["events"]]

    assert len(await contacts()) == 2
    code, _ = await shared_platform.run("person", "erase", email, *connection)  # not confirmed
    assert code == 1
    assert None not in await contacts()
    code, out = await shared_platform.run("person", "erase", email, "--yes", *connection)
    assert code == 0
    assert "in 2 event(s)" in out
    assert await contacts() == [None, None]
    code, out = await shared_platform.run("person", "erase", "nobody@example.org", *connection)
    assert code == 0
    assert "There is no data" in out


async def test_erase_reports_owed_refunds_and_retained_invoices(shared_platform: ServerProcess) -> None:
    """The buyer pays €219 for a €119 ticket, and so is owed €100. 4731 is an arbitrary sample person."""
    key = await shared_platform.key()
    async with shared_platform.organizer(key) as organizer:
        await organizer.put("/v1/invoice-details", json=SELLER)
        event = await shared_platform.open_event(key, **TAXED_EVENT)
        created = await organizer.post(
            f"/v1/events/{event}/registrations",
            json=person(4731) | {"invoice": {}},
            headers={"idempotency-key": key_of(4731)},
        )
        registration = created.json()["registration"]["id"]
        payment = await organizer.post(
            f"/v1/registrations/{registration}/payments",
            json={"amount_minor": 21900},
            headers={"idempotency-key": key_of(4732)},
        )
        assert payment.status_code == 200, payment.text
    connection = ("--url", shared_platform.url, "--key", key)
    email = person(4731)["contact"]["email"]
    process = await veltrix("person", "erase", email, *connection, env=shared_platform.environment())
    _, prompt = await process.communicate()
    assert "Refund the €100.00 first" in prompt.decode()
    code, out = await shared_platform.run("person", "erase", email, "--yes", *connection)
    assert code == 0, out
    assert f"You still owe {email} €100.00 for {registration}." in out
    assert "invoice PARTY-0001 is kept until " in out
