"""One notice a change and endpoint, whatever the receiver does, and duplicates only where it is unknown."""

from __future__ import annotations

import asyncio
from collections import Counter

import pytest

from tests.support.webhook import receiver as acts
from tests.support.webhook.delivering import delivering
from tests.support.webhook.scenes import Moody, a_receiver, checked, three_people
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import TargetState
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.notification.notices import NoticeStatus, Wanted
from veltrix.ports.notification.settings import OnUnknown

pytestmark = pytest.mark.timeout(300)  # so that this long file begins early
CLEAN = [
    acts.answer(500), acts.answer(404), acts.answer(307, location="/"), acts.answer(429, retry_after="7"),
    acts.answer(503, retry_after="Wed, 21 Oct 2099 07:28:00 GMT"),
]  # fmt: skip
LOST = [acts.reset, acts.close_after_body]
ACCEPTING = [acts.half_an_answer, acts.drip(status_line=False)]


@pytest.mark.parametrize("mood", CLEAN)
async def test_a_no_is_tried_again_and_nothing_doubles(stores, mood):
    """A receiver that says no twice gets each fact once: definite answers make no duplicates."""
    moody = Moody(mood, takes=False)
    async with a_receiver(moody) as receiver, delivering(*stores) as show:
        await show.endpoint(receiver.url)
        await three_people(show)
        await checked(show, receiver, moody, 5)
        assert await show.unknown() == 0
        assert set(moody.seen.values()) == {3}
        first = (await show.webhooks())[0]
        assert [row.outcome for row in await show.attempts(first)] == ["not_sent", "not_sent", "accepted"]


@pytest.mark.parametrize("mood", LOST)
async def test_lost_contact_is_counted_and_tried_again(stores, mood):
    """A receiver that breaks off after the body: as many may double as attempts are recorded unknown."""
    moody = Moody(mood, takes=True)
    async with a_receiver(moody) as receiver, delivering(*stores) as show:
        await show.endpoint(receiver.url)
        await three_people(show)
        await checked(show, receiver, moody, 5)
        assert await show.unknown() == 10


@pytest.mark.parametrize("mood", [*ACCEPTING, "endless"])
async def test_an_odd_body_is_accepted_once(stores, mood):
    """Once 200 is read, it is accepted, whatever follows: nothing is sent twice."""
    async with a_receiver() as receiver, delivering(*stores) as show:
        receiver.behaviour = receiver.endless if mood == "endless" else mood
        await show.endpoint(receiver.url)
        await three_people(show)
        found = await show.until_over(5)
        assert {each.status for each in found} == {NoticeStatus.ACCEPTED}
        assert len(receiver.ids) == len(set(receiver.ids)) == 5


async def test_gone_disables_until_enabled(stores):
    """410: that notice is dead, and the others unsent; enabled and replayed, all go out."""
    async with a_receiver(acts.answer(410)) as receiver, delivering(*stores) as show:
        endpoint = await show.endpoint(receiver.url, ordered=True)
        await three_people(show)
        statuses = Counter(each.status for each in await show.until_over(5))
        assert statuses == {NoticeStatus.DEAD: 5}
        assert len(receiver.ids) == 1
        (target,) = await show.notices.targets([endpoint.id])
        assert (target.state, target.why) == (TargetState.DISABLED, "answered 410")
        receiver.behaviour = acts.accept
        await show.action(AdminActionKind.ENABLE, target=endpoint.id)
        await show.action(AdminActionKind.REPLAY, wanted=Wanted(statuses=frozenset({NoticeStatus.DEAD})))

        async def delivered():
            found = await show.webhooks()
            return [each.status for each in found].count(NoticeStatus.ACCEPTED) == 5

        await show.until(delivered)
        assert len(set(receiver.ids)) == 5
        assert len(receiver.ids) == 6, "the one that was answered 410 came again"


async def test_what_is_unknown_waits_where_hold_was_chosen(stores):
    """With `hold`, an unknown attempt is not repeated until an operator releases it, under the same id."""
    async with a_receiver(acts.reset) as receiver, delivering(*stores) as show:
        await show.endpoint(receiver.url, on_unknown=OnUnknown.HOLD, kinds=frozenset({"event.created"}))
        await show.stage.event()
        await show.stage.publish()

        async def held():
            found = await show.webhooks()
            return bool(found) and found[0].held

        await show.until(held)
        show.stage.clock.ms += 10 * 24 * 3_600_000
        assert len(receiver.ids) == 1
        receiver.behaviour = acts.accept
        await show.action(AdminActionKind.RELEASE, wanted=Wanted())
        (found,) = await show.until_over(1)
        assert found.status is NoticeStatus.ACCEPTED
        assert receiver.ids == [found.notice.id] * 2


async def test_a_replay_sends_the_same_id_again(stores):
    """What was accepted can be asked for again by id; the receiver knows it by its id."""
    async with a_receiver() as receiver, delivering(*stores) as show:
        await show.endpoint(receiver.url)
        await three_people(show)
        found = await show.until_over(5)
        again = found[2].notice.id
        receiver.came.clear()
        await show.action(AdminActionKind.REPLAY, wanted=Wanted(ids=(again,)))
        async with asyncio.timeout(30):
            await receiver.came.wait()
        await show.until_over(5)
        assert Counter(receiver.ids)[again] == 2
        assert sum(Counter(receiver.ids).values()) == 6
        assert receiver.requests[-1][1] == next(
            body for headers, body in receiver.requests if headers["webhook-id"] == again
        )


async def test_a_restart_sends_nothing_twice(stores):
    """What was accepted before a restart stays accepted: another process goes on behind it."""
    async with a_receiver() as receiver, delivering(*stores) as show:
        await show.endpoint(receiver.url)
        event = await three_people(show)
        await show.until_over(5)
        await show.stop()
        await show.start()
        await show.stage.register(event, "Mary")
        await show.stage.publish()
        await show.until_over(6)
        assert len(receiver.ids) == len(set(receiver.ids)) == 6


async def test_the_next_in_line_goes_at_once(stores, monkeypatch):
    """Whoever wants an event's facts in order gets each when the one before is over, not at a next look."""
    monkeypatch.setattr(limits, "NOTICE_POLL_S", 3_600.0)
    async with a_receiver() as receiver, delivering(*stores) as show:
        await show.endpoint(receiver.url, ordered=True)
        await three_people(show)
        async with asyncio.timeout(30):
            while len(receiver.ids) < 5:
                receiver.came.clear()
                await receiver.came.wait()
    assert [fact["id"] for fact in receiver.facts()] == [f"0-{n}" for n in range(1, 6)]
