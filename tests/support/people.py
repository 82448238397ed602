"""Reads and erases the people of a whole organization."""

import asyncio
from itertools import count
from unittest.mock import patch

from tests.support.payments.shop import eventually
from tests.support.platform import order_body
from veltrix.domain.facts import FactKind
from veltrix.domain.identifiers import partition_of
from veltrix.features.privacy.erasures import ErasureOperations
from veltrix.foundation.web.problems import Problem

PAID = {
    "categories": [{"key": "std", "title": "Evening", "price": {"amount_minor": 1800, "currency": "EUR"}}],
    "payment": {"at_door": True},
}


async def place_order(platform, event, name="Ada", **changes):
    response = await platform.register(event, order_body(name, **changes))
    assert response.status_code == 201, response.text
    return response.json()["registration"]


def ticket_for(name, email=None):
    attendee = {"name": name} if email is None else {"name": name, "email": email}
    return {"category": "std", "attendee": attendee}


async def list_people(platform, q="", **query):
    response = await platform.organizer.get("/v1/people", params={"q": q, **query})
    assert response.status_code == 200, response.text
    return response.json()


async def found_names(platform, q=""):
    return sorted(person["name"] for person in (await list_people(platform, q))["items"])


async def read_person(platform, email="ada@example.org"):
    response = await platform.organizer.get("/v1/people/profile", params={"email": email})
    assert response.status_code == 200, response.text
    return response.json()


async def erase_everywhere(platform, email="ada@example.org"):
    """Erase a person, and return the finished job."""
    started = await platform.organizer.post("/v1/people/erasures", json={"email": email})
    assert started.status_code == 201, started.text

    async def read_job():
        return (await platform.organizer.get(started.headers["location"])).json()

    async def is_done():
        return (await read_job())["status"] == "done"

    await eventually(is_done)
    await asyncio.sleep(1)  # the keys are destroyed a moment later
    return await read_job()


def interrupted_erasure(failing_erasure):
    """Patch in an outage just before the `ErasePerson` command with this number, counted from 1."""
    numbers, build = count(1), ErasureOperations._build_erasure_command

    async def build_or_fail(*arguments):
        if next(numbers) == failing_erasure:
            raise Problem("unavailable").retry_after(1)
        return await build(*arguments)

    return patch.object(ErasureOperations, "_build_erasure_command", build_or_fail)


async def events_with_erasure(platform, events):
    """Return those of the events in which somebody's keys were destroyed."""
    facts = [
        numbered.fact
        for partition in set(map(partition_of, events))
        for numbered in await platform.ledger.facts(partition, after_seq=0, limit=1000)
    ]
    return {fact.event for fact in facts if fact.kind is FactKind.PERSON_ERASED} & set(events)
