"""Reads everything that a person or a program can read. The installation records the responses."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator
from functools import cache
from operator import itemgetter

from tests.support.filling.platform import Example
from tests.support.growth.pages import PageSampler
from tests.support.money_stories.player import Player
from tests.support.platform import Platform
from tests.support.released.questions import Json, get_operations, listed_examples, questions_for
from tests.support.twins.installation import Installation

STATIC = ("/docs", "/openapi")
"""The manual and the API's description are large, and show no data."""


@cache
def api_operations() -> dict[str, Json]:
    return get_operations(Platform().service.description)


async def subscribe(installation: Installation) -> None:
    """Ask for all webhooks, and add an owner, who gets the mails about tasks."""
    api, organizer = installation.remote.api, installation.organizer
    await api(organizer, "POST", "/v1/endpoints", {"url": "https://hooks.example.org/"})
    await api(
        organizer, "POST", "/v1/members", {"name": "Olga", "email": "olga@example.org", "role": "owner"}
    )


async def read_cached(player: Player) -> None:
    """Read what is served from caches, so that the next step has to update them."""
    await player.read("/v1/tasks")
    for event in player.events[:1]:
        await player.request(None, "GET", f"/v1/events/{event.id}/report")
        await player.transport.request("GET", f"/e/{event.id}", {}, b"")


async def read_everything(installation: Installation, player: Player) -> None:
    remote = installation.remote
    for month in player.months():
        await player.export_accounting(month)
    if "owner" not in remote.users:
        await remote.sign_in_new_member(
            installation.organizer, "owner", name="Otto", email="otto@example.org", role="owner"
        )
    await player.settle()
    await _call_operations(installation, player)
    remote.read_later("owner", "/console")
    await PageSampler(installation.platform.registration.app.paths, skipped=STATIC).open_all(remote)
    await player.settle()


async def _call_operations(installation: Installation, player: Player) -> None:
    remote, organizer = installation.remote, installation.organizer
    recorded = len(installation.outputs)
    # Timestamps decide which notices are listed as the newest.
    examples = [each async for each in listed_examples(remote, organizer) if "notice" not in each.values]
    examples += [example async for example in _story_examples(player)]
    del installation.outputs[recorded:]  # these lists are read again in full
    operations = api_operations()
    for who, path in dict.fromkeys((each.who, each.path) for each in questions_for(operations, examples)):
        await installation.request("GET", path, remote.users.get(who, {}), b"")


async def _story_examples(player: Player) -> AsyncIterator[Example]:
    """Yield the parameters that `listed_examples` lacks."""
    organizer, first = player.transport.organizer, {"event": player.events[0].id}
    yield Example(organizer, first, with_documents=True)
    event = await player.read(f"/v1/events/{first['event']}")
    if event.get("series"):
        yield Example("", {"organizer": organizer, "series": event["series"]})
    for day in (event.get("days") or ())[-1:]:
        yield Example(organizer, first | {"day": day["key"]})
    for channel in ("email", "webhook"):
        notices = (await player.read(f"/v1/notices?channel={channel}&limit=500"))["items"]
        kinds = Counter(notice["kind"] for notice in notices)
        for notice in sorted(notices, key=itemgetter("kind")):
            if kinds[notice["kind"]] == 1:
                yield Example(organizer, {"notice": notice["id"]})
    for payout in (await player.read("/v1/payouts"))["items"]:
        yield Example(organizer, {"payout": payout["id"]})
    for person in player.world.people:
        yield Example(organizer, {"email": person.addresses[-1]})
        for link in person.links:
            yield Example("", {"ref": link})
