"""Tests the background job that moves a registration to another date (occurrence), under races and failures.

The job has three steps: it holds seats at the new date, leaves the old date (cancelling that registration),
and joins the new date with the payments. Jobs are stored as documents, separately from the command log, so
restoring a backup can lose them. Version 10 of the decision rules uses the legacy job of release 0.7.
"""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from tests.support.invoices.business import SELLER
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import EVENT, order_body, running_platform
from tests.support.series.bookings import book, booking_body
from tests.support.series.date_changes import (
    create_rebookable_series,
    fetch_registration,
    link_of,
    notice_kinds,
    submit_date_change,
)
from tests.support.series.legacy_rebooking import rebook_with_legacy_job
from tests.support.series.processes import simulate
from veltrix.domain import limits
from veltrix.domain.commands import JoinOccurrence
from veltrix.domain.identifiers import received_id
from veltrix.features.series.occurrence_generator import series_api_key
from veltrix.features.series.rebooking.job import RebookingJob, RebookingParams
from veltrix.features.series.rebooking.replacement import Replacements
from veltrix.features.upgrades.rebooking_job import BegunRebooking, BegunRebookingJob
from veltrix.foundation.jobs.steps import Step
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.web.problems import Problem
from veltrix.ops.restoring.bookings import recover_bookings
from veltrix.ops.restoring.session import RestoreSession

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
with_both_jobs = pytest.mark.usefixtures("either_job")


@pytest.fixture(params=["current", "legacy"])
def either_job(request, monkeypatch):
    if request.param == "legacy":
        rebook_with_legacy_job(monkeypatch)


PRICED = TRANSFER_PAYMENT | {"categories": EVENT["categories"], "returning": True}
BOB = {"contact": order_body("Bob")["contact"]}


async def create_paid_order(platform, ticket_count=1, terms=None, **order):
    """Register Ada and pay €25 per ticket. Return her link, her API path and all events."""
    _, events = await create_rebookable_series(platform, **PRICED | (terms or {}))
    created = (
        await platform.register(events[0], order_body("Ada", ticket_count, payment="transfer", **order))
    ).json()
    path = f"/v1/registrations/{created['registration']['id']}"
    assert (
        await platform.organizer.post(f"{path}/payments", json={"amount_minor": 2500 * ticket_count})
    ).is_success
    return created["link"], path, events


async def rebook(platform, link, event):
    return await platform.public.post(f"/v1/registrations/{link}/other-dates", json={"event": event})


async def status_and_amounts(platform, link):
    """Return the status, the total and the amount paid."""
    view = await fetch_registration(platform, link)
    return view["status"], view["payment"]["total_minor"], view["payment"]["paid_minor"]


def before_leaving(monkeypatch, action):
    """Run an action once, just before the job leaves the old occurrence."""
    leave = RebookingJob._leave
    pending = [action]

    async def act_first(*arguments):
        if pending:
            assert (await pending.pop()()).is_success
        return await leave(*arguments)

    monkeypatch.setattr(RebookingJob, "_leave", act_first)


@pytest.mark.parametrize(("steps", "fee_minor"), [([{"hours": 24, "percent": 50}], 1250), ([], 0)])
async def test_fee_or_undecided_refund_stays_with_the_old_registration(steps, fee_minor):
    """One of two €25 tickets is cancelled first.

    Without refund steps, its refund is for the organizer to decide.
    """
    async with running_platform(partitions=3) as platform:
        link, _, events = await create_paid_order(platform, ticket_count=2, terms={"refund_steps": steps})
        assert (await platform.public.post(f"/v1/registrations/{link}/cancel", json={"seat": 2})).is_success
        new_link = (await rebook(platform, link, events[1])).json()["link"]
        assert await status_and_amounts(platform, link) == ("cancelled", fee_minor, 2500)
        assert await status_and_amounts(platform, new_link) == ("confirmed", 2500, 2500)


@with_both_jobs
async def test_payments_with_and_without_a_reference_are_both_moved():
    async with running_platform() as platform:
        _, events = await create_rebookable_series(platform, **PRICED)
        created = (await platform.register(events[0], order_body("Ada", payment="at_door"))).json()
        for payment in (
            {"amount_minor": 1000},
            {"amount_minor": 1500, "source": "provider", "reference": "pi_1"},
        ):
            await platform.organizer.post(
                f"/v1/registrations/{created['registration']['id']}/payments", json=payment
            )
        new_link = (await rebook(platform, created["link"], events[1])).json()["link"]
        assert await status_and_amounts(platform, created["link"]) == ("cancelled", 0, 0)
        assert await status_and_amounts(platform, new_link) == ("confirmed", 2500, 2500)


@pytest.mark.parametrize(("action", "body"), [("transfer", BOB), ("cancel", {"seat": 2})])
async def test_a_change_before_leaving_ends_the_job_without_a_trace(monkeypatch, action, body):
    """The new seats are released without a mail, and the holder can try again."""
    async with running_platform() as platform:
        link, path, events = await create_paid_order(platform, ticket_count=2)
        before_leaving(monkeypatch, lambda: platform.organizer.post(f"{path}/{action}", json=body))
        assert (await rebook(platform, link, events[1])).status_code == 409
        listed = (await platform.organizer.get(f"/v1/events/{events[1]}/registrations")).json()["items"]
        assert [item["status"] for item in listed] == ["cancelled"]
        assert [kind for event, kind in await notice_kinds(platform) if event == events[1]] == []
        link = await link_of(platform, path.rpartition("/")[2])
        assert (await fetch_registration(platform, link))["status"] == "confirmed"
        assert (await rebook(platform, link, events[1])).is_success


@with_both_jobs
@pytest.mark.parametrize("body", [{}, {"seat": 1}])
async def test_a_cancellation_before_the_new_seats_are_held_ends_the_job(monkeypatch, body):
    """Nothing is left to rebook, so no seat is taken."""
    register = Replacements.register
    async with running_platform() as platform:
        link, path, events = await create_paid_order(platform)

        async def cancel_first(self, context, old, *arguments, **options):
            assert (await platform.organizer.post(f"{path}/cancel", json=body)).is_success
            return await register(self, context, await self.load(old.id), *arguments, **options)

        monkeypatch.setattr(Replacements, "register", cancel_first)
        assert (await rebook(platform, link, events[1])).status_code == 409
        assert (await platform.organizer.get(f"/v1/events/{events[1]}/registrations")).json()["items"] == []


async def test_old_ticket_is_kept_if_the_target_is_cancelled_after_the_hold(monkeypatch):
    hold_seats = RebookingJob._hold_seats
    async with running_platform() as platform:
        link, _, events = await create_paid_order(platform)

        async def cancel_afterwards(*arguments):
            replacement = await hold_seats(*arguments)
            assert (await platform.organizer.post(f"/v1/events/{events[1]}/cancel")).is_success
            return replacement

        monkeypatch.setattr(RebookingJob, "_hold_seats", cancel_afterwards)
        assert (await rebook(platform, link, events[1])).status_code == 409
        assert await status_and_amounts(platform, link) == ("confirmed", 2500, 2500)


async def test_holder_can_rebook_again_if_the_target_was_cancelled_at_the_last_moment(monkeypatch):
    async with running_platform() as platform:
        link, _, events = await create_paid_order(platform)
        before_leaving(monkeypatch, lambda: platform.organizer.post(f"/v1/events/{events[1]}/cancel"))
        stranded = (await rebook(platform, link, events[1])).json()["link"]
        new_link = (await rebook(platform, stranded, events[2])).json()["link"]
        assert await status_and_amounts(platform, new_link) == ("confirmed", 2500, 2500)


async def test_payment_recorded_just_before_leaving_is_moved(monkeypatch):
    async with running_platform() as platform:
        _, events = await create_rebookable_series(platform, **PRICED)
        created = (await platform.register(events[0], order_body("Ada", payment="transfer"))).json()
        path = f"/v1/registrations/{created['registration']['id']}/payments"
        before_leaving(monkeypatch, lambda: platform.organizer.post(path, json={"amount_minor": 2500}))
        new_link = (await rebook(platform, created["link"], events[1])).json()["link"]
        assert await status_and_amounts(platform, new_link) == ("confirmed", 2500, 2500)


async def test_job_retries_despite_errors_and_stop_requests_after_leaving_the_old_date(monkeypatch):
    submit = SystemCommands.submit_named
    failures = [Problem("unknown_event")] * 10
    monkeypatch.setattr(limits, "RETRY_MIN_S", 0)
    async with running_platform() as platform:
        link, _, events = await create_paid_order(platform)

        async def fail_first(self, entry, command, about, name):
            if isinstance(command, JoinOccurrence) and failures:
                await platform.service.jobs.stop("acme", name.partition("/")[0])
                raise failures.pop()
            return await submit(self, entry, command, about, name)

        monkeypatch.setattr(SystemCommands, "submit_named", fail_first)
        new_link = (await rebook(platform, link, events[1])).json()["link"]
        assert failures == []
        assert await status_and_amounts(platform, new_link) == ("confirmed", 2500, 2500)


async def test_restore_resumes_an_unfinished_rebooking_from_the_log(monkeypatch):
    """The job was interrupted between leaving and joining, and the backup predates the job."""
    async with running_platform() as platform:
        link, _, events = await create_paid_order(platform)
        backup = dict(platform.documents._documents)
        with monkeypatch.context() as patch:
            patch.setattr(RebookingJob, "_join", AsyncMock(return_value=Step.DONE))
            assert (await rebook(platform, link, events[1])).status_code == 503
        platform.documents._documents = backup
        service = platform.service
        await recover_bookings(
            RestoreSession(service.foundation, service.features, Mock(), limits.NEWEST_RULES)
        )
        (job,) = await service.jobs.records.page("acme", limit=1)
        assert (await service.jobs.wait_for(job, limits.WAIT_MAX_S)).value.status == "done"
        new_link = (await platform.public.get(f"/v1/registrations/{link}/other-dates")).json()["instead"][
            "link"
        ]
        assert await status_and_amounts(platform, new_link) == ("confirmed", 2500, 2500)


async def test_rerunning_a_finished_job_after_a_restore_moves_no_money_twice():
    """The backup has the job before its first step, and the log has the whole rebooking."""
    async with running_platform() as platform:
        link, path, events = await create_paid_order(platform)
        backup = dict(platform.documents._documents)
        new_link = (await rebook(platform, link, events[1])).json()["link"]
        platform.documents._documents = backup
        jobs = platform.service.jobs
        params = RebookingParams(path.rpartition("/")[2], holder=1, to=events[1])
        job = await jobs.start(
            series_api_key("acme", "srs_1"), jobs.kinds["series-rebooking"], params, event=events[0]
        )
        assert (await jobs.wait_for(job, limits.WAIT_MAX_S)).value.status == "done"
        assert await status_and_amounts(platform, new_link) == ("confirmed", 2500, 2500)


async def test_a_job_of_release_0_7_is_finished_under_the_current_rules():
    async with running_platform() as platform:
        link, path, events = await create_paid_order(platform)
        jobs = platform.service.jobs
        params = BegunRebooking(path.rpartition("/")[2], events[1])
        job = await jobs.start(
            series_api_key("acme", "srs_1"), jobs.kinds["series-date"], params, event=events[0]
        )
        assert (await jobs.wait_for(job, limits.WAIT_MAX_S)).value.status == "done"
        new_link = (await platform.public.get(f"/v1/registrations/{link}/other-dates")).json()["instead"][
            "link"
        ]
        assert await status_and_amounts(platform, link) == ("cancelled", 0, 0)
        assert await status_and_amounts(platform, new_link) == ("confirmed", 2500, 2500)


async def test_the_legacy_job_cancels_a_ticket_that_is_transferred_after_its_money_has_left(monkeypatch):
    """The ticket has already been recreated at the new occurrence."""
    rebook_with_legacy_job(monkeypatch)
    async with running_platform() as platform:
        link, path, events = await create_paid_order(platform, ticket_count=2)
        move = BegunRebookingJob._move_payments

        async def transfer_afterwards(*arguments):
            await move(*arguments)
            assert (await platform.organizer.post(f"{path}/transfer", json=BOB | {"seat": 2})).is_success

        monkeypatch.setattr(BegunRebookingJob, "_move_payments", transfer_afterwards)
        new_link = (await rebook(platform, link, events[1])).json()["link"]
        ticket = await platform.organizer.get(
            f"/v1/registrations/{received_id(path.rpartition('/')[2], ticket_number=2)}"
        )
        assert await status_and_amounts(platform, new_link) == ("confirmed", 5000, 5000)
        assert ticket.json()["registration"]["status"] == "cancelled"


async def test_money_in_a_refund_file_does_not_pay_for_another_occurrence():
    """The bank will pay out the refund, so the new occurrence is held until it is paid."""
    async with running_platform() as platform:
        link, path, events = await create_paid_order(platform)
        assert (await platform.organizer.post(f"/v1/events/{events[0]}/cancel")).is_success
        assert (await platform.organizer.post(f"{path}/money-returns")).is_success
        account = {"account_holder": "Ada Lovelace", "iban": "DE02120300000000202051"}
        assert (await platform.organizer.put(f"{path}/refund-account", json=account)).is_success
        assert (await platform.organizer.post(f"/v1/events/{events[0]}/refund-files", json={})).is_success
        assert "another one costs €25" in (await platform.public.get(f"/r/{link}/date")).text
        new_link = (await rebook(platform, link, events[1])).json()["link"]
        assert await status_and_amounts(platform, new_link) == ("held", 2500, 0)


@with_both_jobs
@pytest.mark.parametrize("terms", [{}, PRICED], ids=["free", "priced"])
async def test_a_new_holder_who_rebooks_is_no_part_of_the_booking(terms):
    """Buyer and new holder cannot see each other's links. The buyer's own rebooking stays in the booking."""
    async with running_platform() as platform:
        _, events = await create_rebookable_series(platform, **terms)
        booked = (await book(platform, booking_body(events[:3], payment="at_door"))).json()
        kept, moving, transferred = (occurrence["link"] for occurrence in booked["dates"])
        transferred_id = (await fetch_registration(platform, transferred))["id"]
        assert (
            await platform.organizer.post(f"/v1/registrations/{transferred_id}/transfer", json=BOB)
        ).is_success
        bob_link = (await rebook(platform, await link_of(platform, transferred_id), events[3])).json()["link"]
        moved = (await rebook(platform, moving, events[4])).json()["link"]
        for link, expected in ((kept, [kept, moved]), (moved, [kept, moved]), (bob_link, [bob_link])):
            listed = (await platform.public.get(f"/v1/registrations/{link}/dates")).json()["dates"]
            assert [occurrence["link"] for occurrence in listed] == expected


@with_both_jobs
@pytest.mark.parametrize("whole", [False, True])
async def test_a_new_holder_who_rebooks_does_not_get_the_buyers_invoice(whole):
    async with running_platform() as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        _, path, events = await create_paid_order(
            platform, invoice={"name": "Example Engines Ltd", "city": "London"}
        )
        assert (
            await platform.organizer.post(f"{path}/transfer", json=BOB | ({} if whole else {"seat": 1}))
        ).is_success
        ada_id = path.rpartition("/")[2]
        bob_link = await link_of(platform, ada_id if whole else received_id(ada_id, ticket_number=1))
        new_link = (await rebook(platform, bob_link, events[1])).json()["link"]
        assert (await platform.public.get(f"/v1/registrations/{new_link}/invoices")).json()["items"] == []


def test_concurrent_retry_by_api_or_form_returns_the_same_registration():

    async def scenario(simulation):
        platform = simulation.platform
        _, events = await create_rebookable_series(platform, pools=[{"key": "main", "capacity": 50}])
        first, second = await simulation.start_process(), await simulation.start_process()
        for number, gap_s in enumerate([0, 0.02, 0.05, 0.1, 0.2, 0.3, 0.4, 0.6, 0.8, 1.2, 5]):
            link = (await platform.register(events[0], order_body(f"P{number}"))).json()["link"]
            original = asyncio.create_task(rebook(first, link, events[1]))
            await asyncio.sleep(gap_s)
            repeated, form = await asyncio.gather(
                rebook(second, link, events[1]), submit_date_change(second, link, events[1])
            )
            assert (repeated.status_code, repeated.json()) == (200, (await original).json())
            assert form.headers["location"].startswith(f"/r/{repeated.json()['link']}")
        assert await simulation.taken(events[:2]) == [0, 11]

    simulate(scenario)


async def test_resubmitted_form_does_not_reveal_the_next_holders_link():
    """The new registration has been transferred, so its link is another person's."""
    async with running_platform() as platform:
        link, _, events = await create_paid_order(platform)
        new_id = (await rebook(platform, link, events[1])).json()["registration"]
        assert (await platform.organizer.post(f"/v1/registrations/{new_id}/transfer", json=BOB)).is_success
        assert (
            (await submit_date_change(platform, link, events[1])).headers["location"].startswith(f"/r/{link}")
        )
