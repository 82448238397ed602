"""API tests of draws (ticket lotteries), including the background worker that runs them.

At closing, the entry list is fixed. Its order then derives from the server's secret and from a public
randomness beacon (faked here; `beacon=False` does without it). The sample draw has three seats, and the other
entrants join the waitlist. `draw.request` creates an entry, and `draw.enter` also verifies its e-mail
address.
"""

import asyncio
import csv
import io

import pytest

from tests.support.draws import draw_body, open_draw
from tests.support.platform import EVENT, POLL_S, running_platform, until
from veltrix.domain import limits
from veltrix.domain.draws import protocol
from veltrix.features.bulk import actions
from veltrix.features.events.copies import copy_request_body, moved_body
from veltrix.features.events.draw_worker import DRAW_CONTINUE_AFTER_MS
from veltrix.features.registrations import exports
from veltrix.features.registrations.attendee_lookup import find_registrations
from veltrix.features.registrations.selections import select_registration_ids
from veltrix.formats.encoding.public_facts import encode_public_fact
from veltrix.ops.audit import audit
from veltrix.ops.draw_audit import DrawAudit
from veltrix.ports.queries import Filter
from veltrix.services.processing.processor import Processor

NAMES = ("Ada", "Bo", "Cy", "Di", "Ed", "Fay", "Gus", "Hal")


async def get_entry_registration(platform, entry):
    return (await platform.public.get(f"/v1/registrations/{entry['link']}")).json()["registration"]


async def test_draw_runs_automatically_and_views_exports_webhooks_and_audit_agree(monkeypatch):
    """The batch size is lowered to three, so that drawing eight entries takes several commands."""
    monkeypatch.setattr(limits, "DRAWN_PER_DECISION", 3)
    async with running_platform() as platform:
        draw = await open_draw(platform)
        entries = [await draw.enter(name) for name in NAMES]
        progress = (await draw.finish()).draw
        assert platform.beacon.requested == {progress.round}
        views = sorted(
            [await get_entry_registration(platform, entry) for entry in entries],
            key=lambda view: view["entry"]["place"],
        )
        ids = [view["entry"]["id"] for view in views]
        seed = protocol.seed(progress.secret, progress.list_hash, progress.signature)
        assert ids == protocol.drawn_order(seed, ids)
        assert [view["waitlist_ahead"] for view in views] == [None, None, None, 0, 1, 2, 3, 4]
        export = await platform.organizer.get(f"/v1/events/{draw.event}/export", params={"format": "csv"})
        rows = csv.DictReader(io.StringIO(export.text))
        assert [(row["entry"], int(row["draw_place"])) for row in rows] == list(
            zip(ids, range(1, 9), strict=True)
        )
        # The final fact ends the draw. The one before it is the last entrant's result.
        last_result = (await platform.ledger.facts(partition=0, after_seq=0, limit=100))[-2]
        assert (
            f'"entry":{{"id":"{ids[-1]}","listed":true,"place":8}}'
            in encode_public_fact(last_result, "", ()).decode()
        )
        draws = DrawAudit(lambda _, signature: signature == progress.signature)
        report = await audit(platform.log, platform.ledger, lambda *_: None, draws.read)
        report.add_draws(draws)
        assert report.passed is True
        assert report.draws == 1


async def test_entry_is_verified_only_with_the_mailed_code():
    async with running_platform() as platform:
        draw = await open_draw(platform)
        entry = await draw.request()
        assert entry["registration"]["status"] == "unverified"
        assert entry["registration"]["needs_mail_code"] is True
        assert await draw.mail_code(entry) not in str(entry)
        for body in {}, {"mail_code": "guess"}:
            assert (
                await platform.public.post(f"/v1/registrations/{entry['link']}/confirm", json=body)
            ).is_error
        assert (await draw.verify(entry)).json()["registration"]["status"] == "entered"


async def test_draw_waits_for_an_overdue_beacon_until_the_organizer_gives_up():
    """Meanwhile the secret stays out of the log, and other events keep selling."""
    async with running_platform() as platform:
        draw = await open_draw(platform)
        await draw.enter()
        await draw.make_beacon_overdue()
        await until(lambda: platform.beacon.requested)
        assert (await platform.register(await platform.open_event())).status_code == 201
        before = b"".join(
            record.value
            for record in await platform.log.read(partition=0, offset=0, max_records=1_000, wait_s=0)
        )
        assert (await draw.stored_event()).draw.revealed_ms is None
        assert (
            await platform.organizer.post(f"/v1/events/{draw.event}/draw/give-up-beacon")
        ).status_code == 200
        progress = (await draw.finish()).draw
        assert progress.signature is None
        assert progress.given_up_ms is not None
        assert progress.secret.encode() not in before


async def test_restarted_service_resumes_a_draw_whose_follow_up_command_was_lost(monkeypatch):
    async with running_platform() as platform:
        draw = await open_draw(platform, beacon=False)
        entry = await draw.enter()
        lost = []

        async def drop_continuation(_, continuation):
            lost.append(continuation)

        monkeypatch.setattr(Processor, "_append_continuation", drop_continuation)
        await draw.close()
        await until(lambda: lost)
        await platform.service.stop()
        platform.service = type(platform.service)(platform.externals, platform.service.settings)
        await platform.service.start()
        draw.advance_clock(platform.clock.now_ms() + DRAW_CONTINUE_AFTER_MS)
        await draw.finish()
        assert (await draw.stored(entry)).status == "confirmed"


async def test_a_corrected_entry_counts_for_its_new_mailbox():
    """The old mailbox is freed only when the new one is verified. A mailbox with an entry is refused."""
    async with running_platform() as platform:
        draw = await open_draw(platform)
        entry, _ = await draw.enter("Ada"), await draw.enter("Bo")
        path = f"/v1/registrations/{entry['registration']['id']}"
        taken = await platform.organizer.patch(path, json={"contact": {"email": "bo+2@example.org"}})
        assert taken.status_code == 409
        assert "already_entered" in taken.text
        for email in "ada+2@example.org", "cy@example.org":
            corrected = (await platform.organizer.patch(path, json={"contact": {"email": email}})).json()
            assert corrected["registration"]["status"] == "unverified"
            assert "already_entered" in (await draw.verify(await draw.request("Ada"))).text
            code = {"mail_code": await draw.mail_code(entry)}
            assert (await platform.organizer.post(f"{path}/confirm", json=code)).is_success
        assert "already_entered" in (await draw.verify(await draw.request("Cy"))).text
        await draw.enter("Ada")


async def test_erasing_an_entrant_cancels_the_entry_but_keeps_the_fixed_list():
    async with running_platform() as platform:
        draw = await open_draw(platform)
        entry = await draw.enter("Ada")
        await draw.make_beacon_overdue()
        erased = await platform.organizer.post(
            f"/v1/events/{draw.event}/erasures", json={"email": "ada@example.org"}
        )
        assert erased.status_code == 200, erased.text
        assert (await draw.stored(entry)).status == "cancelled"
        platform.beacon.is_down = False
        progress = (await draw.finish()).draw
        listed = protocol.list_file(
            [entry["registration"]["entry"]["id"] + " 1"], ["removed 0,0,0,0", "seats 3", "outside 0"]
        )
        assert progress.list_hash == protocol.list_hash(listed)


async def test_an_unverified_entry_is_exported_and_erased():
    async with running_platform() as platform:
        draw = await open_draw(platform)
        entry = await draw.request("Ada")
        address = {"email": "ada@example.org"}
        exported = await platform.organizer.get("/v1/people/export", params=address)
        assert entry["registration"]["id"] in exported.text
        assert (await platform.organizer.post(f"/v1/events/{draw.event}/erasures", json=address)).is_success
        key = (await draw.stored(entry)).payload.key_id
        async with asyncio.timeout(30):
            while await platform.service.foundation.ports.vault.keys([key]):  # noqa: ASYNC110 - polls for the erasure
                await asyncio.sleep(POLL_S)
        assert (await draw.verify(entry)).is_error


async def scan_by_search(platform, event, _ids):
    ports = platform.service.foundation.ports
    async for registration, _, _ in find_registrations(ports.queries, ports.vault, Filter(event), bool):
        yield [registration]


def scan_by_export(platform, event, _ids):
    return platform.service.features.exports.pages(Filter(event))


def scan_by_ids(platform, event, ids):
    return actions.read_registrations(platform.service.foundation.ports.queries, event, ids)


@pytest.mark.parametrize("scan", [scan_by_search, scan_by_export, scan_by_ids])
async def test_paginated_scan_during_a_draw_returns_each_registration_once(scan, monkeypatch):
    """The draw reorders rows across the scan's cursor. Erasures and data exports rely on such scans."""
    async with running_platform() as platform:
        draw = await open_draw(platform)
        ids = [(await draw.enter(name))["registration"]["id"] for name in NAMES]
        for module, name in (limits, "PAGE_MAX_ROWS"), (exports, "_PAGE_SIZE"), (actions, "_PAGE_SIZE"):
            monkeypatch.setattr(module, name, 4)
        monkeypatch.setattr(actions, "_SINGLE_READS_MAX", 0)
        scanned = []
        async for page in scan(platform, draw.event, ids):
            scanned += [registration.id for registration in page]
            await draw.finish()
        assert sorted(scanned) == sorted(ids)


async def test_selected_registrations_keep_their_order_after_a_draw():
    """A bulk message that is being sent tracks its progress by this order."""
    async with running_platform() as platform:
        draw = await open_draw(platform)
        entries = tuple([(await draw.enter(name))["registration"]["id"] for name in NAMES])
        event = await draw.finish()
        assert (
            await select_registration_ids(platform.service.foundation.people, platform.signer, event, {})
            == entries
        )


async def test_draw_enables_a_waitlist_and_cannot_be_removed_after_the_first_entry():
    async with running_platform() as platform:
        draw = await open_draw(platform, waitlist=None)
        path = f"/v1/events/{draw.event}"
        before = (await platform.public.get(path)).json()
        await draw.request()
        after = (await platform.organizer.patch(path, json={"venue": "Hall"})).json()
        assert (after["draw"], after["waitlist"]["size"]) == (before["draw"], limits.WAITLIST_MAX)
        for patch, field in (None, "/draw"), ({"beacon": False}, "/draw/beacon"):
            refused = await platform.organizer.patch(path, json={"draw": patch})
            assert [error["field"] for error in refused.json()["errors"]] == [field]


async def test_closing_time_in_the_past_is_rejected():
    async with running_platform() as platform:
        refused = await platform.organizer.post(
            "/v1/events", json=EVENT | {"draw": {"closes_at": "2020-01-01T00:00:00Z"}}
        )
        assert [error["field"] for error in refused.json()["errors"]] == ["/draw/closes_at"]


async def test_copied_event_gets_a_new_secret_and_a_shifted_closing_time():
    async with running_platform() as platform:
        path = f"/v1/events/{await platform.open_event(draw=draw_body(platform))}"
        original = (await platform.organizer.get(path)).json()
        body = moved_body(copy_request_body(original), "2032-04-03T18:00") | {"slug": "copy"}
        copy = (await platform.organizer.post("/v1/events", json=body)).json()
        assert copy["draw"]["commitment"] != original["draw"]["commitment"]
        assert copy["draw"]["closes_at"] > original["draw"]["closes_at"]
