"""Tests of files uploaded as answers to form questions: who can upload and read them, and their retention.

The sample event `CAMP` asks for a consent file for each child's ticket. `upload` returns a token to submit as
the answer, `child` builds a ticket, and `family` builds Ada's order. A link is the secret with which a buyer
accesses an order without an API key.
"""

from __future__ import annotations

import asyncio
import base64
import io
import re
import zipfile

from tests.support.clock import wall_clock
from tests.support.platform import POLL_S, fast_settings, running_platform
from tests.support.series.bookings import book, booking_body
from tests.support.series.series import advance_clock_to, create_weekly_series, fetch_dates
from tests.support.site.camp import CAMP, CONSENT, PDF, QUESTIONS, child, family, faulty_fields, upload
from tests.support.site.outline import Outline
from tests.support.site.ticket_form import fetch_details_step, fetch_html, registrations
from veltrix.domain import limits
from veltrix.formats.encoding.file_answers import stored_answer
from veltrix.ports.documents import Selection

PHOTO = b"\xff\xd8\xff" + bytes(range(256)) * 1_500


async def download(client, ref, ticket):
    return await client.get(f"/v1/registrations/{ref}/answer-file?question=consent&seat={ticket['number']}")


async def place_order(platform, event, *tickets, **overrides):
    response = await platform.register(event, family(*tickets, **overrides))
    assert response.status_code == 201, response.text
    return response.json()["link"], response.json()["registration"]


async def count_files_after(platform, hours):
    """Advance the clock, run the cleanup, and return the number of stored files."""
    wall_clock.advance(hours * 3_600_000)
    while await platform.service.features.answer_files.cleanup.work.run_round():
        pass
    return len(
        {
            part.about
            for part in await platform.documents.documents(Selection("acme", "answer_file_part"), limit=999)
        }
    )


async def test_file_download_requires_access_to_the_answer():
    """The download's extension follows the content. A listed answer cannot be attached to another order."""
    async with running_platform() as platform:
        event = await platform.open_event(**CAMP)
        photo = await upload(platform, event, PHOTO, "Zoë/1.html")
        link, registration = await place_order(
            platform,
            event,
            child(consent=photo),
            child("Ben", "ben@example.org", consent=await upload(platform, event)),
        )
        own_ticket, guest_ticket = registration["seats"]
        response = await download(platform.public, link, own_ticket)
        assert (response.content, response.headers["content-type"]) == (PHOTO, "application/octet-stream")
        assert response.headers["content-disposition"] == "attachment; filename*=UTF-8''Zo%C3%AB_1.jpg"
        assert (await download(platform.organizer, registration["id"], guest_ticket)).content == PDF
        assert (await download(platform.public, link, guest_ticket)).status_code == 404
        assert (await download(platform.public, registration["id"], own_ticket)).status_code == 401
        async with platform.client(await platform.new_key("read", organizer="other")) as other:
            assert (await download(other, registration["id"], own_ticket)).status_code == 404
        listed = (await registrations(platform, event))[0]["seats"][0]["answers"]["consent"]
        for answer in (
            listed,
            listed.replace("file_", "upload_"),
            listed.replace("file_", "filekey_"),
            "form.pdf",
        ):
            response = await platform.register(event, family(child(consent=answer), parent="Eve"))
            assert faulty_fields(response) == ["/seats/0/answers/consent"]


async def test_encryption_secret_of_a_file_is_never_shown():
    """Otherwise an old export plus an old backup would decrypt an erased file.

    The displayed value is still accepted in a patch.
    """
    async with running_platform() as platform:
        letter = {"key": "letter", "label": "Letter", "kind": "file"}
        event = await platform.open_event(**CAMP | {"form": {"questions": [*QUESTIONS, letter]}})
        tokens = [await upload(platform, event) for _ in range(3)]
        tickets = child(consent=tokens[0]), child("Ben", "ben@example.org", consent=tokens[1])
        link, registration = await place_order(platform, event, *tickets, answers={"letter": tokens[2]})
        secrets = re.findall("[0-9a-f]{32}", " ".join(map(stored_answer, tokens)))
        path = f"/v1/registrations/{link}"
        for client, url in (
            (platform.organizer, f"/v1/events/{event}/registrations"),
            (platform.organizer, f"/v1/events/{event}/export?format=csv"),
            (platform.organizer, f"/v1/registrations/{registration['id']}"),
            (platform.public, path),
            (platform.public, f"{path}/export"),
            (platform.public, f"/r/{link}/change"),
        ):
            text = (await client.get(url)).text
            assert "form.pdf" in text and not any(secret in text for secret in secrets), url
        answers = (await platform.public.get(path)).json()["answers"]
        assert (await platform.public.patch(path, json={"answers": answers})).is_success
        assert (await platform.public.get(f"{path}/answer-file?question=letter")).content == PDF
        bens_file = (await registrations(platform, event))[0]["seats"][1]["answers"]["consent"]
        assert faulty_fields(await platform.public.patch(path, json={"answers": {"letter": bens_file}}))


async def test_a_missing_file_is_listed_until_it_is_sent():
    """Each child ticket needs a file, but the helper ticket does not.

    Equal names do not collide in the archive.
    """
    async with running_platform() as platform:
        event = await platform.open_event(**CAMP)
        link, registration = await place_order(
            platform, event, {"category": "helper"}, child(consent=await upload(platform, event)), child()
        )
        summary = (await platform.organizer.get(f"/v1/events/{event}/answer-files")).json()
        assert [file["seat"] for file in summary["missing"]] == [registration["seats"][2]["number"]]
        assert "1 file is missing: Consent form" in await fetch_html(platform, f"/r/{link}")
        values = Outline(await fetch_html(platform, f"/r/{link}/change")).values
        await platform.public.post(
            f"/r/{link}/change", data=values, files={"s2.q.consent.upload": ("ä.jpeg", PHOTO)}
        )
        assert "is missing" not in await fetch_html(platform, f"/r/{link}")
        assert "Download ä.jpg" in await fetch_html(platform, f"/r/{link}/change")
        assert await count_files_after(platform, hours=100) == 2
        archive = zipfile.ZipFile(
            io.BytesIO((await platform.organizer.get(f"/v1/events/{event}/answer-archive")).content)
        )
        assert {name: archive.read(name) for name in archive.namelist()} == {
            "consent/Mia 1.pdf": PDF,
            "consent/Mia 2.jpg": PHOTO,
        }


async def test_form_without_javascript_keeps_input_after_validation_errors():
    """An invalid file keeps the typed text, an invalid address keeps the file, and resubmitting the form
    creates no second order.

    The query "n.child=1" selects one child ticket, and the field prefix "s0" means the first ticket.
    """
    async with running_platform() as platform:
        event = await platform.open_event(**CAMP | {"form": {"questions": [CONSENT]}})
        values = Outline(await fetch_details_step(platform, event, "n.child=1")).values | {
            "name": "Ada",
            "email": "ada@example.org",
        }

        async def send(fields, name, content):
            return await platform.public.post(
                f"/e/{event}", data=fields, files={"s0.q.consent.upload": (name, content)}
            )

        for name, content in (
            ("", b""),
            ("form.docx", b"PK"),
            ("big.pdf", PDF + bytes(limits.ANSWER_FILE_MAX_BYTES)),
        ):
            refused = await send(values, name, content)
            assert refused.status_code == 422 and Outline(refused.text).values["name"] == "Ada"
        redisplayed_values = Outline((await send(values | {"email": "ada"}, "form.pdf", PDF)).text).values
        first = await send(redisplayed_values | {"email": "ada@example.org"}, "", b"")
        assert first.headers["location"] == (await send(values, "form.pdf", PDF)).headers["location"]
        assert await count_files_after(platform, hours=1) == 1


async def test_abandoned_replaced_and_erased_files_are_deleted():
    """Unused uploads expire after 24 hours. An erasure or export covers only that person's own files."""
    async with running_platform() as platform:
        event = await platform.open_event(**CAMP)
        abandoned, first, bens_file = [await upload(platform, event) for _ in range(3)]
        link, registration = await place_order(
            platform, event, child(consent=first), child("Ben", "ben@example.org", consent=bens_file)
        )
        assert [await count_files_after(platform, hours) for hours in (23, 2)] == [3, 2]
        assert faulty_fields(await platform.register(event, family(child(consent=abandoned))))
        change = {
            "number": registration["seats"][0]["number"],
            "answers": {"consent": await upload(platform, event, PHOTO)},
        }
        assert (await platform.public.patch(f"/v1/registrations/{link}", json={"seats": [change]})).is_success
        assert await count_files_after(platform, hours=25) == 2
        export = (await platform.public.get(f"/v1/registrations/{link}/export")).json()
        assert [base64.b64decode(file["content"]) for file in export["files"]] == [PHOTO]
        for name, ticket_index, remaining_count in ("ben", 1, 1), ("ada", 0, 0):
            erased = await platform.organizer.post(
                f"/v1/events/{event}/erasures", json={"email": f"{name}@example.org"}
            )
            assert erased.is_success
            await wait_until_file_deleted(platform, registration, ticket_index)
            assert await count_files_after(platform, hours=1) == remaining_count


async def wait_until_file_deleted(platform, registration, ticket_index):
    async with asyncio.timeout(30):
        while (  # noqa: ASYNC110 - polls
            await download(platform.organizer, registration["id"], registration["seats"][ticket_index])
        ).is_success:
            await asyncio.sleep(POLL_S)


async def test_files_are_deleted_after_retention_period_of_answers():
    async with running_platform() as platform:
        event = await platform.open_event(**CAMP, answers_kept_days=1)
        _, registration = await place_order(platform, event, child(consent=await upload(platform, event)))
        advance_clock_to(platform, "2031-05-05T10:00")
        await platform.service.features.answer_deletion.start_due_jobs()
        await wait_until_file_deleted(platform, registration, 0)
        assert await count_files_after(platform, hours=25) == 0


async def test_all_dates_of_a_booking_share_a_file():
    async with running_platform() as platform:
        event = await platform.open_event(**CAMP, starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00")
        events = [
            date["event"]
            for date in await fetch_dates(platform, await create_weekly_series(platform, event=event))
        ][:2]
        tickets = [child(consent=await upload(platform, event))]
        response = await book(
            platform, booking_body([]) | {"dates": [{"event": event, "seats": tickets} for event in events]}
        )
        assert response.is_success, response.text
        assert await count_files_after(platform, hours=100) == 1
        (registration,) = await registrations(platform, events[1])
        assert (
            await download(platform.organizer, registration["id"], registration["seats"][0])
        ).content == PDF


async def test_uploads_stay_within_their_quotas(monkeypatch):
    """Placing an order frees the quota of the client's network.

    Only a deletion frees the organizer's quota.
    """
    monkeypatch.setattr(limits, "UNUSED_UPLOADS_NETWORK_MAX_BYTES", 2 * len(PHOTO))
    async with running_platform(fast_settings(answer_files_max_bytes=3 * len(PHOTO))) as platform:
        event = await platform.open_event(**CAMP)

        async def upload_error_code(event, content=PHOTO):
            response = await platform.public.post(f"/v1/events/{event}/answer-files", content=content)
            return response.json()["type"].rpartition(":")[2]

        assert await upload_error_code(await platform.open_event()) == "no_uploads"
        assert await upload_error_code(event, b"<svg/>") == "invalid_body"
        tickets = [child(consent=await upload(platform, event, PHOTO)) for _ in range(2)]
        assert await upload_error_code(event) == "uploads_full"
        await place_order(platform, event, *tickets)
        assert await count_files_after(platform, hours=1) == 2
        await upload(platform, event, PHOTO)
        assert await upload_error_code(event) == "uploads_full"
        assert await count_files_after(platform, hours=25) == 2
        await upload(platform, event, PHOTO)
