"""Bookings, visits and online payments when processes are killed, or processing or the log is down for
hours."""

import asyncio

import pytest
from msgspec.structs import replace

from tests.support.console.browsing import mails
from tests.support.house import person, strong_key
from tests.support.payments.shop import begun
from tests.support.series import passes
from tests.support.series.bookings import book, booking, open_dates, paid_dates
from tests.support.series.processes import simulate
from tests.support.series.series import dates
from veltrix.domain.commands import ConfirmHold
from veltrix.domain.limits import NEWEST_RULES
from veltrix.jobs.system_commands import SystemCommands
from veltrix.ports.errors import Unavailable
from veltrix.records.bookings import BookingStage
from veltrix.series.passes.visits import PassVisits

both_outages = pytest.mark.parametrize("part", ["processing", "log"])
both_rules = pytest.mark.parametrize("rules", [10, NEWEST_RULES])
RECOVERY_S = 120


class Outage:
    """Processing or the log is down inside this context, and for three more hours."""

    def __init__(self, platform, part):
        self._platform, self._part = platform, part

    async def __aenter__(self):
        house = self._platform.house
        if self._part == "processing":
            await house.pause()
            return

        async def append(*_):
            raise Unavailable("the log is down")

        house.log.append = append

    async def __aexit__(self, error, *_):
        if error is None:
            house = self._platform.house
            await self._platform.wait_hours(3)
            if self._part == "processing":
                await house.decide()
            else:
                del house.log.append
            await asyncio.sleep(RECOVERY_S)


async def stages(house):
    records = await house.service.features.bookings.coordinator.records.page("acme", 100)
    return {record.value.stage for record in records}


async def visits_left(house, link):
    return (await house.public.get(f"/v1/registrations/{link}/visits")).json()["left"]


async def a_pass(house):
    """Return the link of a pass with three visits, and the occurrences after its withdrawal period."""
    series, sale = await passes.a_sale(house)
    return await passes.a_card(house, sale), [date["event"] for date in (await dates(house, series))[2:]]


def test_booking_stays_atomic_after_a_kill_at_any_step():
    """The abandoned booking is released or confirmed, and a later retry succeeds."""

    async def scenario(platform):
        house = platform.house
        events = await open_dates(house, [50] * 3)
        for writes in range(1, 40):
            process, key, body = await platform.start_process(), strong_key(), booking(events, f"P{writes}")
            process.writes_left = writes
            if await book(process, body, key) is not None:
                return writes
            await asyncio.sleep(90)
            assert await platform.taken(events) in ([writes - 1] * 3, [writes] * 3)
            assert await stages(house) <= {BookingStage.CONFIRMED, BookingStage.RELEASED}
            assert (await book(house, body, key)).json()["state"] == "confirmed"
            assert await platform.taken(events) == [writes] * 3
        pytest.fail("the request never ends")

    assert simulate(scenario) > 8


@both_outages
def test_a_booking_that_began_in_an_outage_leaves_no_hold(part):
    """The request has ended by the time the first hold is decided. A retry starts a new booking."""

    async def scenario(platform):
        house, key = platform.house, strong_key()
        events = await open_dates(house, [1] * 3)
        async with Outage(platform, part):
            assert (await book(house, booking(events), key)).json()["state"] == "taking"
        assert (await platform.taken(events), await stages(house)) == ([0] * 3, {BookingStage.RELEASED})
        assert (await book(house, booking(events), key)).json()["state"] == "confirmed"
        assert await platform.taken(events) == [1] * 3

    simulate(scenario)


@pytest.mark.parametrize(
    ("stage", "lost", "taken"),
    [(BookingStage.TAKING, 0, 1), (BookingStage.TAKING, 1, 0), (BookingStage.RELEASING, 1, 0)],
)
def test_a_booking_of_release_0_7_0_is_finished(stage, lost, taken):
    """That release requested all holds at once. A hold that is delayed for hours must not take a seat."""

    async def scenario(platform):
        house = platform.house
        events, coordinator = await open_dates(house, [1] * 3), house.service.features.bookings.coordinator
        gateway, in_transit = house.service.base.submitter.gateway, []

        async def append(envelope):
            await gateway.append_and_wait(
                envelope, (await house.ledger.event(envelope.event)).partition, 0, ""
            )

        async def take_holds_like_0_7_0(record, envelopes):
            in_transit.extend(envelopes[:lost])
            for envelope in envelopes[lost:]:
                await append(envelope)
            old = replace(record.value, request="", progress_ms=0, stage=stage)
            return await coordinator.records.change(record, old)

        coordinator.take_holds = take_holds_like_0_7_0
        async with Outage(platform, "processing"):
            await book(house, booking(events))
        for envelope in in_transit:
            await append(envelope)
        await asyncio.sleep(1)
        assert await platform.taken(events) == [taken] * 3
        assert await stages(house) == {BookingStage.CONFIRMED if taken else BookingStage.RELEASED}

    simulate(scenario, rules_version=10)


@both_rules
def test_a_hold_that_expires_before_its_confirmation_leaves_no_half_booking(monkeypatch, rules):
    """The occurrence that was confirmed is cancelled again, and no confirmation is mailed."""

    async def scenario(platform):
        house, submit = platform.house, SystemCommands.submit_named
        events = await open_dates(house, [1, 1], holds={"ttl_s": 600})

        async def lose_one(self, entry, command, *arguments):
            if isinstance(command, ConfirmHold) and entry.event.id == events[1]:
                return None
            return await submit(self, entry, command, *arguments)

        monkeypatch.setattr(SystemCommands, "submit_named", lose_one)
        await book(house, booking(events))
        await platform.wait_hours(3)
        monkeypatch.undo()
        await asyncio.sleep(RECOVERY_S)
        assert (await platform.taken(events), await stages(house)) == ([0, 0], {BookingStage.RELEASED})
        assert mails(house) == []

    simulate(scenario, rules_version=rules)


@both_rules
@both_outages
def test_a_booking_that_is_paid_online_during_an_outage_keeps_its_seats(part, rules):
    """The holds last only 30 minutes, and every date has a waitlist."""

    async def scenario(platform):
        house, account = platform.house, {"provider": "stripe", "secret": "rk_live_1"}
        assert (await house.organizer.put("/v1/payment-account", json=account)).is_success
        events = await paid_dates(house, [1] * 3)
        payment = await begun(house, (await book(house, booking(events))).json()["dates"][0]["link"])
        for event in events:
            await house.register(event, person("Bo"))
        async with Outage(platform, part):
            assert platform.provider.pay(payment["id"])
        assert [await platform.statuses(event) for event in events] == [["confirmed", "waitlisted"]] * 3
        assert [page.refunded_minor for page in platform.provider.pages.values()] == [0]
        assert mails(house)[-1][1]["subject"].startswith("You are registered")

    simulate(scenario, rules_version=rules)


def test_a_visit_is_booked_after_a_kill_at_any_step():
    """Another process finishes the visit, and a later retry returns the result."""

    async def scenario(platform):
        house = platform.house
        link, events = await a_pass(house)
        for writes in range(2, 40):  # the first claims the key
            process, key = await platform.start_process(), strong_key()
            process.writes_left = writes
            if await passes.book(process, link, events[0], key) is not None:
                return writes
            await asyncio.sleep(35)
            assert (await platform.taken(events[:1]), await visits_left(house, link)) == ([1], 2)
            visit = (await passes.book(house, link, events[0], key)).json()
            assert visit["state"] == "booked"
            assert (await passes.act(house, visit["link"], "cancel")).is_success
            await asyncio.sleep(5)
        pytest.fail("the request never ends")

    assert simulate(scenario) >= 5


@both_outages
def test_a_visit_that_was_requested_in_an_outage_is_booked(part):
    """The request need not be repeated."""

    async def scenario(platform):
        house, key = platform.house, strong_key()
        link, events = await a_pass(house)
        async with Outage(platform, part):
            await passes.book(house, link, events[0], key)
        assert (await platform.taken(events[:1]), await visits_left(house, link)) == ([1], 2)
        assert (await passes.book(house, link, events[0], key)).json()["state"] == "booked"

    simulate(scenario)


def test_retry_restarts_an_abandoned_visit(monkeypatch):
    """Release 0.7.0 abandons a visit whose request has ended."""

    async def unwanted(*_):
        return None

    async def scenario(platform):
        house, key = platform.house, strong_key()
        link, events = await a_pass(house)
        monkeypatch.setattr(PassVisits, "_envelope_if_wanted", unwanted)
        assert (await passes.book(house, link, events[0], key)).status_code == 503
        assert await visits_left(house, link) == 3
        monkeypatch.undo()
        for _ in range(2):
            assert (await passes.book(house, link, events[0], key)).json()["state"] == "booked"
        assert await visits_left(house, link) == 2

    simulate(scenario)


def test_a_visit_is_not_booked_for_the_next_holder_of_the_pass():
    """The pass is transferred while the visit is unfinished, so the visit is restored to the pass."""

    async def scenario(platform):
        house, process = platform.house, await platform.start_process()
        link, events = await a_pass(house)
        process.writes_left = 3  # the key, the visit and its deduction
        await passes.book(process, link, events[0])
        registration = house.signer.read_link(link).registration
        body = {"contact": person("Bo")["contact"]}
        assert (
            await house.organizer.post(f"/v1/registrations/{registration}/transfer", json=body)
        ).is_success
        await asyncio.sleep(35)
        assert await platform.taken(events[:1]) == [0]
        assert await visits_left(house, house.signer.link(registration, 2)) == 3

    simulate(scenario)
