"""Tests multi-date bookings, visits booked with a pass, and online payments under crashes and long outages.

Requests append commands to a log, and "processing" decides them; either part can be down. A booking reserves
(holds) a seat at each date in the stage `TAKING`, then confirms or releases all holds. Scenarios run in
virtual time, and `process.writes_left = n` kills a process after n more storage writes.
"""

import asyncio

import pytest
from msgspec.structs import replace

from tests.support.console.browsing import mails
from tests.support.payments.shop import start_online_payment
from tests.support.platform import new_idempotency_key, order_body
from tests.support.series import passes
from tests.support.series.bookings import book, booking_body, open_dates, paid_dates
from tests.support.series.processes import simulate
from tests.support.series.series import fetch_dates
from veltrix.domain.commands import ConfirmHold
from veltrix.features.series.passes.visits import PassVisits
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.bookings import BookingStage
from veltrix.ports.errors import Unavailable

pytestmark = pytest.mark.extended

with_processing_and_log_outage = pytest.mark.parametrize("part", ["processing", "log"])
RECOVERY_S = 120


class Outage:
    """A context manager that stops processing or the log, and restarts it three hours after the block
    ends.
    """

    def __init__(self, simulation, part):
        self._simulation, self._part = simulation, part

    async def __aenter__(self):
        platform = self._simulation.platform
        if self._part == "processing":
            await platform.stop_processing()
            return

        async def append(*_):
            raise Unavailable("the log is down")

        platform.log.append = append

    async def __aexit__(self, error, *_):
        if error is None:
            platform = self._simulation.platform
            await self._simulation.wait_hours(3)
            if self._part == "processing":
                await platform.start_processing()
            else:
                del platform.log.append
            await asyncio.sleep(RECOVERY_S)


async def booking_stages(platform):
    records = await platform.service.features.bookings.coordinator.records.page("acme", limit=100)
    return {record.value.stage for record in records}


async def visits_left(platform, link):
    return (await platform.public.get(f"/v1/registrations/{link}/visits")).json()["left"]


async def buy_pass(platform):
    """Return the link of a pass with three visits, and the occurrences after its withdrawal period."""
    series, sale = await passes.create_pass_sale(platform)
    return await passes.buy_pass(platform, sale), [
        date["event"] for date in (await fetch_dates(platform, series))[2:]
    ]


def test_booking_stays_atomic_after_a_kill_at_any_step():
    """The abandoned booking is released or confirmed, and a later retry succeeds.

    The scenario returns the first write limit that the request survives, which shows that every step was
    tried.
    """

    async def scenario(simulation):
        platform = simulation.platform
        events = await open_dates(platform, [50] * 3)
        for writes in range(1, 40):
            process = await simulation.start_process()
            key = new_idempotency_key()
            body = booking_body(events, f"P{writes}")
            process.writes_left = writes
            if await book(process, body, key) is not None:
                return writes
            await asyncio.sleep(90)
            assert await simulation.taken(events) in ([writes - 1] * 3, [writes] * 3)
            assert await booking_stages(platform) <= {BookingStage.CONFIRMED, BookingStage.RELEASED}
            assert (await book(platform, body, key)).json()["state"] == "confirmed"
            assert await simulation.taken(events) == [writes] * 3
        pytest.fail("the request never ends")

    assert simulate(scenario) > 8


@with_processing_and_log_outage
def test_a_booking_that_began_in_an_outage_leaves_no_hold(part):
    """The request has ended by the time the first hold is decided. A retry starts a new booking."""

    async def scenario(simulation):
        platform = simulation.platform
        key = new_idempotency_key()
        events = await open_dates(platform, [1] * 3)
        async with Outage(simulation, part):
            assert (await book(platform, booking_body(events), key)).json()["state"] == "taking"
        assert await simulation.taken(events) == [0] * 3
        assert await booking_stages(platform) == {BookingStage.RELEASED}
        assert (await book(platform, booking_body(events), key)).json()["state"] == "confirmed"
        assert await simulation.taken(events) == [1] * 3

    simulate(scenario)


@pytest.mark.parametrize(
    ("stage", "delayed_holds", "taken"),
    [(BookingStage.TAKING, 0, 1), (BookingStage.TAKING, 1, 0), (BookingStage.RELEASING, 1, 0)],
)
def test_a_booking_of_release_0_7_0_is_finished(stage, delayed_holds, taken):
    """That release requested all holds at once. A hold that is delayed for hours must not take a seat."""

    async def scenario(simulation):
        platform = simulation.platform
        events = await open_dates(platform, [1] * 3)
        coordinator = platform.service.features.bookings.coordinator
        gateway = platform.service.foundation.submitter.gateway
        in_transit = []

        async def append(envelope):
            await gateway.append_and_wait(
                envelope, (await platform.ledger.event(envelope.event)).partition, wait_s=0, trace=""
            )

        async def take_holds_like_0_7_0(record, envelopes):
            in_transit.extend(envelopes[:delayed_holds])
            for envelope in envelopes[delayed_holds:]:
                await append(envelope)
            legacy_booking = replace(record.value, request="", progress_ms=0, stage=stage)
            return await coordinator.records.change(record, legacy_booking)

        coordinator.take_holds = take_holds_like_0_7_0
        async with Outage(simulation, "processing"):
            await book(platform, booking_body(events))
        for envelope in in_transit:
            await append(envelope)
        await asyncio.sleep(1)
        assert await simulation.taken(events) == [taken] * 3
        assert await booking_stages(platform) == {BookingStage.CONFIRMED if taken else BookingStage.RELEASED}

    simulate(scenario)


def test_a_hold_that_expires_before_its_confirmation_leaves_no_half_booking(monkeypatch):
    """The occurrence that was confirmed is cancelled again, and no confirmation is mailed."""

    async def scenario(simulation):
        platform = simulation.platform
        submit = SystemCommands.submit_named
        events = await open_dates(platform, [1, 1], holds={"ttl_s": 600})

        async def drop_second_confirmation(self, entry, command, *arguments):
            if isinstance(command, ConfirmHold) and entry.event.id == events[1]:
                return None
            return await submit(self, entry, command, *arguments)

        monkeypatch.setattr(SystemCommands, "submit_named", drop_second_confirmation)
        await book(platform, booking_body(events))
        await simulation.wait_hours(3)
        monkeypatch.undo()
        await asyncio.sleep(RECOVERY_S)
        assert await simulation.taken(events) == [0, 0]
        assert await booking_stages(platform) == {BookingStage.RELEASED}
        assert mails(platform) == []

    simulate(scenario)


@with_processing_and_log_outage
def test_a_booking_that_is_paid_online_during_an_outage_keeps_its_seats(part):
    """The holds last only 30 minutes, and every date has a waitlist."""

    async def scenario(simulation):
        platform = simulation.platform
        account = {"provider": "stripe", "secret": "rk_live_1"}
        assert (await platform.organizer.put("/v1/payment-account", json=account)).is_success
        events = await paid_dates(platform, [1] * 3)
        payment = await start_online_payment(
            platform, (await book(platform, booking_body(events))).json()["dates"][0]["link"]
        )
        for event in events:
            await platform.register(event, order_body("Bo"))
        async with Outage(simulation, part):
            assert simulation.provider.pay(payment["id"])
        assert [await simulation.statuses(event) for event in events] == [["confirmed", "waitlisted"]] * 3
        assert [page.refunded_minor for page in simulation.provider.pages.values()] == [0]
        assert mails(platform)[-1][1]["subject"].startswith("You are registered")

    simulate(scenario)


def test_a_visit_is_booked_after_a_kill_at_any_step():
    """Another process finishes the visit, and a later retry returns the result."""

    async def scenario(simulation):
        platform = simulation.platform
        link, events = await buy_pass(platform)
        for writes in range(2, 40):  # the first write only claims the idempotency key
            process = await simulation.start_process()
            key = new_idempotency_key()
            process.writes_left = writes
            if await passes.book(process, link, events[0], key) is not None:
                return writes
            await asyncio.sleep(35)
            assert (await simulation.taken(events[:1]), await visits_left(platform, link)) == ([1], 2)
            visit = (await passes.book(platform, link, events[0], key)).json()
            assert visit["state"] == "booked"
            assert (await passes.post_as_holder(platform, visit["link"], "cancel")).is_success
            await asyncio.sleep(5)
        pytest.fail("the request never ends")

    assert simulate(scenario) >= 5


@with_processing_and_log_outage
def test_a_visit_that_was_requested_in_an_outage_is_booked(part):
    """The request need not be repeated."""

    async def scenario(simulation):
        platform = simulation.platform
        key = new_idempotency_key()
        link, events = await buy_pass(platform)
        async with Outage(simulation, part):
            await passes.book(platform, link, events[0], key)
        assert (await simulation.taken(events[:1]), await visits_left(platform, link)) == ([1], 2)
        assert (await passes.book(platform, link, events[0], key)).json()["state"] == "booked"

    simulate(scenario)


def test_retry_restarts_an_abandoned_visit(monkeypatch):
    """Release 0.7.0 abandons a visit whose request has ended."""

    async def abandon_visit(*_):
        return None

    async def scenario(simulation):
        platform = simulation.platform
        key = new_idempotency_key()
        link, events = await buy_pass(platform)
        monkeypatch.setattr(PassVisits, "_envelope_if_still_valid", abandon_visit)
        assert (await passes.book(platform, link, events[0], key)).status_code == 503
        assert await visits_left(platform, link) == 3
        monkeypatch.undo()
        for _ in range(2):
            assert (await passes.book(platform, link, events[0], key)).json()["state"] == "booked"
        assert await visits_left(platform, link) == 2

    simulate(scenario)


def test_a_visit_is_not_booked_for_the_next_holder_of_the_pass():
    """The pass is transferred while the visit is unfinished, so the visit is restored to the pass."""

    async def scenario(simulation):
        platform = simulation.platform
        process = await simulation.start_process()
        link, events = await buy_pass(platform)
        process.writes_left = 3  # the idempotency key, the visit and its deduction
        await passes.book(process, link, events[0])
        registration = platform.signer.read_link(link).registration
        body = {"contact": order_body("Bo")["contact"]}
        assert (
            await platform.organizer.post(f"/v1/registrations/{registration}/transfer", json=body)
        ).is_success
        await asyncio.sleep(35)
        assert await simulation.taken(events[:1]) == [0]
        assert await visits_left(platform, platform.signer.link(registration, holder=2)) == 3

    simulate(scenario)
