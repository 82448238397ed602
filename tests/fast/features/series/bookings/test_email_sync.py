"""Tests that correcting an e-mail address updates all dates of a multi-date booking or a multi-visit pass.

Like a transfer to another person, a correction replaces each registration's secret link. Unlike a transfer,
it keeps the buyer's access to invoices. `invoices` returns (is a cancellation, total in cents) for each
document that a link can see.
"""

import json

import pytest

from tests.support.console.browsing import mails
from tests.support.invoices.bookings import invoices
from tests.support.invoices.business import COMPANY, SELLER
from tests.support.payments.shop import eventually
from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.series.bookings import book, booking_body, open_dates
from tests.support.series.passes import book as book_visit
from tests.support.series.passes import buy_pass, create_pass_sale
from tests.support.series.priced_dates import PRICED, book_priced_dates
from tests.support.series.series import fetch_dates as dates_of
from tests.support.site.links import link_in
from veltrix.foundation.jobs.runner import JobRunner
from veltrix.foundation.web.authentication import new_api_key
from veltrix.ports.access import Scope

pytestmark = pytest.mark.extended

CORRECT_EMAIL = "ada@example.com"


async def id_of(platform, link):
    """Return the id of the registration behind a link."""
    return (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]["id"]


async def link_of(platform, registration):
    """Return the current link of a registration."""
    return platform.signer.link(registration, (await platform.ledger.registration(registration)).holder)


async def correct_email(platform, registration, client=None):
    """Correct the address as the organizer and return the new link."""
    body = {"contact": {"email": CORRECT_EMAIL}}
    response = await (client or platform.organizer).patch(f"/v1/registrations/{registration}", json=body)
    assert response.status_code == 200, response.text
    return await link_of(platform, registration)


async def transfer_to_bo(platform, registration):
    """Transfer the registration to Bo and return his link."""
    body = {"contact": order_body("Bo")["contact"]}
    response = await platform.organizer.post(f"/v1/registrations/{registration}/transfer", json=body)
    assert response.status_code == 200, response.text
    return await link_of(platform, registration)


async def addresses(platform, ids):
    """Return the contact address of each registration."""
    views = [
        (await platform.organizer.get(f"/v1/registrations/{registration_id}")).json()
        for registration_id in ids
    ]
    return [view["contact"]["email"] for view in views]


async def reachable_ids(platform, link):
    """Return the ids of all registrations that the link gives access to."""
    dates = (await platform.public.get(f"/v1/registrations/{link}/dates")).json()["dates"]
    return [date["registration"] for date in dates]


async def test_invoice_stays_visible_after_a_correction_but_not_after_a_transfer():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        created = await platform.register(
            await platform.open_event(**PRICED), order_body(payment="at_door", invoice={})
        )
        registration_id = created.json()["registration"]["id"]
        assert await invoices(platform, await correct_email(platform, registration_id)) == [(False, 2500)]
        assert await invoices(platform, await transfer_to_bo(platform, registration_id)) == []
        assert await invoices(platform, await correct_email(platform, registration_id)) == []


async def test_requested_receipt_is_still_issued_after_a_correction():
    async with running_platform() as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER | {"receipts": True})
        created = await platform.register(
            await platform.open_event(**PRICED), order_body(payment="at_door", invoice={})
        )
        registration_id = created.json()["registration"]["id"]
        link = await correct_email(platform, registration_id)
        await platform.organizer.post(
            f"/v1/registrations/{registration_id}/payments", json={"amount_minor": 2500}
        )
        assert await invoices(platform, link) == [(False, 2500)]


async def test_correction_applies_to_cancelled_dates_but_not_transferred_ones():
    """One mail has the new links, no job stores the address, and an erasure also destroys the old data."""
    async with running_platform(partitions=3) as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        events = await open_dates(platform, [3] * 4, **PRICED)
        created = (await book(platform, booking_body(events, payment="at_door", invoice=COMPANY))).json()
        old_links = [item["link"] for item in created["dates"]]
        ids = [await id_of(platform, item) for item in old_links]
        await eventually(lambda: invoices(platform, old_links[0]))
        await platform.organizer.post(f"/v1/registrations/{ids[0]}/cancel", json={})
        bo_link = await transfer_to_bo(platform, ids[3])
        mail_count = len(mails(platform))
        old_encryption_key = (await platform.ledger.registration(ids[2])).payload.key_id
        link = await correct_email(platform, ids[1])
        assert await addresses(platform, ids) == [
            CORRECT_EMAIL,
            CORRECT_EMAIL,
            CORRECT_EMAIL,
            "bo@example.org",
        ]
        assert await reachable_ids(platform, link) == ids[1:3]
        assert await reachable_ids(platform, bo_link) == ids[3:]
        assert await invoices(platform, link)
        assert await invoices(platform, bo_link) == []
        for item in old_links:
            assert "link_replaced" in (await platform.public.get(f"/v1/registrations/{item}/dates")).text
        ((to, mail),) = mails(platform)[mail_count:]
        text = mail.get_body(("plain",)).get_content()
        assert to == CORRECT_EMAIL
        assert [await link_of(platform, item) in text for item in ids] == [False, True, True, False]
        assert "example.com" not in json.dumps((await platform.organizer.get("/v1/jobs")).json())
        await platform.organizer.post(f"/v1/events/{events[2]}/erasures", json={"email": CORRECT_EMAIL})

        async def is_old_key_destroyed():
            return not await platform.vault.keys([old_encryption_key])

        await eventually(is_old_key_destroyed)


async def test_self_service_email_change_applies_to_all_dates():
    """This includes a cancelled date, and a date for which the new address already has a ticket."""
    async with running_platform() as platform:
        created, ids = await book_priced_dates(platform)
        link = created["dates"][0]["link"]
        events = [item["event"] for item in created["dates"]]
        await platform.organizer.post(f"/v1/events/{events[1]}/cancel", json={})
        await platform.register(
            events[2], order_body(payment="at_door", contact={"name": "Ada", "email": CORRECT_EMAIL})
        )
        assert "all your dates" in (await platform.public.get(f"/r/{link}/address")).text
        await platform.public.post(
            f"/r/{link}/address", data={"key": new_idempotency_key(), "email": CORRECT_EMAIL}
        )
        path = link_in(mails(platform)[-1][1])
        assert "all your dates" in (await platform.public.get(path)).text
        assert (await platform.public.post(path, data={"key": new_idempotency_key()})).status_code == 303
        assert await addresses(platform, ids) == [CORRECT_EMAIL] * 3


async def test_old_links_do_not_reveal_the_new_link_while_the_correction_job_is_pending(monkeypatch):
    async with running_platform() as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        events = await open_dates(platform, [3] * 3, **PRICED)
        created = (await book(platform, booking_body(events, payment="at_door", invoice=COMPANY))).json()
        old_links = [item["link"] for item in created["dates"]]
        ids = [await id_of(platform, item) for item in old_links]
        await eventually(lambda: invoices(platform, old_links[0]))

        async def postpone_job(record, _wait_s):
            return record

        monkeypatch.setattr(platform.service.jobs, "run_now", postpone_job)
        link = await correct_email(platform, ids[0])
        assert await reachable_ids(platform, old_links[1]) == ids[1:]
        assert await invoices(platform, old_links[1]) == []
        assert link not in (await platform.public.get(f"/r/{old_links[1]}?all=1")).text
        (job,) = await platform.service.jobs.records.page("acme", limit=1, event=events[0])
        await JobRunner.run_now(platform.service.jobs, job, wait_s=30)
        assert await reachable_ids(platform, link) == ids


async def test_restricted_api_key_corrects_only_its_own_events():
    """Otherwise the key's owner could obtain the links for other events."""
    async with running_platform() as platform:
        created, ids = await book_priced_dates(platform)
        key, secret = new_api_key("acme", [Scope.WRITE], platform.entropy, platform.clock)
        platform.add_member_key(key, [date["event"] for date in created["dates"][:2]])
        link = await correct_email(platform, ids[0], platform.client(secret))
        assert await addresses(platform, ids) == [CORRECT_EMAIL, CORRECT_EMAIL, "ada@example.org"]
        assert await reachable_ids(platform, link) == ids[:2]
        assert await reachable_ids(platform, created["dates"][2]["link"]) == ids[2:]


@pytest.mark.parametrize("corrected_index", [0, 1], ids=["pass", "visit"])
async def test_correcting_a_pass_or_a_visit_updates_the_pass_and_all_visits(corrected_index):
    async with running_platform(partitions=2) as platform:
        series, sale = await create_pass_sale(platform)
        links = [await buy_pass(platform, sale)]
        for date in (await dates_of(platform, series))[:2]:
            links.append((await book_visit(platform, links[0], date["event"])).json()["link"])
        ids = [await id_of(platform, item) for item in links]
        await correct_email(platform, ids[corrected_index])
        assert await addresses(platform, ids) == [CORRECT_EMAIL] * 3
        pass_link, *visits = [await link_of(platform, item) for item in ids]
        views = (await platform.public.get(f"/v1/registrations/{pass_link}/visits")).json()["items"]
        assert {item["link"] for item in views} == set(visits)
        assert pass_link in mails(platform)[-1][1].get_body(("plain",)).get_content()
