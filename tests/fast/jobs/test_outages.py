"""Tests that started jobs finish after an outage of any length, without a retry by the client."""

import asyncio
from dataclasses import replace

import pytest

from tests.support.house import person, strong_key
from tests.support.outages import RESUMES_S, a_simulated_house, in_simulated_time, let_pass, stalled_kinds
from tests.support.payments.shop import TERMS, begun, noticed
from tests.support.series.bookings import book, booking
from tests.support.series.date_changes import registration
from tests.support.series.passes import OFFER, a_sale
from tests.support.series.series import a_series, dates
from tests.support.slots import MUSEUM, visit
from veltrix.domain import limits
from veltrix.jobs.runner import JobStatus
from veltrix.jobs.stalls import WorkKind
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.ports.errors import Unavailable

EVENINGS = {
    "starts_at": "2031-03-18T19:00",
    "ends_at": "2031-03-18T21:00",
    "categories": [{"key": "std", "title": "Evening", "price": {"amount_minor": 2000, "currency": "EUR"}}],
    "payment": {"at_door": True},
    "returning": True,
}


async def a_weekly_series(house, *, series=None, **changes):
    """Create a series, and return its id and the event ids of its first four occurrences."""
    series_id = await a_series(house, event=await house.open_event(**EVENINGS | changes), **series or {})
    return series_id, [occurrence["event"] for occurrence in await dates(house, series_id)][:4]


async def a_booking(house, events, method="at_door"):
    """Book the events, and return the link and API path of the first registration."""
    link = (await book(house, booking(events, payment=method))).json()["dates"][0]["link"]
    return link, f"/v1/registrations/{(await registration(house, link))['id']}"


async def registrations(house, events):
    pages = [(await house.organizer.get(f"/v1/events/{event}/registrations")).json() for event in events]
    return [row for page in pages for row in page["items"]]


async def balances(house, events):
    """Return the status and amount paid of each registration."""
    return [(row["status"], row["payment"]["paid_minor"]) for row in await registrations(house, events)]


async def statuses(house, series):
    return [occurrence["status"] for occurrence in await dates(house, series)]


# Each case prepares, yields the request that starts a job of its kind, and then checks the result.


async def action(house):
    event = await house.open_event(**EVENINGS)
    for name in "Ada", "Bob":
        await house.register(event, person(name))
    job = (await house.organizer.post(f"/v1/events/{event}/actions", json={"action": "confirm"})).json()
    yield house.organizer.post(f"/v1/jobs/{job['id']}/begin")
    assert await balances(house, [event]) == [("confirmed", 2000)] * 2


async def address(house):
    _, events = await a_weekly_series(house)
    _, path = await a_booking(house, events)
    yield house.organizer.patch(path, json={"contact": {"email": "right@example.org"}})
    assert [row["contact"]["email"] for row in await registrations(house, events)] == [
        "right@example.org"
    ] * 4


async def all_dates(house):
    _, events = await a_weekly_series(house)
    _, path = await a_booking(house, events)
    yield house.organizer.post(f"{path}/dates/cancel")
    assert await balances(house, events) == [("cancelled", 0)] * 4


async def answers(house):
    form = {"version": 1, "questions": [{"key": "diet", "label": "Diet", "required": False}]}
    event = await house.open_event(**EVENINGS, form=form, answers_kept_days=1)
    await house.register(event, person(answers={"diet": "vegan"}))
    yield let_pass(hours=17 * 24, retries=1)
    assert [row["answers"] for row in await registrations(house, [event])] == [{}]


async def slot_cancellation(house):
    event = await house.open_event(**MUSEUM)
    for name in "Ada", "Bob":
        await house.register(event, visit(name, "entry/1"))
    yield house.organizer.post(f"/v1/events/{event}/slots/cancel", json={"slots": ["entry/1"]})
    assert [row["status"] for row in await registrations(house, [event])] == ["cancelled"] * 2


async def day_refund(house):
    days = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00", "rule": "FREQ=WEEKLY;COUNT=4"}
    event = await house.open_event(**EVENINGS | {"days": days, "ends_at": "2031-04-08T21:00"})
    for name in "Ada", "Bob":
        await house.register(event, person(name))
    yield house.organizer.post(f"/v1/events/{event}/days/day-2/cancel", json={"refund": True})
    assert [row["payment"]["due_minor"] for row in await registrations(house, [event])] == [1500] * 2


async def reschedule(house):
    event = await house.open_event()
    (seat,) = (await house.register(event)).json()["registration"]["seats"]
    scan = {"ticket": seat["ticket"], "scan_id": "scan-on-the-first-date"}
    (await house.organizer.post(f"/v1/events/{event}/check-ins", json=scan)).raise_for_status()
    body = {"starts_at": "2031-05-02T10:00", "revalidate_tickets": True}
    yield house.organizer.post(f"/v1/events/{event}/reschedule", json=body)
    assert [row["seats"][0].get("checked_in_at") for row in await registrations(house, [event])] == [None]


async def export(house):
    event = await house.open_event()
    await house.register(event)
    yield house.organizer.post(f"/v1/events/{event}/exports", json={"format": "csv"})
    (job,) = (await house.organizer.get("/v1/jobs")).json()["items"]
    assert "ada@example.org" in (await house.organizer.get(f"/v1/jobs/{job['id']}/file")).text


async def list_import(house):
    event, content = await house.open_event(), "name,email\nAda,ada@example.org\nBob,bob@example.org\n"
    uploads, body = f"/v1/events/{event}/uploads", {"columns": {"A": "name", "B": "email"}, "category": "std"}
    upload = (
        await house.organizer.post(uploads, content=content, headers={"content-type": "text/csv"})
    ).json()
    job = (await house.organizer.post(f"{uploads}/{upload['id']}/import", json=body)).json()
    yield house.organizer.post(f"/v1/jobs/{job['id']}/begin")
    assert (await house.organizer.get(f"/v1/jobs/{job['id']}")).json()["counts"] == {"accepted": 2}
    assert len(await registrations(house, [event])) == 2
    await let_pass(hours=1, retries=1)
    assert (await house.organizer.get(f"{uploads}/{upload['id']}")).status_code == 404


async def invoice_books(house):
    yield house.organizer.post("/v1/invoice-books", json={"month": "2031-02"})
    assert (await house.organizer.get("/v1/jobs")).json()["items"][0]["file"]


async def message(house):
    path = f"/v1/events/{await house.open_event()}/messages"
    body = {"texts": {"en": {"subject": "Room", "text": "We meet upstairs."}}, "send": {"when": "now"}}
    yield house.organizer.post(path, json=body)
    assert [sent["status"] for sent in (await house.organizer.get(path)).json()["items"]] == ["sent"]


async def invitations(house):
    path = f"/v1/events/{await house.open_event()}/invitations"
    yield house.organizer.post(path, json={"addresses": "ada@example.org"})
    assert (await house.organizer.get(path)).json()["counts"]["unsent"] == 0
    assert len(await house.notification_settings.actions(0, 10)) == 1


async def invitation_deletion(house):
    event = await house.open_event()
    await house.organizer.post(f"/v1/events/{event}/invitations", json={"addresses": "ada@example.org"})
    await house.organizer.post(f"/v1/events/{event}/cancel")
    yield house.organizer.delete(f"/v1/events/{event}")
    assert await house.service.base.stores.invitations.last_number("acme", event) == 0


async def new_series(house):
    body = {"event": await house.open_event(**EVENINGS), "rule": "FREQ=WEEKLY;COUNT=3"}
    yield house.organizer.post("/v1/series", json=body)
    assert [event["status"] for event in (await house.organizer.get("/v1/events")).json()["items"]] == [
        "open"
    ] * 3


async def pass_offer(house):
    series, _ = await a_weekly_series(house)
    yield house.organizer.post(f"/v1/series/{series}/cards", json=OFFER)
    assert len((await house.organizer.get(f"/v1/series/{series}/cards")).json()["offers"]) == 1


async def pass_sync(house):
    series, sale = await a_sale(house)
    first = (await dates(house, series))[0]["event"]
    yield house.organizer.post(f"/v1/series/{series}/changes", json={"event": first, "what": "cancel"})
    assert (await house.organizer.get(f"/v1/events/{sale}")).json()["status"] == "closed"


async def series_change(house):
    series, events = await a_weekly_series(house)
    yield house.organizer.post(f"/v1/series/{series}/changes", json={"event": events[2], "what": "cancel"})
    assert await statuses(house, series) == ["open"] * 2 + ["cancelled"] * 4


async def rebooking(house):
    _, events = await a_weekly_series(house, series={"changeable_until": 24})
    created = (await house.register(events[0])).json()
    path = f"/v1/registrations/{created['registration']['id']}"
    assert (await house.organizer.post(f"{path}/payments", json={"amount_minor": 2000})).is_success
    yield house.public.post(f"/v1/registrations/{created['link']}/other-dates", json={"event": events[2]})
    assert await balances(house, events) == [("cancelled", 0), ("confirmed", 2000)]


CASES = {
    "action": action,
    "reschedule": reschedule,
    "day_refund": day_refund,
    "slot_cancellation": slot_cancellation,
    "address": address,
    "all-dates": all_dates,
    "answers": answers,
    "export": export,
    "import": list_import,
    "invoice_books": invoice_books,
    "invitation_deletion": invitation_deletion,
    "invitations": invitations,
    "message": message,
    "series": new_series,
    "series-card": pass_offer,
    "series-card-likeness": pass_sync,
    "series-change": series_change,
    "series-date": rebooking,
    "series-rebooking": rebooking,
}


@pytest.mark.parametrize("name", CASES)
@in_simulated_time
async def test_every_kind_of_job_outlasts_an_outage(name):
    """Command processing stops when the job starts.

    The job's last step also fails, which covers jobs that send no commands. The import's outage lasts longer
    than its upload is normally kept.
    """
    rules_version = 10 if name == "series-date" else limits.NEWEST_RULES
    async with a_simulated_house(rules_version=rules_version) as house:
        jobs, case, job_ids = house.service.jobs, CASES[name](house), []
        assert jobs.kinds.keys() == CASES.keys()
        request, kind = await anext(case), jobs.kinds[name]

        async def interrupted_step(context):
            if not job_ids:
                job_ids.append(context.id)
                await house.pause()
            if (due_ms := await kind.step(context)) is None:
                raise Unavailable("the store is down")
            return due_ms

        jobs.register(replace(kind, step=interrupted_step))
        await request
        await let_pass(hours=50 if name == "import" else 6)
        job = (await house.organizer.get(f"/v1/jobs/{job_ids[0]}")).json()
        assert (job["status"] in ("waiting", "running"), "stalled_since" in job) == (True, True), job
        jobs.register(kind)
        await house.decide()
        await asyncio.sleep(RESUMES_S + limits.JOB_LEASE_S)
        assert (await jobs.records.get("acme", job_ids[0])).value.status is JobStatus.DONE
        await anext(case, None)
        assert await stalled_kinds(house) == set()


async def through_an_outage(house, client, path, body=None, hours=6):
    """Send a request while processing is down, wait for recovery, and return a function that resends it."""
    headers = {"idempotency-key": strong_key()}

    def send():
        return client.post(path, json=body, headers=headers)

    await house.pause()
    assert (await send()).status_code == 503
    await let_pass(hours)
    assert WorkKind.JOB in await stalled_kinds(house)
    await house.decide()
    await asyncio.sleep(RESUMES_S)
    return send


@pytest.mark.parametrize("hours", [6, 21 * 24])
@in_simulated_time
async def test_paid_course_is_fully_cancelled_after_an_outage(hours):
    """The refund is 64 of 80 euros, as at the time of the request, even if the cancellation deadline
    passes during the outage.
    """
    provider, steps = SimulatedProvider(), [{"hours": 24, "percent": 80}]
    async with a_simulated_house(partitions=3, payment_providers={"stripe": provider}) as house:
        await house.organizer.put("/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"})
        terms = TERMS | {"refund_steps": steps, "returning_until": 24}
        _, events = await a_weekly_series(
            house, series={"only_together": True, "rule": "FREQ=WEEKLY;COUNT=4"}, **terms
        )
        link, _ = await a_booking(house, events, "online")
        payment = (await begun(house, link))["id"]
        provider.pay(payment)
        await noticed(house, payment)
        await asyncio.sleep(5)
        repeat = await through_an_outage(
            house, house.public, f"/v1/registrations/{link}/dates/cancel", hours=hours
        )
        assert await balances(house, events) == [("cancelled", 400)] * 4
        assert provider.page_of(payment).refunded_minor == 6400
        assert (await repeat()).status_code == 200


@in_simulated_time
async def test_interrupted_booking_cancellation_completes_after_the_deadline():
    async with a_simulated_house() as house:
        _, events = await a_weekly_series(house, returning_until=24)
        link, path = await a_booking(house, events)
        assert (await house.organizer.post(f"{path}/dates/payments", json={"amount_minor": 8000})).is_success
        append, appended = house.log.append, []

        async def append_once(partition, record):
            if appended:
                raise Unavailable("the log is down")
            appended.append(record)
            return await append(partition, record)

        house.log.append = append_once
        assert (await house.public.post(f"/v1/registrations/{link}/dates/cancel")).status_code == 503
        await let_pass(hours=21 * 24)
        del house.log.append
        await asyncio.sleep(RESUMES_S)
        assert [status for status, _ in await balances(house, events)] == ["cancelled"] * 4


@in_simulated_time
async def test_one_bank_transfer_for_a_course_is_recorded_once():
    async with a_simulated_house(partitions=3) as house:
        _, events = await a_weekly_series(house)
        _, path = await a_booking(house, events)
        body = {"amount_minor": 8000, "reference": "statement 1"}
        repeat = await through_an_outage(house, house.organizer, f"{path}/dates/payments", body)
        assert await balances(house, events) == [("confirmed", 2000)] * 4
        assert (await repeat()).status_code == 200
        assert await balances(house, events) == [("confirmed", 2000)] * 4


@in_simulated_time
async def test_a_payment_that_is_entered_again_during_the_outage_is_refused():
    """The first job also cannot be stopped halfway, and its retries append nothing to the log."""
    async with a_simulated_house() as house:
        _, events = await a_weekly_series(house)
        await a_booking(house, events)
        paths = [
            f"/v1/registrations/{row['id']}/dates/payments" for row in await registrations(house, events)
        ]
        await house.pause()
        assert (await house.organizer.post(paths[0], json={"amount_minor": 8000})).status_code == 503
        appended = await house.appended()
        await let_pass(hours=1)
        again = await house.organizer.post(paths[1], json={"amount_minor": 8000})
        assert (again.status_code, again.json()["type"]) == (
            409,
            "urn:veltrix:problem:payment_being_recorded",
        )
        (job,) = (await house.organizer.get(f"/v1/jobs?event={events[0]}")).json()["items"]
        assert job["indivisible"]
        assert not (await house.organizer.delete(f"/v1/jobs/{job['id']}")).json()["stopping"]
        assert await house.appended() == appended
        await house.decide()
        await asyncio.sleep(RESUMES_S)
        assert await balances(house, events) == [("confirmed", 2000)] * 4


@in_simulated_time
async def test_a_repeated_rebooking_gets_the_new_registration():
    async with a_simulated_house(partitions=3) as house:
        _, events = await a_weekly_series(house, series={"changeable_until": 24})
        created = (await house.register(events[0])).json()
        path = f"/v1/registrations/{created['registration']['id']}"
        assert (await house.organizer.post(f"{path}/payments", json={"amount_minor": 2000})).is_success
        path = f"/v1/registrations/{created['link']}/other-dates"
        repeat = await through_an_outage(house, house.public, path, {"event": events[2]})
        assert await balances(house, events) == [("cancelled", 0), ("confirmed", 2000)]
        assert (await repeat()).is_success
        assert await balances(house, events) == [("cancelled", 0), ("confirmed", 2000)]


@in_simulated_time
async def test_job_abandoned_by_release_0_7_resumes_only_when_the_request_is_retried():
    """The job must not resume by itself, because the organizer may have recorded the rest manually."""
    async with a_simulated_house() as house:
        _, events = await a_weekly_series(house)
        _, path = await a_booking(house, events)
        request = {"json": {"amount_minor": 8000}, "headers": {"idempotency-key": strong_key()}}
        await house.pause()
        assert (await house.organizer.post(f"{path}/dates/payments", **request)).status_code == 503
        records = house.service.jobs.records
        (record,) = await records.page("acme", 1, event=events[0])
        record.value.status, record.value.problem, record.value.claim = JobStatus.FAILED, "overloaded", ""
        assert await records.change(record, record.value, due_ms=0)
        await house.decide()
        await let_pass(hours=1)
        assert [paid_minor for _, paid_minor in await balances(house, events)] == [2000, 0, 0, 0]
        assert (await house.organizer.post(f"{path}/dates/payments", **request)).status_code == 200
        assert await balances(house, events) == [("confirmed", 2000)] * 4


@in_simulated_time
async def test_series_is_completed_after_a_crash_before_its_job_starts():
    """Another process takes over when the lease expires."""
    async with a_simulated_house() as house:
        jobs, body = (
            house.service.jobs,
            {"event": await house.open_event(**EVENINGS), "rule": "FREQ=WEEKLY;COUNT=3"},
        )

        async def die(*_arguments, **_options):
            del jobs.start
            raise Unavailable("the process dies")

        jobs.start = die
        assert (await house.organizer.post("/v1/series", json=body)).status_code == 503
        await asyncio.sleep(limits.WORK_LEASE_S + limits.SERIES_LOOK_S + 5)
        assert len((await house.organizer.get("/v1/events")).json()["items"]) == 3
