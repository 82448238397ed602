"""Links and ticket codes issued after a backup stay invalid once that backup is restored.

They contain a holder version, which rises with each transfer. The versions lost in a restore must never be
reused.
"""

import re

import pytest

from tests.support.console.browsing import mails, running_console
from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.restores import simulate_restore
from tests.support.site.links import link_in
from veltrix.domain.credentials import short_event
from veltrix.domain.identifiers import received_id

pytestmark = pytest.mark.extended

CY = {"contact": order_body("Cy")["contact"]}
LOST_VERSIONS = range(2, 6)
"""Holder versions that transfers after the backup could have issued. The buyer has version 1."""


async def create_registration(platform, tickets=1):
    event = await platform.open_event()
    return event, (await platform.register(event, order_body("Ada", tickets))).json()["registration"]["id"]


async def status_of(platform, link):
    """Return the link's HTTP status: 200 if valid, 410 if replaced, and 404 if unknown."""
    return (await platform.public.get(f"/v1/registrations/{link}")).status_code


async def scan(platform, event, ticket_number, holder_version):
    body = {
        "scan_id": new_idempotency_key(),
        "ticket": platform.signer.ticket_code(event, ticket_number, holder_version),
    }
    response = await platform.organizer.post(f"/v1/events/{event}/check-ins", json=body)
    return "admitted" if response.is_success else response.json()["type"].rpartition("/")[2]


async def transfer(platform, registration_id, **overrides):
    response = await platform.organizer.post(
        f"/v1/registrations/{registration_id}/transfer", json=CY | overrides
    )
    assert response.is_success, response.text
    return await platform.ledger.registration(registration_id)


@pytest.mark.parametrize("is_correction", [False, True])
async def test_lost_links_and_codes_are_invalid_for_the_next_holder(is_correction):
    async with running_console() as (platform, _, _):
        event, ada = await create_registration(platform)
        await simulate_restore(platform)
        assert await status_of(platform, platform.signer.link(ada, 1)) == 200
        if is_correction:
            correction = {"contact": {"email": "ada@example.com"}}
            assert (await platform.organizer.patch(f"/v1/registrations/{ada}", json=correction)).is_success
        else:
            await transfer(platform, ada)
        updated = await platform.ledger.registration(ada)
        (ticket,) = updated.items
        for lost_version in LOST_VERSIONS:
            assert await status_of(platform, platform.signer.link(ada, lost_version)) == 404
            assert await status_of(platform, platform.signer.ticket_link(ada, 1, lost_version)) == 404
            assert (await scan(platform, event, 1, lost_version)).endswith("ticket_replaced")
        assert await status_of(platform, platform.signer.link(ada, 1)) == 410
        assert await status_of(platform, platform.signer.ticket_link(ada, 1, 1)) == 410
        assert await status_of(platform, platform.signer.link(ada, updated.holder)) == 200
        assert updated.is_passed_on is not is_correction
        await simulate_restore(platform)
        code = platform.signer.ticket_code(event, 1, ticket.holder)
        assert (await platform.public.get(f"/t/{short_event(event)}/{code}")).status_code == 200
        assert await scan(platform, event, 1, ticket.holder) == "admitted"


async def test_ticket_split_off_again_after_a_restore_gets_a_new_link():
    """The new registration has the same id as the lost one, so only the holder version differs."""
    async with running_platform() as platform:
        _, ada = await create_registration(platform, tickets=2)
        await simulate_restore(platform)
        path = f"/v1/registrations/{platform.signer.link(ada, 1)}/offers"
        offer = (await platform.public.post(path, json={"seat": 2})).json()["offer"]
        headers = {"idempotency-key": new_idempotency_key()}
        links = set()
        for _ in range(2):
            accepted = await platform.public.post(f"/v1/offers/{offer}/accept", json=CY, headers=headers)
            links.add(accepted.json()["link"])
            await simulate_restore(platform)
        (link,) = links
        assert await status_of(platform, link) == 200
        assert await status_of(platform, platform.signer.link(received_id(ada, 2), 1)) == 404
        assert not (await platform.ledger.registration(received_id(ada, 2))).is_passed_on
        for _ in range(2):  # the second request changes nothing
            assert (
                await platform.public.post(f"/v1/registrations/{link}/cancel", json={})
            ).status_code == 200


async def test_confirming_an_email_change_returns_a_valid_link_each_time():
    async with running_platform() as platform:
        _, ada = await create_registration(platform)
        await simulate_restore(platform)
        path = f"/v1/registrations/{platform.signer.link(ada, 1)}/address"
        await platform.public.post(path, json={"email": "ada@example.com"})
        mail_token = link_in(mails(platform)[0][1]).removeprefix("/a/")
        for _ in range(2):
            confirmed = await platform.public.post(f"/v1/addresses/{mail_token}/confirm")
            assert await status_of(platform, confirmed.json()["link"]) == 200


async def test_later_restore_of_the_same_backup_skips_more_holder_versions():
    """Transfers after the first restore are lost too."""
    holders = []
    for minutes in (1, 2):
        async with running_platform() as platform:
            _, ada = await create_registration(platform)
            await simulate_restore(platform, after_ms=minutes * 60_000)
            holders.append((await transfer(platform, ada)).holder)
    assert holders[1] > holders[0] + max(LOST_VERSIONS)


async def test_calendar_sequence_skips_ahead_after_a_restore():
    """Calendars ignore an entry whose SEQUENCE is lower than one that they have seen."""
    async with running_platform() as platform:
        _, ada = await create_registration(platform)
        await simulate_restore(platform)
        entry = (await platform.public.get(f"/r/{platform.signer.link(ada, 1)}/calendar.ics")).text
        assert int(re.search(r"SEQUENCE:(\d+)", entry)[1]) > 10_000


@pytest.mark.parametrize("missed_reads", [1, 2, 3, 4])
async def test_a_registration_that_reappears_during_a_read_is_not_reported_as_deleted(missed_reads):
    """A failover has lost the commit, and the command is decided again."""
    async with running_console() as (platform, _, _):
        _, ada = await create_registration(platform)
        read = platform.ledger.registration
        misses = [None] * missed_reads

        async def reappearing(*args, **kwargs):
            return misses.pop() if misses else await read(*args, **kwargs)

        platform.ledger.registration = reappearing
        assert await status_of(platform, platform.signer.link(ada, 1)) in (200, 503)
