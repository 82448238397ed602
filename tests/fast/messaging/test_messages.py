"""Messages that an organizer writes to people of an event, from the request to the mail."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from tests.support.clock import wall_clock
from tests.support.house import a_house
from tests.support.messaging.office import NOW, WORDS, Office, an_office
from veltrix.domain import limits
from veltrix.jobs.runner import JobRunner
from veltrix.ports.errors import Unavailable

pytestmark = pytest.mark.usefixtures("frequent_polls")


async def _given(office: Office, actions: int) -> bool:
    """Whether notification was given so many admin actions."""
    return len(await office.house.notification_settings.actions(0, 9)) >= actions


async def _arrived(office: Office) -> bool:
    """Whether a message arrived."""
    return bool(office.told())


async def _carried_out(office: Office, actions: int) -> bool:
    """Whether it carried so many out."""
    return (await office.house.notices.progress()).seq >= actions


async def test_a_message_reaches_its_group_once():
    """The people on the waitlist get it in their language, each once, and nobody else does."""
    async with an_office() as office:
        for name in ("Ada", "Bob", "Eve"):
            await office.register(name)
        await office.register("Zoe")
        await office.house.register(
            office.event, {"contact": {"name": "Zoe", "email": "zoe@example.org", "locale": "de"},
                           "seats": [{"category": "std"}]}
        )  # fmt: skip
        made = await office.write(to={"status": "waitlisted"}, send=NOW)
        found = await office.ended(made["message"]["id"])
        assert office.told().keys() == {"zoe"}
        assert found["deliveries"] == {
            "delivered": 1,
            "refused": 0,
            "suppressed": 0,
            "waiting": 0,
            "unsent": 0,
        }
        assert (found["message"]["status"], found["message"]["people"]) == ("sent", 1)


async def test_a_message_chooses_its_people_when_it_is_sent(monkeypatch):
    """Whoever left the group by then gets nothing, and whoever came does."""
    monkeypatch.setattr(limits, "MESSAGE_LOOK_S", 0.01)
    async with an_office() as office:
        ada, _ = await office.register("Ada"), await office.register("Bob")
        wall_clock.freeze()
        soon = datetime.now(UTC) + timedelta(seconds=0.1)
        time = soon.isoformat(timespec="milliseconds")
        made = await office.write(send={"when": "at", "time": time})
        assert made["message"]["status"] == "scheduled"
        await office.house.organizer.post(f"/v1/registrations/{ada}/cancel")
        await office.register("Eve")
        wall_clock.resume()
        found = await office.ended(made["message"]["id"])
        assert office.told().keys() == {"bob", "eve"}
        assert found["message"]["began_at"] >= made["message"]["sends_at"]


async def test_a_message_is_stopped_while_it_is_being_sent(monkeypatch):
    """Mails that are not sent yet never are, also those that notification already has."""
    monkeypatch.setattr(limits, "MESSAGE_PORTION_MIN", 1)
    monkeypatch.setattr(limits, "MESSAGE_PORTION_MAX", 1)
    async with an_office(sending=False) as office:
        for name in ("Ada", "Bob"):
            await office.register(name)
        made = await office.write(send=NOW)
        path = f"{office.path}/{made['message']['id']}"
        await office.until(lambda: _given(office, 2))
        assert (await office.house.organizer.delete(path)).status_code == 204
        assert (await office.house.organizer.get(path)).json()["message"]["status"] == "stopped"
        await office.notification.start()
        await office.until(lambda: _carried_out(office, 2))
        found = await office.ended(made["message"]["id"])
        assert found["deliveries"] == {
            "delivered": 0,
            "refused": 0,
            "suppressed": 1,
            "waiting": 0,
            "unsent": 0,
        }
        assert office.told() == {}
        assert (await office.house.organizer.delete(path)).status_code == 204
        assert (await office.house.organizer.get(path)).status_code == 404


async def test_a_message_moves_with_its_event(monkeypatch):
    """One that is due before the start is sent when the event is moved to an earlier day, and never after the
    start. One for a cancelled event is not sent."""
    monkeypatch.setattr(limits, "MESSAGE_LOOK_S", 0.01)
    async with an_office() as office:
        await office.register("Ada")
        before = {"when": "before_start", "hours": 48}
        made = await office.write(send=before)
        assert made["message"]["sends_at"] == "2031-04-29T08:00:00.000Z"
        later = await office.write(send={"when": "after_end", "hours": 1})
        path = f"/v1/events/{office.event}"
        tomorrow = (datetime.now(UTC) + timedelta(days=1)).date().isoformat()
        moved = {"starts_at": f"{tomorrow}T22:00", "ends_at": f"{tomorrow}T23:00"}
        assert (await office.house.organizer.patch(path, json=moved)).status_code == 200
        assert (await office.ended(made["message"]["id"]))["deliveries"]["delivered"] == 1
        assert office.told().keys() == {"ada"}
        await office.house.organizer.post(f"{path}/cancel")
        found = await office.ended(later["message"]["id"])
        assert (found["message"]["status"], found["message"]["reason"]) == ("stopped", "cancelled")
        assert len(office.told()) == 1


async def test_a_cancellation_stops_only_earlier_messages(monkeypatch):
    """A message that was scheduled after the cancellation is sent, even within the same millisecond."""
    monkeypatch.setattr(limits, "MESSAGE_LOOK_S", 0.01)
    async with an_office() as office:
        await office.register("Ada")
        wall_clock.freeze()
        earlier = await office.write(send={"when": "after_end", "hours": 1})
        await office.house.organizer.post(f"/v1/events/{office.event}/cancel")
        later = await office.write(send=NOW)
        wall_clock.resume()
        stopped = (await office.ended(earlier["message"]["id"]))["message"]
        assert (stopped["status"], stopped["reason"]) == ("stopped", "cancelled")
        assert (await office.ended(later["message"]["id"]))["message"]["status"] == "sent"


async def test_a_message_whose_job_ended_says_so():
    """Somebody stopped the job, or the question whose answer chose the people was removed."""
    diet = {"version": 1, "questions": [{"key": "diet", "label": "Diet", "kind": "text"}]}
    async with an_office(sending=False, form=diet) as office:
        organizer = office.house.organizer
        planned = await office.write(send={"when": "before_start", "hours": 1})
        (job,) = (await organizer.get("/v1/jobs")).json()["items"]
        await organizer.delete(f"/v1/jobs/{job['id']}")
        found = (await organizer.get(f"{office.path}/{planned['message']['id']}")).json()["message"]
        assert (found["status"], found["reason"]) == ("stopped", None)
        wall_clock.freeze()
        soon = (datetime.now(UTC) + timedelta(seconds=0.1)).isoformat(timespec="milliseconds")
        made = await office.write(to={"answer": "diet:"}, send={"when": "at", "time": soon})
        nothing = {"form": {"version": 2, "questions": []}}
        assert (await organizer.patch(f"/v1/events/{office.event}", json=nothing)).status_code == 200
        wall_clock.resume()
        ended = await office.ended(made["message"]["id"])
        assert (ended["message"]["status"], ended["message"]["reason"]) == ("stopped", "failed")


async def test_a_message_is_changed_until_it_is_sent():
    """A draft is sent when it gets a time, once. What somebody else changed meanwhile is not overwritten."""
    async with an_office() as office:
        await office.register("Ada")
        draft = await office.write(to={"status": "waitlisted"})
        assert draft["message"]["status"] == "draft"
        path = f"{office.path}/{draft['message']['id']}"
        organizer, body = office.house.organizer, {"texts": WORDS, "send": NOW}
        stale = await organizer.put(path, json=body, headers={"if-match": '"7"'})
        assert stale.status_code == 412
        assert (await organizer.put(path, json=body, headers={"if-match": '"1"'})).status_code == 200
        await office.ended(draft["message"]["id"])
        assert office.told().keys() == {"ada"}
        assert (await organizer.put(path, json=body)).json()["type"].endswith("message_sent")
        assert [each["id"] for each in (await organizer.get(office.path)).json()["items"]] == [
            draft["message"]["id"]
        ]


async def test_a_preview_shows_one_person_and_counts_the_group():
    """With their name, and with links that open nothing. A test mail goes to the organizer only."""
    async with an_office() as office:
        ada = await office.register("Ada")
        organizer, path = office.house.organizer, f"/v1/events/{office.event}/message-preview"
        assert (await organizer.put("/v1/branding", json={"name": "Tea & Co"})).status_code == 200
        shown = (await organizer.post(path, json={"texts": WORDS, "registration": ada})).json()
        assert (shown["subject"], shown["registrations"]) == ("News: Party", 1)
        assert "Hello Ada, bring a cup." in shown["text"]
        assert "Tea &amp; Co" in shown["html"]
        link = shown["text"].partition("/r/")[2].split()[0]
        assert (await office.house.public.get(f"/v1/registrations/{link}")).status_code == 404
        sample = (await organizer.post(path, json={"texts": WORDS, "to": {"status": "held"}})).json()
        assert (sample["registrations"], sample["complete"]) == (0, True)
        assert "Hello Alex Sample" in sample["text"]
        asked = {"texts": WORDS, "email": "me@example.org"}
        await organizer.post(f"/v1/events/{office.event}/message-test", json=asked)
        await office.until(lambda: _arrived(office))
        assert office.told().keys() == {"me"}


@pytest.mark.parametrize(
    ("body", "field"),
    [
        ({"texts": {}}, "/texts"),
        ({"texts": {"en": {"subject": " ", "text": "x"}}}, "/texts/en/subject"),
        ({"texts": {"en": {"subject": "x", "text": "{{ nme }}"}}}, "/texts/en/text"),
        ({"texts": {"?": {"subject": "x", "text": "y"}}}, "/texts/?"),
        ({"to": {"status": "late"}}, "/to/status"),
        ({"to": {"colour": "red"}}, "/to/colour"),
        ({"send": {"when": "at"}}, "/send/time"),
        ({"send": {"when": "at", "time": "2020-01-01T00:00:00Z"}}, "/send/time"),
        ({"send": {"when": "before_start"}}, "/send/hours"),
    ],
)
async def test_mistakes_in_a_message_are_named(body, field):
    """The answer names the field, so that a form can show the mistake there."""
    async with an_office(sending=False) as office:
        answer = await office.write(422, **body)
        assert [each["field"] for each in answer["errors"]] == [field]


async def test_messages_are_part_of_a_persons_data():
    """Their report has what was written to them. Erasing them deletes messages that name their address."""
    async with an_office() as office:
        organizer = office.house.organizer
        await office.register("Ada")
        named = {"en": {"subject": "Hello", "text": "Only for ADA@example.org"}}
        first = await office.write(send=NOW)
        second = await office.write(texts=named, send=NOW)
        others = {"en": {"subject": "Hello", "text": "Ask grada@example.org.\nOr ada@example.org.uk"}}
        third = await office.write(texts=others, send=NOW)
        for each in (first, second, third):
            await office.ended(each["message"]["id"])
        report = (await organizer.get("/v1/people/export?email=ada@example.org")).json()
        kept = [each["message"] for each in report["events"][0]["notices"] if each["kind"] == "message"]
        assert len(kept) == 3 and named in kept and WORDS in kept
        body = {"email": "ada@example.org"}
        erased = await organizer.post(f"/v1/events/{office.event}/erasures", json=body)
        assert erased.status_code == 200
        left = (await organizer.get(office.path)).json()["items"]
        assert {each["id"] for each in left} == {first["message"]["id"], third["message"]["id"]}


async def test_a_repeated_request_writes_one_message():
    """With the same Idempotency-Key. Another message under that key is refused."""
    async with an_office() as office:
        await office.register("Ada")
        organizer, headers = office.house.organizer, {"idempotency-key": "news-of-today"}
        body = {"texts": WORDS, "send": NOW}
        made = [await organizer.post(office.path, json=body, headers=headers) for _ in range(2)]
        assert {each.json()["message"]["id"] for each in made} == {made[0].headers["location"][-36:]}
        other = await organizer.post(office.path, json={"texts": WORDS}, headers=headers)
        assert other.json()["type"].endswith("key_reused")
        await office.ended(made[0].json()["message"]["id"])
        assert office.told().keys() == {"ada"}


async def test_a_message_goes_on_where_it_was(monkeypatch):
    """In portions, in order of arrival. A step that was not saved is repeated; nobody gets a second mail."""
    monkeypatch.setattr(limits, "MESSAGE_PORTION_MIN", 1)
    monkeypatch.setattr(limits, "MESSAGE_PORTION_MAX", 2)
    save, lost = JobRunner._save_step, []

    async def dies(self, record, running, due_ms, *, last):
        if running.job.done == 3 and not lost:
            lost.append(record)
            raise Unavailable("the process dies before it saves the step")
        return await save(self, record, running, due_ms, last=last)

    monkeypatch.setattr(JobRunner, "_save_step", dies)
    monkeypatch.setattr(limits, "RETRY_MIN_S", 0.01)
    async with an_office(pools=[{"key": "main", "capacity": 9}]) as office:
        names = ["Ada", "Bob", "Cem", "Dan", "Eve"]
        for name in names:
            await office.register(name)
        made = await office.write(send=NOW)
        found = await office.ended(made["message"]["id"])
        assert lost
        assert list(office.told()) == [name.lower() for name in names]
        assert found["message"]["people"] == len(names)


async def test_under_a_pin_a_message_has_no_recipients_that_the_last_release_would_refuse(monkeypatch):
    """After a rollback, release 0.7.0 sends it."""
    async with a_house(rules_version=10) as house:
        path = f"/v1/events/{await house.open_event()}/messages"
        monkeypatch.setattr(limits, "RULES_ADOPTION_WAIT_S", 0)
        for to, is_stored in (
            ({"status": "confirmed"}, True),
            ({"status": "entered"}, False),
            ({"suspicious": "true"}, False),
        ):
            body = {"to": to, "texts": WORDS}
            answer = await house.organizer.post(path, json=body)
            assert answer.status_code == (201 if is_stored else 503), answer.text
