"""`veltrix person`: what is kept about somebody, and forgetting them, on a running platform."""

from __future__ import annotations

import json

from tests.support.e2e.running import Platform, key_of, person, veltrix
from tests.support.invoices.business import SELLER, TAXED


async def test_a_person_is_shown_and_forgotten(shared_platform: Platform) -> None:
    """In every event of the organizer's, once that was agreed to; who is not known is told as that."""
    key = await shared_platform.key()
    body = person(1)
    email = body["contact"]["email"]
    for number in (1, 2):
        event = await shared_platform.open_event(key, slug=f"event-{number}")
        async with shared_platform.public() as http:
            path, headers = f"/v1/events/{event}/registrations", {"idempotency-key": key_of(number)}
            assert (await http.post(path, json=body, headers=headers)).status_code == 201
    where = ("--url", shared_platform.url, "--key", key)

    async def contacts() -> list[object]:
        code, out = await shared_platform.run("person", "export", email, *where)
        assert code == 0, out
        return [each["registrations"][0]["contact"] for each in json.loads(out)["events"]]

    assert len(await contacts()) == 2
    code, _ = await shared_platform.run("person", "erase", email, *where)  # nobody is there to agree
    assert code == 1
    assert None not in await contacts()
    code, out = await shared_platform.run("person", "erase", email, "--yes", *where)
    assert (code, "in 2 event(s)" in out) == (0, True)
    assert await contacts() == [None, None]
    code, out = await shared_platform.run("person", "erase", "nobody@example.org", *where)
    assert (code, "There is no data" in out) == (0, True)


async def test_nobody_forgets_to_whom_money_belongs(shared_platform: Platform) -> None:
    """The command says what is owed to them, and which invoices are kept."""
    key = await shared_platform.key()
    async with shared_platform.organizer(key) as organizer:
        await organizer.put("/v1/invoice-details", json=SELLER)
        event = await shared_platform.open_event(key, **TAXED)
        made = await organizer.post(
            f"/v1/events/{event}/registrations",
            json=person(4731) | {"invoice": {}},
            headers={"idempotency-key": key_of(4731)},
        )
        registration = made.json()["registration"]["id"]
        sent = await organizer.post(
            f"/v1/registrations/{registration}/payments",
            json={"amount_minor": 21900},
            headers={"idempotency-key": key_of(4732)},
        )
        assert sent.status_code == 200, sent.text
    where = ("--url", shared_platform.url, "--key", key)
    email = person(4731)["contact"]["email"]
    asked = await veltrix("person", "erase", email, *where, env=shared_platform.environment())
    _, question = await asked.communicate()
    assert "Refund the €100.00 first" in question.decode()
    code, out = await shared_platform.run("person", "erase", email, "--yes", *where)
    assert code == 0, out
    assert f"You still owe {email} €100.00 for {registration}." in out
    assert "invoice PARTY-0001 is kept until " in out
