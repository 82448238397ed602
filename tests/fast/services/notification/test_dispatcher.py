"""Tests for the dispatcher, which claims due notices (queued mails) under a lease, sends them and records
each outcome.

The harness runs real commands, stores their facts in an in-memory ledger, and announces them with
`publish()`. `new_process()` builds a notification process: `plan()` turns facts into notices, `dispatch()`
sends them, and `run()` does both. `only_notice()` returns (notice, status, attempts, detail). A dead notice
has failed for good.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.manual_clock import ManualClock
from tests.support.notification.harness import NotificationHarness, SeededRandomBytes, event_spec
from tests.support.notification.mails import parse_mail
from veltrix.adapters.memory import MemoryMailbox, MemoryNotices
from veltrix.domain import limits
from veltrix.domain.commands import Actor, Cancel, CancelEvent, ChangeEvent, ExpireHold, Move
from veltrix.domain.events.event import Holds, PoolSpec
from veltrix.observability.logging import captured
from veltrix.ports.errors import Unavailable
from veltrix.ports.notification.channel import Attempt, Mail, SendOutcome
from veltrix.ports.notification.notices import BOOKED_TOGETHER, NoticeStatus, PlannedNotices
from veltrix.services.notification import metrics, retry
from veltrix.services.notification.dispatcher import NOTICE_APART_MAX_S
from veltrix.services.notification.retry import delay_ms
from veltrix.services.notification.shared_clock import SharedClock


class RecordingMeters:
    def __init__(self) -> None:
        self.outcomes: list[str] = []
        self.delays_s: list[float] = []
        self.counts: list[tuple[dict[str, int], float]] = []

    def planned(self, kind: str, notices: int) -> None:
        """Ignore planning metrics."""

    def attempted(self, channel: str, outcome: str, seconds: float) -> None:
        self.outcomes.append(str(outcome))

    def delivered(self, seconds: float) -> None:
        self.delays_s.append(seconds)

    def notices(self, by_status, oldest_pending_s) -> None:
        self.counts.append((dict(by_status), oldest_pending_s))


@pytest.fixture
async def harness():
    return await NotificationHarness().begin()


async def notice_status(harness, registration) -> NoticeStatus:
    """Return the status of the registration's only notice."""
    _, status, _, _ = await harness.only_notice(registration)
    return status


async def test_mail_is_sent_in_the_recipients_language_and_measured(harness):
    meters = RecordingMeters()
    event = await harness.event()
    jo = await harness.register(event, "Jo", locale="de")
    await harness.publish()
    harness.clock.ms += 1_500
    await harness.new_process(metrics=meters).run()
    [mail] = harness.mails()
    assert mail.recipient == "jo@example.org"
    assert mail.sender == "no-reply@tickets.example"
    parsed = parse_mail(mail.content)
    assert parsed.message["subject"] == "Sie sind angemeldet: Herbsttagung & Messe"
    notice, status, attempts, _ = await harness.only_notice(jo)
    assert notice.id == mail.notice
    assert status == NoticeStatus.ACCEPTED
    assert attempts == 1
    assert meters.outcomes == ["accepted"]
    assert meters.delays_s == [1.5]


async def test_many_notices_are_sent_once_in_throttled_batches(harness):
    throttle_calls = 0

    async def throttle() -> None:
        nonlocal throttle_calls
        throttle_calls += 1

    event = await harness.event(event_spec(pools=(PoolSpec("main", capacity=500),)))
    for number in range(200):
        await harness.register(event, f"P{number}")
    await harness.publish()
    await harness.new_process(throttle=throttle).run()
    assert isinstance(harness.mailbox, MemoryMailbox)
    assert len(harness.mailbox.tries) == len(harness.mailbox.sent) == 200
    assert throttle_calls >= 200 / limits.NOTICE_CHUNK
    assert (await harness.notices.counts())[NoticeStatus.ACCEPTED] == 200


@pytest.mark.parametrize("outcome", [SendOutcome.NOT_SENT, SendOutcome.UNKNOWN])
async def test_unsent_or_unknown_mail_is_retried_after_the_scheduled_delay(harness, outcome):
    meters = RecordingMeters()
    harness.mailbox.script(outcome)
    event = await harness.event()
    ada = await harness.register(event)
    await harness.publish()
    process = harness.new_process(metrics=meters)
    await process.run()
    _, status, attempts, _ = await harness.only_notice(ada)
    expected_status = NoticeStatus.UNKNOWN if outcome is SendOutcome.UNKNOWN else NoticeStatus.PENDING
    assert (status, attempts) == (expected_status, 1)
    harness.clock.ms += round(limits.MAIL_RETRY_S[1] * (1 - retry.MAIL_RETRY_JITTER) * 1000) - 1
    await process.dispatch()
    assert len(harness.mailbox.tries) == 1
    harness.clock.ms += round(limits.MAIL_RETRY_S[1] * 2 * retry.MAIL_RETRY_JITTER * 1000) + 1
    await process.dispatch()
    first, second = harness.mailbox.tries
    assert first == second
    assert await notice_status(harness, ada) is NoticeStatus.ACCEPTED
    assert meters.outcomes == [str(outcome), "accepted"]


async def test_refused_mail_is_not_retried(harness):
    harness.mailbox.script(Attempt(SendOutcome.REFUSED, "RCPT: 550 5.1.1"))
    ada = await harness.register(await harness.event())
    await harness.publish()
    process = harness.new_process()
    await process.run()
    harness.clock.ms += 10**9
    await process.dispatch()
    _, status, attempts, detail = await harness.only_notice(ada)
    assert (status, attempts, detail) == (NoticeStatus.REFUSED, 1, "RCPT: 550 5.1.1")


async def test_notice_is_dead_after_the_last_attempt(harness):
    harness.mailbox.script(*[SendOutcome.NOT_SENT] * 100)
    ada = await harness.register(await harness.event())
    await harness.publish()
    process = harness.new_process()
    with captured() as lines:
        await process.run()
        for _ in range(2 * limits.MAIL_ATTEMPTS_MAX):
            harness.clock.ms += 2 * round(max(limits.MAIL_RETRY_S) * 1000)
            await process.dispatch()
    _, status, attempts, detail = await harness.only_notice(ada)
    assert (status, attempts) == (NoticeStatus.DEAD, limits.MAIL_ATTEMPTS_MAX)
    assert detail.startswith(f"gave up after {limits.MAIL_ATTEMPTS_MAX} attempts")
    assert [line["level"] for line in lines if line.get("status") == "dead"] == ["warning"]


def test_retry_delays_have_jitter_and_honour_a_capped_retry_after():
    entropy = SeededRandomBytes()
    for attempt in range(1, limits.MAIL_ATTEMPTS_MAX):
        planned_ms = limits.MAIL_RETRY_S[attempt] * 1000
        delays_ms = {delay_ms(attempt, entropy) for _ in range(50)}
        assert min(delays_ms) >= planned_ms * (1 - retry.MAIL_RETRY_JITTER) - 1
        assert max(delays_ms) <= planned_ms * (1 + retry.MAIL_RETRY_JITTER) + 1
        assert len(delays_ms) > 25
    assert delay_ms(1, entropy, retry_after_s=60.0) == 60_000
    assert delay_ms(1, entropy, retry_after_s=10**9) == limits.MAIL_RETRY_AFTER_MAX_S * 1000
    assert delay_ms(7, entropy, retry_after_s=1.0) > 10**7


async def test_notice_is_reclaimed_after_its_lease_expires(harness):
    ada = await harness.register(await harness.event())
    await harness.publish()
    await harness.new_process().plan()
    await harness.notices.claim(now_ms=harness.clock.ms, limit=10, lease_ms=60_000)
    process = harness.new_process()
    await process.dispatch()
    assert harness.mails() == []
    harness.clock.ms += 60_000
    await process.dispatch()
    assert len(harness.mails()) == 1
    _, status, attempts, _ = await harness.only_notice(ada)
    assert (status, attempts) == (NoticeStatus.ACCEPTED, 2)


async def test_notice_claimed_repeatedly_without_a_result_becomes_dead(harness):
    ada = await harness.register(await harness.event())
    await harness.publish()
    await harness.new_process().plan()
    for _ in range(2 * limits.MAIL_ATTEMPTS_MAX):
        await harness.notices.claim(now_ms=harness.clock.ms, limit=10, lease_ms=1)
        harness.clock.ms += 1
    await harness.new_process().dispatch()
    assert await notice_status(harness, ada) is NoticeStatus.DEAD
    assert harness.mails() == []


async def test_notice_to_an_erased_person_is_suppressed(harness):
    ada = await harness.register(await harness.event())
    await harness.publish()
    process = harness.new_process()
    await process.plan()
    await harness.vault.destroy([ada.payload.key_id])
    await process.dispatch()
    assert await notice_status(harness, ada) is NoticeStatus.SUPPRESSED
    assert harness.mails() == []


async def test_notice_for_a_later_booking_date_is_suppressed_as_booked_together(harness):
    """One mail covers a booking of several dates.

    `quiet` and `listed` mark a date that this mail already lists.
    """
    ada = await harness.register(await harness.event(), quiet=True, listed=True)
    await harness.publish()
    process = harness.new_process()
    await process.plan()
    await process.dispatch()
    _, status, _, detail = await harness.only_notice(ada)
    assert status == NoticeStatus.SUPPRESSED
    assert detail == BOOKED_TOGETHER
    assert harness.mails() == []


async def test_undecryptable_payload_fails_only_its_own_notice(harness):
    event = await harness.event()
    ada = await harness.register(event, "Ada")
    bad = await harness.register(event, "Bad")
    bob = await harness.register(event, "Bob")
    await harness.publish()
    process = harness.new_process()
    await process.plan()
    bad.payload.sealed = b"\x01" + b"garbage" * 9
    await process.dispatch()
    assert await notice_status(harness, ada) is await notice_status(harness, bob) is NoticeStatus.ACCEPTED
    _, status, _, detail = await harness.only_notice(bad)
    assert status is NoticeStatus.DEAD
    assert "does not open" in detail


async def test_rendering_error_fails_only_its_own_notice_and_is_logged(harness, monkeypatch):
    event = await harness.event()
    ada = await harness.register(event, "Ada")
    bob = await harness.register(event, "Bob")
    await harness.publish()
    process = harness.new_process()
    renderer = process.dispatcher.channels.senders["email"].renderer

    class FailingRenderer:
        def __getattr__(self, name):
            return getattr(renderer, name)

        def mail(self, notice_data, files, sender) -> Mail:
            """Fail for one person."""
            if notice_data.person.name == "Ada":
                raise ZeroDivisionError("Ada Lovelace")
            mail: Mail = renderer.mail(notice_data, files, sender)
            return mail

    process.dispatcher.channels.senders["email"].renderer = FailingRenderer()
    with captured() as lines:
        await process.run()
    _, status, attempts, detail = await harness.only_notice(ada)
    assert status == NoticeStatus.DEAD
    assert attempts == 0
    assert detail == "no mail can be written: ZeroDivisionError"
    assert await notice_status(harness, bob) is NoticeStatus.ACCEPTED
    assert "rendering_failed" in [line["message"] for line in lines]


async def test_process_without_cached_facts_renders_the_same_mails_from_the_ledger(harness):
    event = await harness.event(event_spec(pools=(PoolSpec("main", capacity=200),)))
    for number in range(70):
        registration = await harness.register(event, f"P{number}")
        if number % 3 == 0:
            await harness.submit(Move(registration.id, registration.items[0].number, "stu"), event)
    await harness.publish()
    planner = harness.new_process()
    await planner.plan()
    await harness.new_process().dispatch()
    from_ledger = {mail.notice: mail.content for mail in harness.mails()}
    assert len(from_ledger) == 94  # 70 confirmations and 24 changes of ticket type
    second_harness = NotificationHarness(ledger=harness.ledger, vault=harness.vault, clock=harness.clock)
    await second_harness.new_process().run()
    assert {mail.notice: mail.content for mail in second_harness.mails()} == from_ledger


async def test_mail_shows_the_events_current_venue(harness):
    event = await harness.event()
    await harness.register(event)
    await harness.submit(ChangeEvent(event_spec(venue=event_spec().title), if_version=2), event)
    await harness.publish()
    await harness.new_process().run()
    assert "18:00\r\nAutumn Conference & Fair" in parse_mail(harness.mails()[0].content).text


async def test_every_registrant_gets_the_event_cancellation_mail(harness):
    event = await harness.event()
    await harness.register(event, "Ada", "std", "stu")
    await harness.register(event, "Bob")
    process = harness.new_process()
    await harness.publish()
    await process.run()
    await harness.submit(CancelEvent(), event)
    await harness.publish()
    await process.plan()
    await harness.new_process().dispatch()
    mails = {mail.recipient: parse_mail(mail.content) for mail in harness.mails()[2:]}
    assert set(mails) == {"ada@example.org", "bob@example.org"}
    for parsed in mails.values():
        assert parsed.message["subject"] == "Cancelled: Autumn Conference & Fair"
        assert parsed.method == "CANCEL"


async def test_pending_event_mail_is_suppressed_for_a_former_holder(harness):
    event = await harness.event()
    ada = await harness.register(event, "Ada")
    await harness.submit(ChangeEvent(event_spec(starts_local="2027-10-01T09:00"), if_version=2), event)
    await harness.publish()
    await harness.new_process().plan()
    await harness.transfer(ada, "Bob")
    await harness.new_process().dispatch()
    rows = await harness.notices.of_registration(ada.id)
    assert [(notice.kind, status) for notice, status, _, _ in rows] == [
        ("confirmed", NoticeStatus.ACCEPTED),
        ("event_changed", NoticeStatus.SUPPRESSED),
    ]


async def test_holder_is_notified_of_expiry_or_cancellation_whichever_came_first(harness):
    event = await harness.event(event_spec(holds=Holds(ttl_s=900)))
    early = await harness.register(event, "Early")
    harness.clock.ms += 600_000
    late = await harness.register(event, "Late")
    harness.clock.ms += 301_000
    await harness.submit(ExpireHold(early.id, hold_number=1), event, actor=Actor.SYSTEM)
    harness.clock.ms += 1_000
    await harness.submit(CancelEvent(), event)
    harness.clock.ms += 600_000
    await harness.submit(ExpireHold(late.id, hold_number=1), event, actor=Actor.SYSTEM)
    await harness.publish()
    await harness.new_process().run()
    sent_kinds = [
        [
            kind
            for kind, _, status in await harness.notices_of(registration)
            if status is NoticeStatus.ACCEPTED
        ]
        for registration in (early, late)
    ]
    assert sent_kinds == [["held", "expired"], ["held", "event_cancelled"]]


class BlockingMailbox(MemoryMailbox):
    """A mailbox whose `send` blocks until `release` is set."""

    def __init__(self) -> None:
        super().__init__()
        self.send_started = asyncio.Event()
        self.release = asyncio.Event()

    async def send(self, mail: Mail) -> Attempt:
        self.send_started.set()
        await self.release.wait()
        return await super().send(mail)


async def test_forget_waits_for_an_in_flight_mail_and_then_deletes_it(harness):
    harness.mailbox = BlockingMailbox()
    ada = await harness.register(await harness.event())
    await harness.publish()
    process = harness.new_process()
    await process.plan()
    await process.dispatcher.step()
    await harness.mailbox.send_started.wait()
    notice, *_ = await harness.only_notice(ada)
    forgetting = asyncio.create_task(process.dispatcher.forget([notice.id]))
    await asyncio.sleep(0)
    assert not forgetting.done()
    harness.mailbox.release.set()
    await forgetting
    assert harness.mailbox.sent == {}


async def test_mail_is_rendered_again_if_a_guest_is_erased_during_preparation(harness, monkeypatch):
    """The erasure arrives during the first read of the encryption key.

    The second read shows the new rendering.
    """
    ada = await harness.register(await harness.event())
    await harness.publish()
    process = harness.new_process()
    await process.plan()
    notice, *_ = await harness.only_notice(ada)
    original_keys = harness.vault.keys
    reads = list[int]()

    async def keys(key_ids):
        loaded_keys = await original_keys(key_ids)
        reads.append(len(loaded_keys))
        if len(reads) == 1:
            await process.dispatcher.forget([], [notice.id])
        return loaded_keys

    monkeypatch.setattr(harness.vault, "keys", keys)
    await process.dispatch()
    assert reads == [1, 1]
    assert [mail.notice for mail in harness.mails()] == [notice.id]


async def test_stop_waits_for_the_in_flight_mail(harness):
    harness.mailbox = BlockingMailbox()
    ada = await harness.register(await harness.event())
    await harness.publish()
    process = harness.new_process()
    await process.plan()
    task = asyncio.create_task(process.dispatcher.run())
    await harness.mailbox.send_started.wait()
    process.dispatcher.stop()
    await asyncio.sleep(0)
    harness.mailbox.release.set()
    await asyncio.wait_for(task, 5)
    assert await notice_status(harness, ada) is NoticeStatus.ACCEPTED


async def test_stop_times_out_and_marks_the_in_flight_mail_unknown(harness, monkeypatch):
    monkeypatch.setattr("veltrix.domain.limits.DRAIN_MAX_S", 0.01)
    harness.mailbox = BlockingMailbox()
    ada = await harness.register(await harness.event())
    await harness.publish()
    process = harness.new_process()
    await process.plan()
    task = asyncio.create_task(process.dispatcher.run())
    await harness.mailbox.send_started.wait()
    process.dispatcher.stop()
    await asyncio.wait_for(task, 5)
    _, status, _, detail = await harness.only_notice(ada)
    assert (status, detail) == (NoticeStatus.UNKNOWN, "stopped while it was being sent")


class RaisingMailbox(MemoryMailbox):
    """A mailbox that violates the channel contract by raising an error."""

    async def send(self, mail: Mail) -> Attempt:
        raise RuntimeError("defect")


async def test_a_channel_that_raises_leaves_the_outcome_unknown(harness):
    harness.mailbox = RaisingMailbox()
    ada = await harness.register(await harness.event())
    await harness.publish()
    with captured() as lines:
        await harness.new_process().run()
    assert await notice_status(harness, ada) is NoticeStatus.UNKNOWN
    assert "channel_failed" in [line["message"] for line in lines]


class FlakyNotices(MemoryNotices):
    """A notice store whose first `finish` call fails."""

    failures_left = 1

    async def finish(self, results) -> int:
        if self.failures_left:
            self.failures_left -= 1
            raise Unavailable("no")
        return await super().finish(results)


async def test_result_survives_a_store_failure_without_resending():
    harness = await NotificationHarness(notices=FlakyNotices()).begin()
    ada = await harness.register(await harness.event())
    await harness.publish()
    process = harness.new_process()
    await process.plan()
    await process.dispatcher.step()
    await asyncio.sleep(0)
    with pytest.raises(Unavailable):
        await process.dispatcher.flush()
    await process.dispatch()
    assert await notice_status(harness, ada) is NoticeStatus.ACCEPTED
    assert isinstance(harness.mailbox, MemoryMailbox)
    assert len(harness.mailbox.tries) == 1


async def test_missing_registration_or_unknown_kind_does_not_block_other_notices(harness, monkeypatch):
    event = await harness.event()
    ada = await harness.register(event, "Ada")
    bob = await harness.register(event, "Bob")
    await harness.submit(CancelEvent(), event)
    await harness.publish()
    await harness.new_process().plan()
    (bob_notice, *_), *_ = await harness.notices.of_registration(bob.id)
    unknown_kind = replace(bob_notice, id="ntc_" + "f" * 32, kind="birthday", recipient="other")
    position = harness.facts[-1].seq
    await harness.notices.record(
        partition=0, after_seq=position, upto_seq=position, planned=PlannedNotices([unknown_kind])
    )
    read_registration = harness.ledger.registration

    async def without_ada(registration_id):
        return None if registration_id == ada.id else await read_registration(registration_id)

    monkeypatch.setattr(harness.ledger, "registration", without_ada)
    await harness.new_process().dispatch()
    statuses = [
        (notice.kind, status, detail)
        for registrant in (ada, bob)
        for notice, status, _, detail in await harness.notices.of_registration(registrant.id)
    ]
    assert statuses == [
        ("confirmed", NoticeStatus.ACCEPTED, ""),
        ("event_cancelled", NoticeStatus.PENDING, f"registration {ada.id} cannot be read"),
        ("confirmed", NoticeStatus.ACCEPTED, ""),
        ("event_cancelled", NoticeStatus.ACCEPTED, ""),
        ("birthday", NoticeStatus.DEAD, "there is no text for this kind of notice"),
    ]


async def test_in_flight_limit_also_limits_claims(harness):
    harness.mailbox = BlockingMailbox()
    event = await harness.event(event_spec(pools=(PoolSpec("main", capacity=100),)))
    for number in range(50):
        await harness.register(event, f"P{number}")
    await harness.publish()
    process = harness.new_process()
    process.dispatcher.base_mail_limit = 4
    await process.plan()
    while await process.dispatcher.step():
        pass
    assert (await harness.notices.counts())[NoticeStatus.ATTEMPTING] == 4
    harness.mailbox.release.set()
    await process.dispatch()
    assert len(harness.mails()) == 50


async def test_notices_are_requeued_during_a_ledger_outage(harness, monkeypatch):
    event = await harness.event()
    ada = await harness.register(event)
    await harness.publish()
    await harness.new_process().plan()
    process = harness.new_process()
    is_down = True
    read_facts = harness.ledger.facts

    async def flaky_facts(partition, after_seq, limit):
        if is_down:
            raise Unavailable("the ledger is away")
        return await read_facts(partition, after_seq, limit)

    monkeypatch.setattr(harness.ledger, "facts", flaky_facts)
    with pytest.raises(Unavailable):
        await process.dispatcher.step()
    await process.dispatcher.flush()
    _, status, _, detail = await harness.only_notice(ada)
    assert (status, detail) == (NoticeStatus.PENDING, "it could not be prepared")
    is_down = False
    harness.clock.ms += 60_000
    await process.dispatch()
    assert await notice_status(harness, ada) is NoticeStatus.ACCEPTED


async def test_process_cut_off_from_the_ledger_releases_its_notices_to_others(harness, monkeypatch):
    event = await harness.event()
    ada = await harness.register(event)
    await harness.publish()
    await harness.new_process().plan()
    isolated_process = harness.new_process()

    async def unavailable_facts(partition, after_seq, limit):
        raise Unavailable("the ledger is away")

    with monkeypatch.context() as patch:
        patch.setattr(harness.ledger, "facts", unavailable_facts)
        for _ in range(20):
            with pytest.raises(Unavailable):
                await isolated_process.dispatcher.step()
            await isolated_process.dispatcher.flush()
            harness.clock.ms += round(NOTICE_APART_MAX_S * 1000)
    healthy_process = harness.new_process()
    await healthy_process.dispatch()
    assert await notice_status(harness, ada) is NoticeStatus.ACCEPTED


async def test_cut_off_process_with_a_fast_clock_does_not_starve_others(harness, monkeypatch):
    """The process that cannot reach the ledger would always claim first, so it must back off after each
    failure.
    """
    event = await harness.event()
    ada = await harness.register(event)
    await harness.publish()
    await harness.new_process().plan()
    isolated_process, healthy_process = harness.new_process(), harness.new_process()
    slow_clock_harness = NotificationHarness(clock=ManualClock(harness.clock.ms))
    healthy_process.dispatcher.clock = SharedClock(slow_clock_harness.clock, slow_clock_harness.now_ms)

    async def unavailable_facts(partition, after_seq, limit):
        raise Unavailable("the ledger is away")

    for _ in range(120):
        harness.clock.ms += 1_000
        slow_clock_harness.clock.ms = harness.clock.ms - 10_000
        with monkeypatch.context() as patch, suppress(Unavailable):
            patch.setattr(harness.ledger, "facts", unavailable_facts)
            await isolated_process.dispatcher.step()
        await isolated_process.dispatcher.flush()
        await healthy_process.dispatch()
    assert await notice_status(harness, ada) is NoticeStatus.ACCEPTED


async def test_process_with_a_fast_clock_does_not_steal_leased_notices(harness):
    await harness.register(await harness.event())
    await harness.publish()
    await harness.new_process().plan()
    assert len(await harness.notices.claim(now_ms=harness.clock.ms, limit=10, lease_ms=60_000)) == 1
    fast_clock_process = harness.new_process()
    fast_clock_process.dispatcher.clock = SharedClock(ManualClock(harness.clock.ms + 120_000), harness.now_ms)
    await fast_clock_process.dispatch()
    assert harness.mails() == []
    harness.clock.ms += 60_000
    fast_clock_process.dispatcher.clock.local_clock.ms += 60_000
    await fast_clock_process.dispatch()
    assert len(harness.mails()) == 1


async def test_notice_counts_are_reported_once_per_gauge_interval(harness):
    meters = RecordingMeters()
    event = await harness.event()
    await harness.register(event)
    await harness.publish()
    process = harness.new_process(metrics=meters)
    await process.run()
    await harness.register(event, "Bob")
    await harness.publish()
    harness.clock.ms += round(metrics.NOTICE_GAUGE_S * 1000)
    await process.run()
    assert len(meters.counts) == 2
    by_status, _ = meters.counts[-1]
    assert by_status["accepted"] == 1


@given(data=st.data())
def test_every_notice_reaches_a_final_status_despite_failures_and_crashes(data):
    asyncio.run(dispatch_at_random(data))


async def dispatch_at_random(data: st.DataObject) -> None:
    """Dispatch with random send outcomes and crashes, and check each notice's final status."""
    harness = await NotificationHarness().begin()
    mailbox = harness.mailbox
    assert isinstance(mailbox, MemoryMailbox)
    event = await harness.event(event_spec(pools=(PoolSpec("main", capacity=50),)))
    people = [await harness.register(event, f"P{number}") for number in range(data.draw(st.integers(1, 5)))]
    await harness.publish()
    await harness.new_process().plan()
    mailbox.script(*data.draw(st.lists(st.sampled_from(SendOutcome), max_size=25)))
    for crashes in [*data.draw(st.lists(st.booleans(), max_size=12)), *[False] * limits.MAIL_ATTEMPTS_MAX]:
        process = harness.new_process()
        await process.dispatcher.step()
        await asyncio.sleep(0)
        if not crashes:  # a crashed process records no results
            await process.dispatch()
        harness.clock.ms += 60_001 + 2 * round(max(limits.MAIL_RETRY_S) * 1000)
    for registration in people:
        notice, status, _, _ = await harness.only_notice(registration)
        assert status in (NoticeStatus.ACCEPTED, NoticeStatus.REFUSED, NoticeStatus.DEAD)
        tries = sum(mail.notice == notice.id for mail in mailbox.tries)
        assert tries <= 2 * limits.MAIL_ATTEMPTS_MAX
        if status is NoticeStatus.ACCEPTED:
            assert notice.id in mailbox.sent
    assert {mail.notice for mail in mailbox.tries} == {
        (await harness.only_notice(registration))[0].id for registration in people
    }


async def test_confirmation_is_sent_before_a_later_cancellation(harness):
    ada = await harness.register(await harness.event())
    await harness.submit(Cancel(ada.id), ada.event)
    await harness.publish()
    await harness.new_process().run()
    subjects = [parse_mail(mail.content).message["subject"].partition(":")[0] for mail in harness.mails()]
    assert subjects == ["You are registered", "Order cancelled"]


class GatedMailbox(MemoryMailbox):
    """A mailbox that counts sends and blocks them until `gate` is set."""

    def __init__(self) -> None:
        super().__init__()
        self.gate = asyncio.Event()
        self.send_calls = 0

    async def send(self, mail: Mail) -> Attempt:
        self.send_calls += 1
        await self.gate.wait()
        return await super().send(mail)


async def test_clock_jump_does_not_resend_an_in_flight_mail(harness):
    """After a machine wakes from sleep, its own leases appear expired.

    The running send must count for the new claim.
    """
    harness.mailbox = mailbox = GatedMailbox()
    await harness.register(await harness.event(), "Jo")
    await harness.publish()
    process = harness.new_process()
    await process.plan()
    await process.dispatcher.step()
    await asyncio.sleep(0)
    harness.clock.ms += 120_000
    await process.dispatcher.step()
    await asyncio.sleep(0)
    mailbox.gate.set()
    await process.dispatch()
    assert mailbox.send_calls == 1
    counts = await harness.notices.counts()
    assert {status: count for status, count in counts.items() if count} == {NoticeStatus.ACCEPTED: 1}


class SlowClaimNotices(MemoryNotices):
    """A notice store that delays its first successful claim, so that another notice can arrive meanwhile."""

    def __init__(self) -> None:
        super().__init__()
        self.claim_started = asyncio.Event()

    async def claim(self, *args, **kwargs):
        claimed = await super().claim(*args, **kwargs)
        if claimed and not self.claim_started.is_set():
            self.claim_started.set()
            await asyncio.sleep(0.05)
        return claimed


async def test_notice_planned_during_a_claim_is_sent_without_waiting_for_a_poll(monkeypatch):
    monkeypatch.setattr("veltrix.services.notification.dispatcher.NOTICE_POLL_S", 60.0)
    store = SlowClaimNotices()
    mailbox = MemoryMailbox()
    harness = await NotificationHarness(notices=store, mailbox=mailbox).begin()
    event = await harness.event()
    process = harness.new_process()
    task = asyncio.create_task(process.dispatcher.run())
    async with asyncio.timeout(10):
        for name in ("Jo", "Eve"):
            await harness.register(event, name)
            await harness.publish()
            await process.plan()
            await store.claim_started.wait()
        while len(mailbox.sent) < 2:  # noqa: ASYNC110 - a mailbox has no event
            await asyncio.sleep(0.01)
        process.dispatcher.stop()
        await task


async def test_notice_to_a_person_without_an_address_is_suppressed(harness):
    """People registered at the door may have no address."""
    guest = await harness.register(await harness.event(), "Guest", email="")
    await harness.publish()
    process = harness.new_process()
    await process.plan()
    await process.dispatch()
    assert await notice_status(harness, guest) is NoticeStatus.SUPPRESSED
    assert harness.mails() == []
