"""Tests of the API route that imports registrations from CSV or NDJSON and reports on each row.

Each valid row becomes a command, which a background processor accepts or refuses.
"""

from __future__ import annotations

import asyncio

import pytest

from tests.support.imports.files import ndjson
from tests.support.platform import EVENT, fast_settings, order_body, parse_ndjson, running_platform

THREE_SEATS = {"pools": [{"key": "main", "capacity": 3}], "waitlist": {"size": 1}}
NDJSON = {"content-type": "application/x-ndjson"}
CSV = {"content-type": "text/csv; charset=utf-8"}


async def run_import(platform, event, content, headers=NDJSON, **extra_headers):
    """Post an import, and return the report's rows and its final summary line."""
    response = await platform.organizer.post(
        f"/v1/events/{event}/imports", content=content, headers=headers | extra_headers
    )
    assert response.status_code == 200, response.text
    assert response.headers["content-type"] == "application/x-ndjson"
    *rows, last_line = parse_ndjson(response.text)
    return rows, last_line


async def test_rows_take_seats_in_order_and_each_outcome_is_reported():
    async with running_platform() as platform:
        event = await platform.open_event(**THREE_SEATS)
        rows, last_line = await run_import(
            platform,
            event,
            ndjson(
                order_body("A", tickets=2),
                "not json",
                order_body("B"),
                {"contact": {"name": "C", "email": "c"}, "seats": [{"category": "std"}]},
                "",
                order_body("D"),
                order_body("E"),
            ),
        )
        assert [row["row"] for row in rows] == [1, 2, 3, 4, 6, 7]  # the blank line 5 is counted
        assert [row["result"] for row in rows] == [
            "accepted", "invalid", "accepted", "invalid", "accepted", "refused",
        ]  # fmt: skip
        assert [row.get("status") for row in rows][4] == "waitlisted"
        assert rows[3]["errors"][0]["field"] == "/contact/email"
        assert rows[5]["refusal"] == "waitlist_full"
        assert rows[5]["explanation"]
        assert last_line["summary"] == {
            "rows": 6, "accepted": 3, "refused": 1, "undecided": 0, "invalid": 2, "failed": 0,
        }  # fmt: skip
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations?limit=1")).json()["items"]
        assert row["source"] == "import"


async def test_import_is_replayed_under_the_same_idempotency_key():
    async with running_platform() as platform:
        event = await platform.open_event(**THREE_SEATS)
        content = ndjson(order_body("A"), order_body("B"))
        first, last_line = await run_import(platform, event, content)
        again, _ = await run_import(
            platform, event, content, **{"idempotency-key": last_line["idempotency_key"]}
        )
        assert [row["registration"] for row in first] == [row["registration"] for row in again]
        assert [row["replayed"] for row in again] == [True, True]
        other, _ = await run_import(
            platform, event, ndjson(order_body("Z")), **{"idempotency-key": last_line["idempotency_key"]}
        )
        assert other[0]["problem"].endswith("key_reused")


async def test_csv_is_imported_by_its_columns():
    """Columns are found by name; seats, answers and metadata are read from them."""
    async with running_platform() as platform:
        form = {"questions": [{"key": "diet", "label": "?"}, {"key": "ok", "label": "?", "kind": "boolean"}]}
        event = await platform.open_event(**THREE_SEATS, form=form)
        content = (
            "\ufeffemail,name,categories,answers.diet,answers.ok,metadata.table,locale,form_version\r\n"
            'ada@example.org,"Lovelace, Ada",std vip,\'=none,TRUE,7,de,1\r\n'
            "\r\n"
            "eve@example.org,Eve,std,,,,,x\r\n"
        )
        rows, _ = await run_import(platform, event, content.encode(), CSV)
        assert [row["row"] for row in rows] == [1, 3]
        assert [row["result"] for row in rows] == ["accepted", "invalid"]
        assert rows[1]["errors"][0]["field"] == "/form_version"
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert row["contact"] == {"name": "Lovelace, Ada", "email": "ada@example.org", "locale": "de"}
        assert [ticket["category"] for ticket in row["seats"]] == ["std", "vip"]
        assert row["answers"] == {"diet": "=none", "ok": True}
        assert row["metadata"] == {"table": "7"}


async def test_unknown_ticket_type_error_lists_ticket_titles_without_addons():
    async with running_platform() as platform:
        event = await platform.open_event(
            categories=[{"key": "std", "title": "Regular"}, {"key": "eat", "title": "Dinner", "addon_to": []}]
        )
        rows, _ = await run_import(platform, event, "Name,Email,Ticket\nAda,ada@example.org,Student\n", CSV)
        assert rows[0]["errors"][0]["remedy"] == "use one of: Regular"


@pytest.mark.parametrize("separator", [";", "\t"])
async def test_csv_may_be_separated_by_semicolons_or_tabs(separator):
    async with running_platform() as platform:
        event = await platform.open_event(**THREE_SEATS)
        content = "name,email,categories,,\r\nAda Lovelace; Byron,ada@example.org,std,,\r\n"
        swapped = content.translate(str.maketrans({",": separator, ";": ","}))
        rows, _ = await run_import(platform, event, swapped.encode(), CSV)
        assert [row["result"] for row in rows] == ["accepted"]
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert row["contact"]["name"] == "Ada Lovelace, Byron"


async def test_csv_answer_to_a_per_ticket_question_applies_to_all_tickets_of_the_row():
    async with running_platform() as platform:
        questions = [
            {"key": "size", "label": "?", "scope": "seat", "required": True},
            {"key": "truth", "label": "?"},
        ]
        event = await platform.open_event(**THREE_SEATS, form={"questions": questions})
        content = b"name,email,categories,answers.size,answers.truth\nAda,ada@example.org,std std,xl,true\n"
        rows, _ = await run_import(platform, event, content, CSV)
        assert [row["result"] for row in rows] == ["accepted"]
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [ticket["answers"] for ticket in row["seats"]] == [{"size": "xl"}, {"size": "xl"}]
        assert row["answers"] == {"truth": "true"}


async def test_localized_yes_and_no_become_booleans_only_for_boolean_questions():
    async with running_platform() as platform:
        questions = [{"key": "ok", "label": "?", "kind": "boolean"}, {"key": "word", "label": "?"}]
        event = await platform.open_event(**THREE_SEATS, form={"questions": questions})
        content = "name,email,categories,answers.ok,answers.word\n" + "".join(
            f"P{number},p{number}@example.org,std,{word},{word}\n"
            for number, word in enumerate(("WAHR", "yes", "Nein", "perhaps"))
        )
        rows, _ = await run_import(platform, event, content.encode(), CSV)
        assert [row["result"] for row in rows] == ["accepted"] * 3 + ["invalid"]
        orders = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [row["answers"] for row in orders] == [
            {"ok": True, "word": "WAHR"},
            {"ok": True, "word": "yes"},
            {"ok": False, "word": "Nein"},
        ]


async def test_row_with_more_cells_than_the_header_is_invalid():
    async with running_platform() as platform:
        event = await platform.open_event(**THREE_SEATS)
        content = b"name,email,categories\nAda,ada@example.org,std,std\nEve,eve@example.org,std,,\n"
        rows, _ = await run_import(platform, event, content, CSV)
        assert [row["result"] for row in rows] == ["invalid", "accepted"]
        assert rows[0]["errors"][0]["fault"] == "has more cells than the first line"


@pytest.mark.parametrize(
    ("content", "remedy"),
    [
        (b"%PDF-1.7\n", "save it as .xlsx or CSV"),
        (b'name,email,categories\n"Ada,ada@example.org,std\n', "close every quotation mark"),
        (b"name,email,categories,categories\n", "remove one of them"),
    ],
)
async def test_unreadable_file_is_rejected_with_a_remedy(content, remedy):
    async with running_platform() as platform:
        event = await platform.open_event()
        response = await platform.organizer.post(f"/v1/events/{event}/imports", content=content, headers=CSV)
        assert response.status_code == 422
        assert remedy in response.json()["errors"][0]["remedy"]


@pytest.mark.parametrize(
    ("content", "headers", "code"),
    [
        (b"", {"content-type": "text/plain"}, "unsupported_media_type"),
        (b"\xff", NDJSON, "invalid_body"),
        (b"name,email\r\n", CSV, "invalid_body"),
        (b"name,email,categories,colour\r\n", CSV, "invalid_body"),
        (b'name,email,categories\r\n"', CSV, "invalid_body"),
        (b"x" * 2_000, NDJSON, "body_too_large"),
        (b"{}\n" * 11, NDJSON, "invalid_body"),
        (b'name,email,categories\r\n"' + b"x" * 900, CSV, "invalid_body"),
    ],
)
async def test_unreadable_or_oversized_import_is_rejected_as_a_whole(content, headers, code):
    async with running_platform(fast_settings(import_max_bytes=1_000, import_max_rows=10)) as platform:
        event = await platform.open_event()
        response = await platform.organizer.post(
            f"/v1/events/{event}/imports", content=content, headers=headers
        )
        assert response.json()["type"].endswith(code)
        again = await platform.organizer.post(f"/v1/events/{event}/imports", content=b"", headers=NDJSON)
        assert parse_ndjson(again.text)[-1]["summary"]["rows"] == 0


async def test_rows_in_flight_stay_within_the_configured_limit():
    """`gateway.held` counts the commands that await a decision.

    `arrival` ends with the command's log offset.
    """
    async with running_platform(fast_settings(import_in_flight=3)) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 100}])
        peak = 0
        append_and_wait = platform.service.foundation.submitter.gateway.append_and_wait

        async def counted(*arguments):
            nonlocal peak
            peak = max(peak, platform.service.foundation.submitter.gateway.waiting_requests + 1)
            return await append_and_wait(*arguments)

        platform.service.foundation.submitter.gateway.append_and_wait = counted
        rows, last_line = await run_import(platform, event, ndjson(*(order_body(f"P{n}") for n in range(40))))
        assert peak <= 3
        assert last_line["summary"]["accepted"] == 40
        arrivals = [int(row["arrival"].split(".")[1]) for row in rows]
        assert arrivals == sorted(arrivals)


async def test_row_not_decided_in_time_is_reported_with_a_url_to_poll():
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.stop_processing()
        platform.service.reconfigure(fast_settings(wait_default_s=0.01))
        rows, last_line = await run_import(platform, event, ndjson(order_body("A")))
        assert (rows[0]["result"], last_line["summary"]["undecided"]) == ("undecided", 1)
        platform.service.reconfigure(fast_settings())
        await platform.start_processing()
        assert (await platform.public.get(rows[0]["location"])).status_code == 200


async def test_one_organizer_cannot_occupy_all_import_slots():
    """Of three concurrent imports, one organizer may run two. Stopping the processor keeps them running."""
    async with running_platform(fast_settings(concurrent_imports_max=3, wait_default_s=30.0)) as platform:
        other = platform.client(await platform.new_key("write", organizer="other"))
        own_event = await platform.open_event(**THREE_SEATS)
        other_event = (await other.post("/v1/events", json=EVENT)).json()["id"]

        async def start_import(client, event, name):
            """Start an import, and return its task once it is refused or its file is being read."""
            started_or_refused = asyncio.Event()

            async def content():
                started_or_refused.set()
                yield ndjson(order_body(name)).encode()

            path = f"/v1/events/{event}/imports"
            headers = {"content-type": "application/x-ndjson"}
            request = asyncio.create_task(client.post(path, content=content(), headers=headers))
            request.add_done_callback(lambda _: started_or_refused.set())
            await started_or_refused.wait()
            return request

        await platform.stop_processing()
        running = [await start_import(platform.organizer, own_event, name) for name in "AB"]
        refused = await start_import(platform.organizer, own_event, "C")
        assert (await refused).status_code == 503
        running.append(await start_import(other, other_event, "D"))
        await platform.start_processing()
        assert [response.status_code for response in await asyncio.gather(*running)] == [200, 200, 200]
