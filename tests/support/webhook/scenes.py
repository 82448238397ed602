"""Receivers and registrations for tests of webhook delivery."""

from __future__ import annotations

from collections import Counter
from functools import partial

from tests.support.webhook import receiver as acts
from tests.support.webhook.receiver import a_receiver as receiver_in_real_time
from veltrix.ports.notification.notices import NoticeStatus

PEOPLE = ("Ada", "Grace", "Edith")


a_receiver = partial(receiver_in_real_time, made_up_time=True)


class Moody:
    """Misbehaves twice with each post, then accepts; counts what it may have taken."""

    def __init__(self, mood, takes: bool) -> None:
        self.mood = mood
        self.takes = takes
        self.seen: Counter[str] = Counter()
        self.taken: Counter[str] = Counter()

    async def __call__(self, request):
        """Behave."""
        name = request.headers["webhook-id"]
        self.seen[name] += 1
        if self.seen[name] > 2:
            self.taken[name] += 1
            return await acts.accept(request)
        self.taken[name] += self.takes
        return await self.mood(request)


async def three_people(show):
    """An event and three registrations, published: five facts."""
    event = await show.stage.event()
    for name in PEOPLE:
        await show.stage.register(event, name)
    await show.stage.publish()
    return event


async def checked(show, receiver, moody, facts):
    """What must hold afterwards: one accepted notice a fact, and no more duplicates than unknowns."""
    found = await show.until_over(facts)
    assert [each.status for each in found] == [NoticeStatus.ACCEPTED] * facts
    assert [(each.notice.partition, each.notice.seq) for each in found] == [(0, n + 1) for n in range(facts)]
    assert receiver.forged == 0
    assert set(moody.taken) == {each.notice.id for each in found}
    duplicates = sum(count - 1 for count in moody.taken.values())
    assert duplicates <= await show.unknown()
    told = {fact["id"]: fact["type"] for fact in receiver.facts()}
    assert sorted(told) == [f"0-{n + 1}" for n in range(facts)]
