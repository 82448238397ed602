"""End-to-end tests for messages that an organizer mails to an event's attendees.

A background job queues a message's text, and then batches ("portions") of its recipients, as actions for the
notification service. The harness has an event with three seats.
With `sending=False`, the notification service is not started.
"""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from tests.support.clock import wall_clock
from tests.support.conformance.notice_examples import mails
from tests.support.messaging.harness import MESSAGE_TEXTS, SEND_NOW, MessageHarness, message_harness
from veltrix.domain import limits
from veltrix.foundation.jobs.runner import JobRunner
from veltrix.ports.errors import Unavailable
from veltrix.ports.notification.notices import PlannedNotices

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("frequent_polls")]


async def _has_queued_actions(harness: MessageHarness, actions: int) -> bool:
    return len(await harness.platform.notification_settings.actions(after_seq=0, limit=9)) >= actions


async def _has_delivered_mail(harness: MessageHarness) -> bool:
    return bool(harness.received_texts())


async def _has_processed_actions(harness: MessageHarness, actions: int) -> bool:
    return (await harness.platform.notices.progress()).seq >= actions


@pytest.mark.quick
async def test_message_to_the_waitlist_reaches_each_waiting_person_once():
    """Three people fill the event, and Zoe joins the waitlist twice."""
    async with message_harness() as harness:
        for name in ("Ada", "Bob", "Eve"):
            await harness.register(name)
        await harness.register("Zoe")
        await harness.platform.register(
            harness.event, {"contact": {"name": "Zoe", "email": "zoe@example.org", "locale": "de"},
                           "seats": [{"category": "std"}]}
        )  # fmt: skip
        created = await harness.create_message(to={"status": "waitlisted"}, send=SEND_NOW)
        result = await harness.wait_until_ended(created["message"]["id"])
        assert harness.received_texts().keys() == {"zoe"}
        assert result["deliveries"] == {
            "delivered": 1,
            "refused": 0,
            "suppressed": 0,
            "waiting": 0,
            "unsent": 0,
        }
        assert (result["message"]["status"], result["message"]["people"]) == ("sent", 1)


async def test_message_is_queued_while_another_organizers_mails_are_overdue():
    """The two queued actions are the text and the first batch."""
    async with message_harness(sending=False) as harness:
        await harness.register("Ada")
        await harness.platform.notices.record(0, 0, 0, PlannedNotices(mails("other", "message", 3)))
        await harness.create_message(send=SEND_NOW)
        await harness.until(lambda: _has_queued_actions(harness, 2))


@pytest.mark.quick
async def test_recipients_are_selected_at_send_time(monkeypatch):
    monkeypatch.setattr("veltrix.features.messaging.message_sending.MESSAGE_RECHECK_S", 0.01)
    async with message_harness() as harness:
        ada, _ = await harness.register("Ada"), await harness.register("Bob")
        wall_clock.freeze()
        soon = datetime.now(UTC) + timedelta(seconds=0.1)
        time = soon.isoformat(timespec="milliseconds")
        created = await harness.create_message(send={"when": "at", "time": time})
        assert created["message"]["status"] == "scheduled"
        await harness.platform.organizer.post(f"/v1/registrations/{ada}/cancel")
        await harness.register("Eve")
        wall_clock.resume()
        result = await harness.wait_until_ended(created["message"]["id"])
        assert harness.received_texts().keys() == {"bob", "eve"}
        assert result["message"]["began_at"] >= created["message"]["sends_at"]


async def test_stopping_a_message_suppresses_its_queued_mails(monkeypatch):
    """The two queued actions are the text and a batch of one recipient.

    The second DELETE removes the stopped message.
    """
    monkeypatch.setattr(limits, "MESSAGE_PORTION_MIN", 1)
    monkeypatch.setattr(limits, "MESSAGE_PORTION_MAX", 1)
    async with message_harness(sending=False) as harness:
        for name in ("Ada", "Bob"):
            await harness.register(name)
        created = await harness.create_message(send=SEND_NOW)
        path = f"{harness.path}/{created['message']['id']}"
        await harness.until(lambda: _has_queued_actions(harness, 2))
        assert (await harness.platform.organizer.delete(path)).status_code == 204
        assert (await harness.platform.organizer.get(path)).json()["message"]["status"] == "stopped"
        await harness.notification.start()
        await harness.until(lambda: _has_processed_actions(harness, 2))
        result = await harness.wait_until_ended(created["message"]["id"])
        assert result["deliveries"] == {
            "delivered": 0,
            "refused": 0,
            "suppressed": 1,
            "waiting": 0,
            "unsent": 0,
        }
        assert harness.received_texts() == {}
        assert (await harness.platform.organizer.delete(path)).status_code == 204
        assert (await harness.platform.organizer.get(path)).status_code == 404


async def test_scheduled_message_follows_a_moved_event_and_stops_on_cancellation(monkeypatch):
    monkeypatch.setattr("veltrix.features.messaging.message_sending.MESSAGE_RECHECK_S", 0.01)
    async with message_harness() as harness:
        await harness.register("Ada")
        schedule = {"when": "before_start", "hours": 48}
        created = await harness.create_message(send=schedule)
        assert created["message"]["sends_at"] == "2031-04-29T08:00:00.000Z"
        follow_up = await harness.create_message(send={"when": "after_end", "hours": 1})
        path = f"/v1/events/{harness.event}"
        tomorrow = (datetime.now(UTC) + timedelta(days=1)).date().isoformat()
        new_times = {"starts_at": f"{tomorrow}T22:00", "ends_at": f"{tomorrow}T23:00"}
        assert (await harness.platform.organizer.patch(path, json=new_times)).status_code == 200
        assert (await harness.wait_until_ended(created["message"]["id"]))["deliveries"]["delivered"] == 1
        assert harness.received_texts().keys() == {"ada"}
        await harness.platform.organizer.post(f"{path}/cancel")
        result = await harness.wait_until_ended(follow_up["message"]["id"])
        assert (result["message"]["status"], result["message"]["reason"]) == ("stopped", "cancelled")
        assert len(harness.received_texts()) == 1


async def test_a_cancellation_stops_only_earlier_messages(monkeypatch):
    """A message that was scheduled after the cancellation is sent, even within the same millisecond."""
    monkeypatch.setattr("veltrix.features.messaging.message_sending.MESSAGE_RECHECK_S", 0.01)
    async with message_harness() as harness:
        await harness.register("Ada")
        wall_clock.freeze()
        earlier = await harness.create_message(send={"when": "after_end", "hours": 1})
        await harness.platform.organizer.post(f"/v1/events/{harness.event}/cancel")
        later = await harness.create_message(send=SEND_NOW)
        wall_clock.resume()
        stopped = (await harness.wait_until_ended(earlier["message"]["id"]))["message"]
        assert (stopped["status"], stopped["reason"]) == ("stopped", "cancelled")
        assert (await harness.wait_until_ended(later["message"]["id"]))["message"]["status"] == "sent"


async def test_message_is_marked_stopped_when_its_job_is_stopped_or_fails():
    """The second job fails because the question that selects its recipients is removed."""
    diet = {"version": 1, "questions": [{"key": "diet", "label": "Diet", "kind": "text"}]}
    async with message_harness(sending=False, form=diet) as harness:
        organizer = harness.platform.organizer
        planned = await harness.create_message(send={"when": "before_start", "hours": 1})
        (job,) = (await organizer.get("/v1/jobs")).json()["items"]
        await organizer.delete(f"/v1/jobs/{job['id']}")
        result = (await organizer.get(f"{harness.path}/{planned['message']['id']}")).json()["message"]
        assert (result["status"], result["reason"]) == ("stopped", None)
        wall_clock.freeze()
        soon = (datetime.now(UTC) + timedelta(seconds=0.1)).isoformat(timespec="milliseconds")
        created = await harness.create_message(to={"answer": "diet:"}, send={"when": "at", "time": soon})
        empty_form = {"form": {"version": 2, "questions": []}}
        assert (await organizer.patch(f"/v1/events/{harness.event}", json=empty_form)).status_code == 200
        wall_clock.resume()
        ended = await harness.wait_until_ended(created["message"]["id"])
        assert (ended["message"]["status"], ended["message"]["reason"]) == ("stopped", "failed")


@pytest.mark.quick
async def test_message_can_be_edited_until_it_is_sent():
    async with message_harness() as harness:
        await harness.register("Ada")
        draft = await harness.create_message(to={"status": "waitlisted"})
        assert draft["message"]["status"] == "draft"
        path = f"{harness.path}/{draft['message']['id']}"
        organizer = harness.platform.organizer
        body = {"texts": MESSAGE_TEXTS, "send": SEND_NOW}
        stale = await organizer.put(path, json=body, headers={"if-match": '"7"'})
        assert stale.status_code == 412
        assert (await organizer.put(path, json=body, headers={"if-match": '"1"'})).status_code == 200
        await harness.wait_until_ended(draft["message"]["id"])
        assert harness.received_texts().keys() == {"ada"}
        assert (await organizer.put(path, json=body)).json()["type"].endswith("message_sent")
        assert [item["id"] for item in (await organizer.get(harness.path)).json()["items"]] == [
            draft["message"]["id"]
        ]


async def test_preview_counts_recipients_and_sample_mail_goes_only_to_the_organizer():
    async with message_harness() as harness:
        ada = await harness.register("Ada")
        organizer = harness.platform.organizer
        path = f"/v1/events/{harness.event}/message-preview"
        assert (await organizer.put("/v1/branding", json={"name": "Tea & Co"})).status_code == 200
        preview = (await organizer.post(path, json={"texts": MESSAGE_TEXTS, "registration": ada})).json()
        assert (preview["subject"], preview["registrations"]) == ("News: Party", 1)
        assert "Hello Ada, bring a cup." in preview["text"]
        assert "Tea &amp; Co" in preview["html"]
        link = preview["text"].partition("/r/")[2].split()[0]
        assert (await harness.platform.public.get(f"/v1/registrations/{link}")).status_code == 404
        sample = (await organizer.post(path, json={"texts": MESSAGE_TEXTS, "to": {"status": "held"}})).json()
        assert (sample["registrations"], sample["complete"]) == (0, True)
        assert "Hello Alex Sample" in sample["text"]
        body = {"texts": MESSAGE_TEXTS, "email": "me@example.org"}
        await organizer.post(f"/v1/events/{harness.event}/message-test", json=body)
        await harness.until(lambda: _has_delivered_mail(harness))
        assert harness.received_texts().keys() == {"me"}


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
async def test_invalid_message_is_rejected_with_the_offending_field(body, field):
    async with message_harness(sending=False) as harness:
        problem = await harness.create_message(status=422, **body)
        assert [error["field"] for error in problem["errors"]] == [field]


async def test_data_export_has_messages_and_erasure_deletes_those_with_the_address():
    async with message_harness() as harness:
        organizer = harness.platform.organizer
        await harness.register("Ada")
        with_address = {"en": {"subject": "Hello", "text": "Only for ADA@example.org"}}
        first = await harness.create_message(send=SEND_NOW)
        second = await harness.create_message(texts=with_address, send=SEND_NOW)
        with_similar_addresses = {
            "en": {"subject": "Hello", "text": "Ask grada@example.org.\nOr ada@example.org.uk"}
        }
        third = await harness.create_message(texts=with_similar_addresses, send=SEND_NOW)
        for item in (first, second, third):
            await harness.wait_until_ended(item["message"]["id"])
        report = (await organizer.get("/v1/people/export?email=ada@example.org")).json()
        exported = [item["message"] for item in report["events"][0]["notices"] if item["kind"] == "message"]
        assert len(exported) == 3 and with_address in exported and MESSAGE_TEXTS in exported
        body = {"email": "ada@example.org"}
        erased = await organizer.post(f"/v1/events/{harness.event}/erasures", json=body)
        assert erased.status_code == 200
        remaining = (await organizer.get(harness.path)).json()["items"]
        assert {item["id"] for item in remaining} == {first["message"]["id"], third["message"]["id"]}


async def test_retried_request_creates_one_message():
    async with message_harness() as harness:
        await harness.register("Ada")
        organizer = harness.platform.organizer
        headers = {"idempotency-key": "news-of-today"}
        body = {"texts": MESSAGE_TEXTS, "send": SEND_NOW}
        responses = [await organizer.post(harness.path, json=body, headers=headers) for _ in range(2)]
        assert {response.json()["message"]["id"] for response in responses} == {
            responses[0].headers["location"][-36:]
        }
        other = await organizer.post(harness.path, json={"texts": MESSAGE_TEXTS}, headers=headers)
        assert other.json()["type"].endswith("key_reused")
        await harness.wait_until_ended(responses[0].json()["message"]["id"])
        assert harness.received_texts().keys() == {"ada"}


async def test_sending_resumes_after_a_crash_without_duplicate_mails(monkeypatch):
    monkeypatch.setattr(limits, "MESSAGE_PORTION_MIN", 1)
    monkeypatch.setattr(limits, "MESSAGE_PORTION_MAX", 2)
    save = JobRunner._save_step
    unsaved_steps = []

    async def fail_save_once(self, record, running, due_ms, **options):
        if running.job.done == 3 and not unsaved_steps:
            unsaved_steps.append(record)
            raise Unavailable("the process dies before it saves the step")
        return await save(self, record, running, due_ms, **options)

    monkeypatch.setattr(JobRunner, "_save_step", fail_save_once)
    monkeypatch.setattr(limits, "RETRY_MIN_S", 0.01)
    async with message_harness(pools=[{"key": "main", "capacity": 9}]) as harness:
        names = ["Ada", "Bob", "Cem", "Dan", "Eve"]
        for name in names:
            await harness.register(name)
        created = await harness.create_message(send=SEND_NOW)
        result = await harness.wait_until_ended(created["message"]["id"])
        assert unsaved_steps
        assert list(harness.received_texts()) == [name.lower() for name in names]
        assert result["message"]["people"] == len(names)
