"""Tests that started background jobs finish after an outage of any length, without a retry by the client.

An outage stops the command processor for hours of simulated time, and `RECOVERY_S` is the time allowed for
recovery. A series is a repeating event, and a booking has one registration (2000 cents here) for each of
several of its dates.
"""

import asyncio
from dataclasses import replace

import pytest

from tests.support.name_expiry import let_names_expire
from tests.support.outages import (
    RECOVERY_S,
    advance_hours,
    in_simulated_time,
    simulated_platform,
    stalled_kinds,
)
from tests.support.payments.shop import ONLINE_PAYMENT, send_payment_webhook, start_online_payment
from tests.support.platform import new_idempotency_key, order_body
from tests.support.series.bookings import book, booking_body
from tests.support.series.date_changes import fetch_registration
from tests.support.series.legacy_rebooking import LEGACY_JOB_KIND, rebook_with_legacy_job
from tests.support.series.passes import OFFER, create_pass_sale
from tests.support.series.series import create_weekly_series, fetch_dates
from tests.support.slots import MUSEUM, slot_order_body
from veltrix.domain import limits
from veltrix.features.people.expiry_records import ExpiryStore
from veltrix.foundation.jobs.runner import JobStatus
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.jobs.steps import Step
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.ports.errors import Unavailable

pytestmark = pytest.mark.extended

PAID_EVENING = {
    "starts_at": "2031-03-18T19:00",
    "ends_at": "2031-03-18T21:00",
    "categories": [{"key": "std", "title": "Evening", "price": {"amount_minor": 2000, "currency": "EUR"}}],
    "payment": {"at_door": True},
    "returning": True,
}


async def create_series_with_dates(platform, *, series=None, **changes):
    """Create a series, and return its id and the event ids of its first four occurrences."""
    series_id = await create_weekly_series(
        platform, event=await platform.open_event(**PAID_EVENING | changes), **series or {}
    )
    return series_id, [occurrence["event"] for occurrence in await fetch_dates(platform, series_id)][:4]


async def create_booking(platform, events, method="at_door"):
    """Book the events, and return the link and API path of the first registration."""
    link = (await book(platform, booking_body(events, payment=method))).json()["dates"][0]["link"]
    return link, f"/v1/registrations/{(await fetch_registration(platform, link))['id']}"


async def registrations(platform, events):
    pages = [(await platform.organizer.get(f"/v1/events/{event}/registrations")).json() for event in events]
    return [row for page in pages for row in page["items"]]


async def balances(platform, events):
    """Return the status and amount paid of each registration."""
    return [(row["status"], row["payment"]["paid_minor"]) for row in await registrations(platform, events)]


async def occurrence_statuses(platform, series):
    return [occurrence["status"] for occurrence in await fetch_dates(platform, series)]


# There is one case for each kind of job. A case is an async generator that sets up its data, yields the
# request that starts the job, and checks the result when it is resumed after the outage.


async def bulk_action_case(platform):
    event = await platform.open_event(**PAID_EVENING)
    for name in "Ada", "Bob":
        await platform.register(event, order_body(name))
    job = (await platform.organizer.post(f"/v1/events/{event}/actions", json={"action": "confirm"})).json()
    yield platform.organizer.post(f"/v1/jobs/{job['id']}/begin")
    assert await balances(platform, [event]) == [("confirmed", 2000)] * 2


async def email_correction_case(platform):
    _, events = await create_series_with_dates(platform)
    _, path = await create_booking(platform, events)
    yield platform.organizer.patch(path, json={"contact": {"email": "right@example.org"}})
    assert [row["contact"]["email"] for row in await registrations(platform, events)] == [
        "right@example.org"
    ] * 4


async def booking_cancellation_case(platform):
    _, events = await create_series_with_dates(platform)
    _, path = await create_booking(platform, events)
    yield platform.organizer.post(f"{path}/dates/cancel")
    assert await balances(platform, events) == [("cancelled", 0)] * 4


async def answer_deletion_case(platform):
    """No request starts this job: the clock advances until the form answers expire."""
    form = {"version": 1, "questions": [{"key": "diet", "label": "Diet", "required": False}]}
    event = await platform.open_event(**PAID_EVENING, form=form, answers_kept_days=1)
    await platform.register(event, order_body(answers={"diet": "vegan"}))
    yield advance_hours(hours=17 * 24, retries=1)
    assert [row["answers"] for row in await registrations(platform, [event])] == [{}]


async def name_count_case(platform):
    await platform.register(await platform.open_event(**PAID_EVENING), order_body())
    yield platform.organizer.post("/v1/name-expiry/counts", json={"months": 6})
    (job,) = (await platform.organizer.get("/v1/jobs")).json()["items"]
    assert job["counts"] == {"expired": 0, "spared": 0}


async def name_expiry_case(platform):
    await platform.register(await platform.open_event(**PAID_EVENING), order_body())
    yield let_names_expire(platform)
    assert (await ExpiryStore(platform.externals.ports, platform.signer).find("acme")).value.surveyed_ms


async def slot_cancellation_case(platform):
    event = await platform.open_event(**MUSEUM)
    for name in "Ada", "Bob":
        await platform.register(event, slot_order_body(name, "entry/1"))
    yield platform.organizer.post(f"/v1/events/{event}/slots/cancel", json={"slots": ["entry/1"]})
    assert [row["status"] for row in await registrations(platform, [event])] == ["cancelled"] * 2


async def day_refund_case(platform):
    days = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00", "rule": "FREQ=WEEKLY;COUNT=4"}
    event = await platform.open_event(**PAID_EVENING | {"days": days, "ends_at": "2031-04-08T21:00"})
    for name in "Ada", "Bob":
        await platform.register(event, order_body(name))
    yield platform.organizer.post(f"/v1/events/{event}/days/day-2/cancel", json={"refund": True})
    assert [row["payment"]["due_minor"] for row in await registrations(platform, [event])] == [1500] * 2


async def reschedule_case(platform):
    event = await platform.open_event()
    (ticket,) = (await platform.register(event)).json()["registration"]["seats"]
    scan = {"ticket": ticket["ticket"], "scan_id": "scan-on-the-first-date"}
    (await platform.organizer.post(f"/v1/events/{event}/check-ins", json=scan)).raise_for_status()
    body = {"starts_at": "2031-05-02T10:00", "revalidate_tickets": True}
    yield platform.organizer.post(f"/v1/events/{event}/reschedule", json=body)
    assert [row["seats"][0].get("checked_in_at") for row in await registrations(platform, [event])] == [None]


async def erasure_case(platform):
    events = [await platform.open_event() for _ in range(2)]
    for event in events:
        await platform.register(event)
    yield platform.organizer.post("/v1/people/erasures", json={"email": "ada@example.org"})
    assert [row["erased"] for row in await registrations(platform, events)] == [True, True]


async def export_case(platform):
    event = await platform.open_event()
    await platform.register(event)
    yield platform.organizer.post(f"/v1/events/{event}/exports", json={"format": "csv"})
    (job,) = (await platform.organizer.get("/v1/jobs")).json()["items"]
    assert "ada@example.org" in (await platform.organizer.get(f"/v1/jobs/{job['id']}/file")).text


async def import_case(platform):
    event = await platform.open_event()
    content = "name,email\nAda,ada@example.org\nBob,bob@example.org\n"
    uploads = f"/v1/events/{event}/uploads"
    body = {"columns": {"A": "name", "B": "email"}, "category": "std"}
    upload = (
        await platform.organizer.post(uploads, content=content, headers={"content-type": "text/csv"})
    ).json()
    job = (await platform.organizer.post(f"{uploads}/{upload['id']}/import", json=body)).json()
    yield platform.organizer.post(f"/v1/jobs/{job['id']}/begin")
    assert (await platform.organizer.get(f"/v1/jobs/{job['id']}")).json()["counts"] == {"accepted": 2}
    assert len(await registrations(platform, [event])) == 2
    await advance_hours(hours=1, retries=1)
    assert (await platform.organizer.get(f"{uploads}/{upload['id']}")).status_code == 404


async def accounting_export_case(platform):
    yield platform.organizer.post("/v1/invoice-books", json={"month": "2031-02"})
    assert (await platform.organizer.get("/v1/jobs")).json()["items"][0]["file"]


async def message_case(platform):
    path = f"/v1/events/{await platform.open_event()}/messages"
    body = {"texts": {"en": {"subject": "Room", "text": "We meet upstairs."}}, "send": {"when": "now"}}
    yield platform.organizer.post(path, json=body)
    assert [sent["status"] for sent in (await platform.organizer.get(path)).json()["items"]] == ["sent"]


async def news_case(platform):
    body = {"texts": {"en": {"subject": "Term", "text": "Booking is open."}}, "send": {"when": "now"}}
    yield platform.organizer.post("/v1/news", json=body | {"to": {"followers": True}})
    news = (await platform.organizer.get("/v1/news")).json()["items"]
    assert [sent["status"] for sent in news] == ["sent"]


async def invitations_case(platform):
    path = f"/v1/events/{await platform.open_event()}/invitations"
    yield platform.organizer.post(path, json={"addresses": "ada@example.org"})
    assert (await platform.organizer.get(path)).json()["counts"]["unsent"] == 0
    assert len(await platform.notification_settings.actions(after_seq=0, limit=10)) == 1


async def invitation_deletion_case(platform):
    event = await platform.open_event()
    await platform.organizer.post(f"/v1/events/{event}/invitations", json={"addresses": "ada@example.org"})
    await platform.organizer.post(f"/v1/events/{event}/cancel")
    yield platform.organizer.delete(f"/v1/events/{event}")
    assert await platform.service.foundation.stores.invitations.last_number("acme", event) == 0


async def new_series_case(platform):
    body = {"event": await platform.open_event(**PAID_EVENING), "rule": "FREQ=WEEKLY;COUNT=3"}
    yield platform.organizer.post("/v1/series", json=body)
    assert [event["status"] for event in (await platform.organizer.get("/v1/events")).json()["items"]] == [
        "open"
    ] * 3


async def pass_offer_case(platform):
    series, _ = await create_series_with_dates(platform)
    yield platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER)
    assert len((await platform.organizer.get(f"/v1/series/{series}/cards")).json()["offers"]) == 1


async def pass_sync_case(platform):
    """Cancelling a series closes the sale of its multi-visit passes."""
    series, pass_event = await create_pass_sale(platform)
    first_date = (await fetch_dates(platform, series))[0]["event"]
    yield platform.organizer.post(
        f"/v1/series/{series}/changes", json={"event": first_date, "what": "cancel"}
    )
    assert (await platform.organizer.get(f"/v1/events/{pass_event}")).json()["status"] == "closed"


async def series_change_case(platform):
    series, events = await create_series_with_dates(platform)
    yield platform.organizer.post(f"/v1/series/{series}/changes", json={"event": events[2], "what": "cancel"})
    assert await occurrence_statuses(platform, series) == ["open"] * 2 + ["cancelled"] * 4


async def rebooking_case(platform):
    _, events = await create_series_with_dates(platform, series={"changeable_until": 24})
    created = (await platform.register(events[0])).json()
    path = f"/v1/registrations/{created['registration']['id']}"
    assert (await platform.organizer.post(f"{path}/payments", json={"amount_minor": 2000})).is_success
    yield platform.public.post(f"/v1/registrations/{created['link']}/other-dates", json={"event": events[2]})
    assert await balances(platform, events) == [("cancelled", 0), ("confirmed", 2000)]


CASES_BY_JOB_KIND = {
    "action": bulk_action_case,
    "reschedule": reschedule_case,
    "day_refund": day_refund_case,
    "slot_cancellation": slot_cancellation_case,
    "address": email_correction_case,
    "all-dates": booking_cancellation_case,
    "answers": answer_deletion_case,
    "erasure": erasure_case,
    "name_count": name_count_case,
    "name_expiry": name_expiry_case,
    "export": export_case,
    "import": import_case,
    "invoice_books": accounting_export_case,
    "invitation_deletion": invitation_deletion_case,
    "invitations": invitations_case,
    "message": message_case,
    "news": news_case,
    "series": new_series_case,
    "series-card": pass_offer_case,
    "series-card-likeness": pass_sync_case,
    "series-change": series_change_case,
    LEGACY_JOB_KIND: rebooking_case,
    "series-rebooking": rebooking_case,
}


@pytest.mark.parametrize("name", CASES_BY_JOB_KIND)
@in_simulated_time
async def test_every_kind_of_job_outlasts_an_outage(name, monkeypatch):
    """Command processing stops when the job starts.

    The job's last step also fails, which covers jobs that send no commands. The import's outage lasts longer
    than its upload is normally kept.
    """
    if name == LEGACY_JOB_KIND:
        rebook_with_legacy_job(monkeypatch)
    async with simulated_platform() as platform:
        jobs = platform.service.jobs
        case = CASES_BY_JOB_KIND[name](platform)
        job_ids = []
        assert jobs.kinds.keys() == CASES_BY_JOB_KIND.keys()
        request = await anext(case)
        kind = jobs.kinds[name]

        async def interrupted_step(context):
            if not job_ids:
                job_ids.append(context.id)
                await platform.stop_processing()
            if (next_step := await kind.step(context)) is Step.DONE:
                raise Unavailable("the store is down")
            return next_step

        jobs.register(replace(kind, step=interrupted_step))
        await request
        await advance_hours(hours=50 if name == "import" else 6)
        job = (await platform.organizer.get(f"/v1/jobs/{job_ids[0]}")).json()
        assert job["status"] in ("waiting", "running"), job
        assert "stalled_since" in job, job
        jobs.register(kind)
        await platform.start_processing()
        await asyncio.sleep(RECOVERY_S + limits.JOB_LEASE_S)
        assert (await jobs.records.get("acme", job_ids[0])).value.status is JobStatus.DONE
        await anext(case, None)
        assert await stalled_kinds(platform) == set()


async def send_during_outage(platform, client, path, body=None, hours=6):
    """Send a request while processing is down, wait for recovery, and return a function that resends it."""
    headers = {"idempotency-key": new_idempotency_key()}

    def send():
        return client.post(path, json=body, headers=headers)

    await platform.stop_processing()
    assert (await send()).status_code == 503
    await advance_hours(hours)
    assert WorkKind.JOB in await stalled_kinds(platform)
    await platform.start_processing()
    await asyncio.sleep(RECOVERY_S)
    return send


@pytest.mark.parametrize("hours", [6, 21 * 24])
@in_simulated_time
async def test_paid_course_is_fully_cancelled_after_an_outage(hours):
    """The refund is 64 of 80 euros, as at the time of the request, even if the cancellation deadline
    passes during the outage.
    """
    provider = SimulatedProvider()
    steps = [{"hours": 24, "percent": 80}]
    async with simulated_platform(partitions=3, payment_providers={"stripe": provider}) as platform:
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        terms = ONLINE_PAYMENT | {"refund_steps": steps, "returning_until": 24}
        _, events = await create_series_with_dates(
            platform, series={"only_together": True, "rule": "FREQ=WEEKLY;COUNT=4"}, **terms
        )
        link, _ = await create_booking(platform, events, "online")
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        await send_payment_webhook(platform, payment)
        await asyncio.sleep(5)
        resend = await send_during_outage(
            platform, platform.public, f"/v1/registrations/{link}/dates/cancel", hours=hours
        )
        assert await balances(platform, events) == [("cancelled", 400)] * 4
        assert provider.page_of(payment).refunded_minor == 6400
        assert (await resend()).status_code == 200


@in_simulated_time
async def test_interrupted_booking_cancellation_completes_after_the_deadline():
    async with simulated_platform() as platform:
        _, events = await create_series_with_dates(platform, returning_until=24)
        link, path = await create_booking(platform, events)
        assert (
            await platform.organizer.post(f"{path}/dates/payments", json={"amount_minor": 8000})
        ).is_success
        append = platform.log.append
        appended = []

        async def append_once(partition, record):
            if appended:
                raise Unavailable("the log is down")
            appended.append(record)
            return await append(partition, record)

        platform.log.append = append_once
        assert (await platform.public.post(f"/v1/registrations/{link}/dates/cancel")).status_code == 503
        await advance_hours(hours=21 * 24)
        del platform.log.append
        await asyncio.sleep(RECOVERY_S)
        assert [status for status, _ in await balances(platform, events)] == ["cancelled"] * 4


@in_simulated_time
async def test_one_bank_transfer_for_a_course_is_recorded_once():
    async with simulated_platform(partitions=3) as platform:
        _, events = await create_series_with_dates(platform)
        _, path = await create_booking(platform, events)
        body = {"amount_minor": 8000, "reference": "statement 1"}
        resend = await send_during_outage(platform, platform.organizer, f"{path}/dates/payments", body)
        assert await balances(platform, events) == [("confirmed", 2000)] * 4
        assert (await resend()).status_code == 200
        assert await balances(platform, events) == [("confirmed", 2000)] * 4


@in_simulated_time
async def test_a_payment_that_is_entered_again_during_the_outage_is_refused():
    """The first job also cannot be stopped halfway, and its retries append nothing to the log."""
    async with simulated_platform() as platform:
        _, events = await create_series_with_dates(platform)
        await create_booking(platform, events)
        paths = [
            f"/v1/registrations/{row['id']}/dates/payments" for row in await registrations(platform, events)
        ]
        await platform.stop_processing()
        assert (await platform.organizer.post(paths[0], json={"amount_minor": 8000})).status_code == 503
        command_count = await platform.log_length()
        await advance_hours(hours=1)
        duplicate = await platform.organizer.post(paths[1], json={"amount_minor": 8000})
        assert duplicate.status_code == 409
        assert duplicate.json()["type"] == "urn:veltrix:problem:payment_being_recorded"
        (job,) = (await platform.organizer.get(f"/v1/jobs?event={events[0]}")).json()["items"]
        assert job["indivisible"]
        assert not (await platform.organizer.delete(f"/v1/jobs/{job['id']}")).json()["stopping"]
        assert await platform.log_length() == command_count
        await platform.start_processing()
        await asyncio.sleep(RECOVERY_S)
        assert await balances(platform, events) == [("confirmed", 2000)] * 4


@in_simulated_time
async def test_a_repeated_rebooking_gets_the_new_registration():
    async with simulated_platform(partitions=3) as platform:
        _, events = await create_series_with_dates(platform, series={"changeable_until": 24})
        created = (await platform.register(events[0])).json()
        path = f"/v1/registrations/{created['registration']['id']}"
        assert (await platform.organizer.post(f"{path}/payments", json={"amount_minor": 2000})).is_success
        path = f"/v1/registrations/{created['link']}/other-dates"
        resend = await send_during_outage(platform, platform.public, path, {"event": events[2]})
        assert await balances(platform, events) == [("cancelled", 0), ("confirmed", 2000)]
        assert (await resend()).is_success
        assert await balances(platform, events) == [("cancelled", 0), ("confirmed", 2000)]


@in_simulated_time
async def test_job_abandoned_by_release_0_7_resumes_only_when_the_request_is_retried():
    """The job must not resume by itself, because the organizer may have recorded the rest manually."""
    async with simulated_platform() as platform:
        _, events = await create_series_with_dates(platform)
        _, path = await create_booking(platform, events)
        request = {"json": {"amount_minor": 8000}, "headers": {"idempotency-key": new_idempotency_key()}}
        await platform.stop_processing()
        assert (await platform.organizer.post(f"{path}/dates/payments", **request)).status_code == 503
        records = platform.service.jobs.records
        (record,) = await records.page("acme", limit=1, event=events[0])
        record.value.status, record.value.problem, record.value.claim = JobStatus.FAILED, "overloaded", ""
        assert await records.change(record, record.value, due_ms=0)
        await platform.start_processing()
        await advance_hours(hours=1)
        assert [paid_minor for _, paid_minor in await balances(platform, events)] == [2000, 0, 0, 0]
        assert (await platform.organizer.post(f"{path}/dates/payments", **request)).status_code == 200
        assert await balances(platform, events) == [("confirmed", 2000)] * 4


@in_simulated_time
async def test_series_is_completed_after_a_crash_before_its_job_starts():
    """Another process takes over when the lease expires."""
    async with simulated_platform() as platform:
        jobs = platform.service.jobs
        body = {"event": await platform.open_event(**PAID_EVENING), "rule": "FREQ=WEEKLY;COUNT=3"}

        async def die(*_arguments, **_options):
            del jobs.start
            raise Unavailable("the process dies")

        jobs.start = die
        assert (await platform.organizer.post("/v1/series", json=body)).status_code == 503
        await asyncio.sleep(limits.WORK_LEASE_S + 5)
        assert len((await platform.organizer.get("/v1/events")).json()["items"]) == 3
