"""One notice a change and endpoint, whatever the receiver does, and duplicates only where it is unknown."""

from __future__ import annotations

from collections import Counter

import pytest

from tests.support.webhook import receiver as acts
from tests.support.webhook.delivering import delivering
from tests.support.webhook.scenes import Moody, a_receiver, checked, three_people
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.adapters.sqlite import OutreachFile, SqliteNotices
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.notification.notices import NoticeStatus, Wanted

pytestmark = pytest.mark.timeout(300)  # so that this long file begins early
SLOW = [acts.hang, acts.drip(status_line=True)]


@pytest.fixture
async def plain(tmp_path):
    """The same on SQLite alone, for what does not depend on the store."""
    notices = await SqliteNotices.open(tmp_path / "notices.db")
    notification_settings = SqlNotificationSettings(await OutreachFile.open(tmp_path / "outreach.db"))
    yield notices, notification_settings
    await notices.close()
    await notification_settings.close()


@pytest.mark.parametrize("mood", SLOW)
async def test_who_never_answers_is_tried_again(plain, mood):
    """The same for a receiver that takes the body and gives no answer in time."""
    moody = Moody(mood, takes=True)
    async with a_receiver(moody) as receiver, delivering(*plain, timeout_s=2.0) as show:
        await show.endpoint(receiver.url)
        await three_people(show)
        await checked(show, receiver, moody, 5)
        assert await show.unknown() == 10


async def test_a_post_is_the_fact_and_nothing_personal(plain):
    """What arrives is the CloudEvent of the fact, with the notice's id, and without the person."""
    async with a_receiver() as receiver, delivering(*plain) as show:
        await show.endpoint(receiver.url, kinds=frozenset({"registration.confirmed"}))
        await three_people(show)
        found = await show.until_over(3)
        assert {fact["type"] for fact in receiver.facts()} == {"veltrix.registration.confirmed.v1"}
        assert sorted(receiver.ids) == sorted(each.notice.id for each in found)
        text = " ".join(body.decode().lower() for _, body in receiver.requests)
        for word in ("ada", "grace", "example.org", "box", "sealed"):
            assert word not in text
        registration = receiver.facts()[0]["data"]["registration"]
        assert registration["status"] == "confirmed"
        assert registration["url"].endswith(f"/v1/registrations/{registration['id']}")


async def test_dead_letters_go_out_once_the_receiver_is_back(plain):
    """A receiver that says no to the whole schedule leaves dead letters; a replay delivers each once."""
    async with a_receiver(acts.answer(500)) as receiver, delivering(*plain) as show:
        await show.endpoint(receiver.url, kinds=frozenset({"event.created"}))
        await show.stage.event()
        await show.stage.publish()
        (dead,) = await show.until_over(1)
        assert dead.status is NoticeStatus.DEAD
        assert len(receiver.ids) == 10
        receiver.behaviour = acts.accept
        await show.action(AdminActionKind.REPLAY, wanted=Wanted(statuses=frozenset({NoticeStatus.DEAD})))

        async def accepted():
            return (await show.webhooks())[0].status is NoticeStatus.ACCEPTED

        await show.until(accepted)
        assert len(receiver.ids) == 11


async def test_a_ping_arrives_and_is_accounted_for(plain):
    """A ping is posted, signed like any other, and its attempt can be looked up."""
    async with a_receiver() as receiver, delivering(*plain) as show:
        endpoint = await show.endpoint(receiver.url)
        await show.action(AdminActionKind.PING, target=endpoint.id)
        (found,) = await show.until_over(1)
        (fact,) = receiver.facts()
        assert fact["type"] == "veltrix.endpoint.ping.v1"
        assert fact["data"]["endpoint"] == endpoint.id
        assert receiver.ids == [found.notice.id]
        assert receiver.forged == 0
        (row,) = await show.attempts(found)
        assert (row.code, row.outcome) == (204, "accepted")


async def test_each_endpoint_has_a_notice_of_its_own(plain):
    """Two endpoints get each fact once; one that is down does not touch the other."""
    async with (
        a_receiver() as well, a_receiver(acts.answer(503)) as down, delivering(*plain) as show
    ):  # fmt: skip
        await show.endpoint(well.url, "ep_" + "1" * 32)
        await show.endpoint(down.url, "ep_" + "2" * 32)
        await three_people(show)

        async def served():
            found = await show.webhooks(target="ep_" + "1" * 32)
            return len(found) == 5 and {each.status for each in found} == {NoticeStatus.ACCEPTED}

        await show.until(served)
        assert len(well.ids) == len(set(well.ids)) == 5
        assert len({each.notice.id for each in await show.webhooks()}) == 10


async def test_ordered_posts_come_in_the_order_of_the_facts(plain):
    """With `ordered`, a no holds back what comes after it: accepted posts are in the facts' order."""
    accepted = []

    async def every_other(request):
        request_id = request.headers["webhook-id"]
        refusals[request_id] += 1
        if refusals[request_id] == 1:
            return await acts.answer(500)(request)
        accepted.append((await request.json())["id"])
        return await acts.accept(request)

    refusals: Counter[str] = Counter()
    async with a_receiver(every_other) as receiver, delivering(*plain) as show:
        await show.endpoint(receiver.url, ordered=True)
        await three_people(show)
        await show.until_over(5)
    assert accepted == [f"0-{n}" for n in range(1, 6)]
