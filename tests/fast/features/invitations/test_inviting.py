"""API tests of previewing, sending and deleting invitations, and of reminding invitees who have not answered.

`inviter` is an organizer with a three-seat event and a fake mailbox. `start_inviting()` starts a sending job,
`invite()` also waits for delivery (to Ada by default), and `invitations()` returns the delivered mails. With
`sending=False`, mails stay queued. A suppression blocks mails to an address. Sleeps take only simulated time.
"""

import asyncio
from unittest.mock import AsyncMock

import pytest

from tests.support.invitations import ADA, GRACE, PAID, InvitingOrganizer, inviting_organizer
from tests.support.notification.mails import parse_mail
from tests.support.outages import advance_hours, in_simulated_time
from tests.support.platform import fast_settings, order_body
from tests.support.registrations.retention import advance_past_event
from veltrix.domain import limits
from veltrix.features.invitations import sending
from veltrix.features.invitations.store import InvitationStore
from veltrix.ports.errors import Unavailable

pytestmark = pytest.mark.extended

NEWS_CONSENT_FORM = {"questions": [{"key": "news", "kind": "permission", "label": "News?"}]}


def guest_addresses(count):
    return "\n".join(f"Guest {number} <guest{number}@example.org>" for number in range(count))


def excluded_by_reason(preview):
    return {group["reason"]: group["examples"] for group in preview["left_out"]}


@in_simulated_time
async def test_preview_lists_excluded_addresses_by_reason_and_sends_nothing():
    async with inviting_organizer() as inviter:
        await inviter.invite(GRACE)
        await inviter.register("Alan")
        await inviter.platform.organizer.post("/v1/suppressions", json={"email": "eve@example.org"})
        addresses = (
            f"{ADA}, ADA+x@example.org, Grace@Example.org, alan@example.org, eve@example.org, bob@\nNiels"
        )
        preview = await inviter.preview(addresses)
        assert preview["people"] == 1
        assert preview["first"] == [{"name": "Ada Lovelace", "email": "ada@example.org"}]
        assert excluded_by_reason(preview) == {
            "repeated": ["ADA+x@example.org"],
            "invited": ["Grace@Example.org"],
            "registered": ["alan@example.org"],
            "suppressed": ["eve@example.org"],
            "invalid": ["bob@", "Niels"],
        }
        assert await inviter.answers() == {"grace": "none"}
        await inviter.invite(addresses)
        assert await inviter.answers() == {"grace": "none", "ada": "none"}
        assert len(inviter.invitations()) == 2


@in_simulated_time
async def test_invitation_mail_has_message_answer_links_and_unsubscribe_headers():
    async with inviting_organizer(windows=[{"closes_at": "2031-04-30T12:00:00Z"}]) as inviter:
        link = await inviter.invite(message="Come <b>early</b>.\n{{ name }}", companions=1, locale="de")
        (mail,) = inviter.invitations()
        assert str(mail.message["subject"]).startswith("Sie sind eingeladen: ")
        text = mail.text.replace("\r\n", "\n")
        assert text.startswith("Sind Sie dabei, Ada Lovelace?\n\nCome <b>early</b>.\n\n{{ name }}\n")
        assert "Come &lt;b&gt;early" in mail.html
        assert f"/i/{link}?lang=de\n" in text
        assert f"/i/{link}?lang=de&answer=no\n" in text
        assert "eine Begleitperson" in mail.text
        assert "Bitte antworten Sie bis" in mail.text
        assert "/tickets" not in mail.text
        assert mail.message["list-unsubscribe-post"] == "List-Unsubscribe=One-Click"
        assert str(mail.message["list-unsubscribe"]).strip("<> ") in mail.text


@in_simulated_time
async def test_unsubscribing_stops_invitations_and_reminders_but_not_tickets():
    async with inviting_organizer() as inviter:
        link = await inviter.invite()
        platform = inviter.platform
        url = str(inviter.invitations()[0].message["list-unsubscribe"]).strip("<> ")
        path = url[url.index("/u/") :]
        other_inviter = InvitingOrganizer(platform, await platform.open_event(slug="other"))
        page = await platform.public.get(path)
        assert "Stop invitations" in page.text
        assert "Stop reminders" not in page.text
        assert (await other_inviter.preview(ADA))["people"] == 1
        assert (await platform.public.post(path, data={"List-Unsubscribe": "One-Click"})).status_code == 200
        assert excluded_by_reason(await other_inviter.preview(ADA)) == {"suppressed": ["ada@example.org"]}
        assert (await inviter.remind())["counts"] == {"sent": 0, "suppressed": 1}
        assert (await inviter.list_invitations())["counts"]["to_remind"] == 0
        await inviter.accept(link)

        async def has_ticket():
            return len(inviter.mailbox.sent) == 2

        await inviter.until(has_ticket)
        assert len(inviter.invitations()) == 1


@in_simulated_time
async def test_a_suppression_also_stops_a_mail_that_is_already_queued():
    async with inviting_organizer(sending=False) as inviter:
        platform = inviter.platform
        job = await inviter.start_inviting(f"{ADA}, {GRACE}")

        async def is_queued():
            return (await inviter.job(job))["status"] == "done"

        await inviter.until(is_queued)
        await platform.organizer.post("/v1/suppressions", json={"email": GRACE, "category": "invitation"})
        await inviter.notification.start()
        await inviter.wait_for_delivery()
        assert [mail.recipient for mail in inviter.mailbox.sent.values()] == ["ada@example.org"]


@in_simulated_time
async def test_people_of_earlier_events_are_invited_only_with_their_consent():
    async with inviting_organizer() as inviter:
        platform = inviter.platform
        earlier = await platform.open_event(
            slug="earlier", form=NEWS_CONSENT_FORM, pools=[{"key": "main", "capacity": 9}]
        )
        for name, agrees in (("Ada", True), ("Bob", False), ("Eve", True), ("Zoe", True)):
            body = order_body(name, answers={"news": agrees})
            body["contact"]["locale"] = "fr"
            assert (await platform.register(earlier, body)).status_code == 201
        await platform.organizer.post(
            "/v1/suppressions", json={"email": "eve@example.org", "category": "message"}
        )
        await platform.organizer.post(f"/v1/events/{earlier}/erasures", json={"email": "zoe@example.org"})
        await inviter.invite("", earlier=[earlier])
        assert await inviter.answers() == {"ada": "none"}
        assert inviter.invitations()[0].message["content-language"] == "fr"
        event_without_consent = await platform.open_event(slug="silent")
        refused = await platform.organizer.post(
            f"{inviter.event_path}/invitations", json={"earlier": [event_without_consent]}
        )
        assert refused.json()["errors"][0]["field"] == "/earlier/0"


@in_simulated_time
async def test_only_unanswered_invitations_are_reminded_at_most_twice(monkeypatch):
    async with inviting_organizer() as inviter:
        await inviter.accept(await inviter.invite())
        await inviter.decline(await inviter.invite("bob@example.org"))
        await inviter.invite(GRACE)
        assert (await inviter.list_invitations())["counts"] == {
            "yes": 1,
            "no": 1,
            "none": 1,
            "unsent": 0,
            "to_remind": 1,
        }
        assert [(await inviter.remind())["total"] for _ in range(2)] == [1, 0]
        monkeypatch.setattr(limits, "INVITATION_REMINDER_GAP_MS", 0)
        assert [(await inviter.remind())["done"] for _ in range(2)] == [1, 0]
        subjects = [str(mail.message["subject"]).partition(" ")[0] for mail in inviter.invitations("grace")]
        assert subjects == ["You’re", "Reminder,", "Reminder,"]
        assert len(inviter.invitations()) == 5


@in_simulated_time
async def test_mails_beyond_the_daily_limit_wait_for_the_next_day(monkeypatch):
    async with inviting_organizer(fast_settings(invitations_per_day=2)) as inviter:
        assert (await inviter.preview(guest_addresses(3)))["left_today"] == 2
        job = await inviter.start_inviting(guest_addresses(3))
        runner = inviter.platform.service.features.jobs.runner

        async def is_waiting():
            state = await inviter.job(job)
            return (state["status"], state["done"]) == ("waiting", 2)

        await inviter.until(is_waiting)
        record = await runner.records.get("acme", job)
        assert record.document.due_ms % limits.DAY_MS == 0
        assert (await inviter.list_invitations())["counts"]["unsent"] == 1
        assert (await inviter.preview(ADA))["left_today"] == 0
        tomorrow_ms = record.document.due_ms + limits.DAY_MS
        monkeypatch.setattr(sending.InvitationQuota, "next_day_ms", lambda _: tomorrow_ms)
        await runner.run_now(record, wait_s=0)
        await inviter.wait_for_job(job)
        assert len(inviter.invitations()) == 3


@in_simulated_time
async def test_retried_job_step_sends_no_duplicate_mails(monkeypatch):
    """The step fails after queueing the mails, as if the process had been killed."""
    update = InvitationStore.update
    failures = [Unavailable("killed")]

    async def failing_once(*arguments):
        if failures:
            raise failures.pop()
        await update(*arguments)

    monkeypatch.setattr(InvitationStore, "update", failing_once)
    async with inviting_organizer() as inviter:
        await inviter.invite(guest_addresses(3))
        assert not failures
        assert sorted(mail.recipient for mail in inviter.mailbox.sent.values()) == [
            f"guest{n}@example.org" for n in range(3)
        ]


@in_simulated_time
async def test_a_list_that_spans_blocks_and_steps_is_sent_paged_and_exported():
    """Invitations are stored in blocks of 250.

    The long list does not fit into Ada's block and starts a new one, so its numbers begin at 251. Grace's
    name looks like a spreadsheet formula, which the export must escape.
    """
    async with inviting_organizer() as inviter:
        await inviter.invite()
        await inviter.invite(guest_addresses(260))
        await inviter.invite("+SUM+A1 <grace@example.org>")
        assert (
            len({mail.recipient for mail in inviter.mailbox.sent.values()})
            == len(inviter.mailbox.sent)
            == 262
        )
        first_page = await inviter.list_invitations(limit=261)
        last_page = await inviter.list_invitations(cursor=first_page["next_cursor"])
        assert [item["number"] for item in first_page["items"] + last_page["items"]] == [
            *range(511, 250, -1),
            1,
        ]
        assert [item["name"] for item in (await inviter.list_invitations(q="LOVE ada"))["items"]] == [
            "Ada Lovelace"
        ]
        assert (await inviter.list_invitations(answer="yes"))["items"] == []
        lines = (
            await inviter.platform.organizer.get(f"{inviter.event_path}/invitation-export")
        ).text.splitlines()
        assert len(lines) == 263
        assert lines[1].startswith("511,'+SUM+A1,grace@example.org,none,,0,")


@in_simulated_time
async def test_request_accepts_at_most_5000_addresses():
    async with inviting_organizer(sending=False) as inviter:
        platform = inviter.platform
        too_many = await platform.organizer.post(
            f"{inviter.event_path}/invitations", json={"addresses": guest_addresses(5_001)}
        )
        assert too_many.json()["errors"][0]["fault"].startswith("has more than 5")
        await inviter.start_inviting(guest_addresses(5_000))
        assert (await inviter.list_invitations(limit=1))["counts"]["none"] == 5_000


@in_simulated_time
async def test_closed_event_rejects_invitations_and_invited_only_event_rejects_series():
    async with inviting_organizer(invited_only=True) as inviter:
        platform = inviter.platform
        series = await platform.organizer.post(
            "/v1/series", json={"event": inviter.event, "rule": "FREQ=WEEKLY;COUNT=2"}
        )
        assert series.json()["errors"][0]["field"] == "/event/invited_only"
        await platform.organizer.post(f"{inviter.event_path}/close")
        refused = await platform.organizer.post(f"{inviter.event_path}/invitations", json={"addresses": ADA})
        assert refused.json()["type"].endswith(":not_open")


@in_simulated_time
async def test_read_only_key_cannot_see_invitation_links():
    """Anybody who has a link can answer on behalf of the invitee."""
    async with inviting_organizer() as inviter:
        await inviter.invite()
        reader = inviter.platform.client(await inviter.platform.new_key("read"))
        assert "/i/" not in (await reader.get(f"{inviter.event_path}/invitations")).text


@in_simulated_time
async def test_unregistered_invitee_is_covered_by_data_export_and_erasure():
    async with inviting_organizer() as inviter:
        platform = inviter.platform
        await inviter.invite(GRACE)
        link = await inviter.invite(message="Dear Countess")
        export = (
            await platform.organizer.get("/v1/people/export", params={"email": "ADA@example.org"})
        ).json()
        assert [
            (event_data["event"], event_data["invitation"]["message"]) for event_data in export["events"]
        ] == [(inviter.event, "Dear Countess")]
        assert len(export["mails"]) == 1
        await platform.organizer.post(f"{inviter.event_path}/erasures", json={"email": "ada@example.org"})
        export = (
            await platform.organizer.get("/v1/people/export", params={"email": "ada@example.org"})
        ).json()
        assert ["invitation" in event_data for event_data in export["events"]] == [False]
        assert export["mails"] == []
        assert (await platform.public.get(f"/v1/invitations/{link}")).status_code == 404
        assert await inviter.answers() == {"grace": "none"}
        assert "Countess" not in repr(
            await platform.service.foundation.stores.invitations.block_of("acme", inviter.event, number=1)
        )


@in_simulated_time
async def test_invitations_are_deleted_only_when_event_deletion_succeeds():
    async with inviting_organizer() as inviter:
        platform = inviter.platform
        runner = inviter.platform.service.features.jobs.runner
        await inviter.invite()
        assert (await platform.organizer.delete(inviter.event_path)).status_code == 409
        (job, _) = await runner.records.page("acme", limit=5)
        await runner.run_now(job, wait_s=10)
        assert await inviter.answers() == {"ada": "none"}
        await platform.organizer.post(f"{inviter.event_path}/cancel")
        assert (await platform.organizer.delete(inviter.event_path)).status_code == 204

        async def is_gone():
            return not await platform.service.foundation.stores.invitations.last_number("acme", inviter.event)

        await inviter.until(is_gone)
        assert [
            action.payload for action in await platform.notification_settings.actions(after_seq=0, limit=10)
        ] == [b""]


@in_simulated_time
async def test_waiting_mails_are_not_sent_once_registration_is_over():
    async with inviting_organizer(fast_settings(invitations_per_day=1)) as inviter:
        job = await inviter.start_inviting(guest_addresses(2))
        await asyncio.sleep(10)
        closed_window = {"windows": [{"closes_at": "2020-01-01T00:00:00Z"}]}
        assert (await inviter.platform.organizer.patch(inviter.event_path, json=closed_window)).is_success
        await advance_hours(hours=25)
        assert ((await inviter.job(job))["status"], len(inviter.invitations())) == ("done", 1)


@in_simulated_time
async def test_reminder_job_sends_no_second_mail_for_a_still_unsent_invitation():
    async with inviting_organizer(fast_settings(invitations_per_day=2)) as inviter:
        await inviter.invite()
        await inviter.accept(await inviter.invite(GRACE), "Grace")
        jobs = [await inviter.start_inviting("bob@example.org")]
        jobs.append(
            (await inviter.platform.organizer.post(f"{inviter.event_path}/invitation-reminders")).json()["id"]
        )
        await asyncio.sleep(10)
        await advance_hours(hours=50)
        for job in jobs:
            await inviter.wait_for_job(job)
        assert (len(inviter.invitations("ada")), len(inviter.invitations("bob"))) == (2, 1)


@in_simulated_time
async def test_a_request_that_failed_after_starting_its_job_can_be_repeated(monkeypatch):
    async with inviting_organizer() as inviter:
        request = {"json": {"addresses": ADA}, "headers": {"idempotency-key": "once"}}
        with monkeypatch.context() as patch:
            patch.setattr(InvitationStore, "add", AsyncMock(side_effect=Unavailable("down")))
            assert (
                await inviter.platform.organizer.post(f"{inviter.event_path}/invitations", **request)
            ).status_code == 503
        await asyncio.sleep(2 * limits.INVITATION_JOB_DELAY_MS / 1000)
        await inviter.wait_for_job(
            (await inviter.platform.organizer.post(f"{inviter.event_path}/invitations", **request)).json()[
                "id"
            ]
        )
        assert len(inviter.invitations()) == 1


@in_simulated_time
async def test_invitation_shows_host_price_and_deadline_and_reminder_is_marked():
    async with inviting_organizer(**PAID) as inviter:
        await inviter.invite(host="Mary", answer_by="2031-04-30", message="Do come.")
        await inviter.remind()
        first, reminder = inviter.invitations()
        assert str(first.message["subject"]).startswith("Mary invites you: ")
        for words in ("– Mary", "€65", "Please answer by", "30 April"):
            assert words in first.text.replace("\N{NO-BREAK SPACE}", " ")
        assert ["We haven’t had your answer yet." in mail.text for mail in (first, reminder)] == [False, True]


@in_simulated_time
async def test_event_cancellation_is_mailed_to_invitees_who_have_not_answered():
    """The daily limit does not apply.

    Grace declined and Eve's invitation was never sent, so neither gets a mail.
    """
    async with inviting_organizer(fast_settings(invitations_per_day=3)) as inviter:
        await inviter.decline(await inviter.invite(GRACE))
        await inviter.accept(await inviter.invite("Bob <bob@example.org>"), "Bob")
        await inviter.invite()
        await inviter.start_inviting("eve@example.org")
        await inviter.platform.organizer.post(f"{inviter.event_path}/cancel")
        await asyncio.sleep(60)
        mails = [(mail.recipient, parse_mail(mail.content).message) for mail in inviter.mailbox.sent.values()]
        cancelled = [to for to, message in mails if str(message["subject"]).startswith("Cancelled")]
        assert sorted(cancelled) == ["ada@example.org", "bob@example.org"]


@in_simulated_time
async def test_invitations_are_deleted_when_answer_retention_ends():
    async with inviting_organizer(answers_kept_days=1) as inviter:
        link = await inviter.invite()
        await advance_past_event(inviter.platform, days=2)
        await inviter.platform.service.features.answer_deletion.start_due_jobs()
        await asyncio.sleep(15)
        assert await inviter.answers() == {}
        assert (await inviter.platform.public.get(f"/i/{link}")).status_code == 404


@in_simulated_time
async def test_sending_pauses_during_a_registration_rush_for_another_event():
    """Jobs pause while many requests await a decision. Stopping the processor keeps the requests waiting."""
    async with inviting_organizer(sending=False) as inviter:
        platform = inviter.platform
        gateway = platform.service.foundation.submitter.gateway
        other_event = await platform.open_event(slug="other")
        await platform.stop_processing()
        orders = [
            asyncio.create_task(platform.register(other_event, order_body(f"P{number}")))
            for number in range(limits.RUSH_OPEN_REQUESTS)
        ]
        while gateway.waiting_requests < len(orders):  # noqa: ASYNC110 - no event signals the number of requests
            await asyncio.sleep(0.01)
        job = await inviter.start_inviting(guest_addresses(5_000))
        await asyncio.sleep(limits.RUSH_YIELD_MAX_S / 2)
        assert (await inviter.job(job))["status"] == "running"
        assert (await inviter.job(job))["done"] == 0
        await platform.start_processing()
        assert {order.status_code for order in await asyncio.gather(*orders)} == {201, 409}

        async def has_begun():
            return (await inviter.job(job))["done"] > 0

        await inviter.until(has_begun)


@in_simulated_time
async def test_preview_lists_doubtful_entries_first_and_every_excluded_address():
    async with inviting_organizer() as inviter:
        preview = await inviter.preview(
            f"{guest_addresses(30)}\nBob King, Sales <bob@example.org>\nada@gmial.com" + "\nx@" * 25
        )
        assert preview["first"][:2] == [
            {"name": "", "email": "bob@example.org", "is_name_doubtful": True},
            {"name": "", "email": "ada@gmial.com", "suggested_email": "ada@gmail.com"},
        ]
        assert len(preview["left_out"][0]["examples"]) == 25
