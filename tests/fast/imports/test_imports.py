"""Bulk imports."""

from __future__ import annotations

import asyncio

import pytest

from tests.support.house import EVENT, a_house, lines, person, quick
from tests.support.imports.files import ndjson

BIG = {"pools": [{"key": "main", "capacity": 3}], "waitlist": {"size": 1}}
NDJSON = {"content-type": "application/x-ndjson"}
CSV = {"content-type": "text/csv; charset=utf-8"}


async def imported(house, event, content, headers=NDJSON, **more):
    """The report of an import: the rows, and the summary."""
    answer = await house.organizer.post(
        f"/v1/events/{event}/imports", content=content, headers=headers | more
    )
    assert answer.status_code == 200, answer.text
    assert answer.headers["content-type"] == "application/x-ndjson"
    *rows, last = lines(answer.text)
    return rows, last


async def test_every_row_is_reported():
    """Rows compete for the same seats as everybody, in their order; the report says what became of each."""
    async with a_house() as house:
        event = await house.open_event(**BIG)
        rows, last = await imported(
            house,
            event,
            ndjson(
                person("A", 2),
                "not json",
                person("B"),
                {"contact": {"name": "C", "email": "c"}, "seats": [{"category": "std"}]},
                "",
                person("D"),
                person("E"),
            ),
        )
        assert [row["row"] for row in rows] == [1, 2, 3, 4, 6, 7]  # as whoever looks for a row counts them
        assert [row["result"] for row in rows] == [
            "accepted", "invalid", "accepted", "invalid", "accepted", "refused",
        ]  # fmt: skip
        assert [row.get("status") for row in rows][4] == "waitlisted"
        assert rows[3]["errors"][0]["field"] == "/contact/email"
        assert rows[5]["refusal"] == "waitlist_full"
        assert rows[5]["explanation"]
        assert last["summary"] == {
            "rows": 6, "accepted": 3, "refused": 1, "undecided": 0, "invalid": 2, "failed": 0,
        }  # fmt: skip
        (row,) = (await house.organizer.get(f"/v1/events/{event}/registrations?limit=1")).json()["items"]
        assert row["source"] == "import"


async def test_an_import_may_be_sent_again():
    """Under the same key, rows that were imported are not imported twice."""
    async with a_house() as house:
        event = await house.open_event(**BIG)
        content = ndjson(person("A"), person("B"))
        first, last = await imported(house, event, content)
        again, _ = await imported(house, event, content, **{"idempotency-key": last["idempotency_key"]})
        assert [row["registration"] for row in first] == [row["registration"] for row in again]
        assert [row["replayed"] for row in again] == [True, True]
        other, _ = await imported(
            house, event, ndjson(person("Z")), **{"idempotency-key": last["idempotency_key"]}
        )
        assert other[0]["problem"].endswith("key_reused")


async def test_csv_is_imported_by_its_columns():
    """Columns are found by name; seats, answers and metadata are read from them."""
    async with a_house() as house:
        form = {"questions": [{"key": "diet", "label": "?"}, {"key": "ok", "label": "?", "kind": "boolean"}]}
        event = await house.open_event(**BIG, form=form)
        content = (
            "\ufeffemail,name,categories,answers.diet,answers.ok,metadata.table,locale,form_version\r\n"
            'ada@example.org,"Lovelace, Ada",std vip,\'=none,TRUE,7,de,1\r\n'
            "\r\n"
            "eve@example.org,Eve,std,,,,,x\r\n"
        )
        rows, _ = await imported(house, event, content.encode(), CSV)
        assert [row["row"] for row in rows] == [1, 3]
        assert [row["result"] for row in rows] == ["accepted", "invalid"]
        assert rows[1]["errors"][0]["field"] == "/form_version"
        (row,) = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert row["contact"] == {"name": "Lovelace, Ada", "email": "ada@example.org", "locale": "de"}
        assert [seat["category"] for seat in row["seats"]] == ["std", "vip"]
        assert row["answers"] == {"diet": "=none", "ok": True}
        assert row["metadata"] == {"table": "7"}


async def test_an_unknown_ticket_is_answered_with_the_names_of_tickets():
    """As people know them, and without add-ons, which nobody has alone."""
    async with a_house() as house:
        event = await house.open_event(
            categories=[{"key": "std", "title": "Regular"}, {"key": "eat", "title": "Dinner", "addon_to": []}]
        )
        rows, _ = await imported(house, event, "Name,Email,Ticket\nAda,ada@example.org,Student\n", CSV)
        assert rows[0]["errors"][0]["remedy"] == "use one of: Regular"


@pytest.mark.parametrize("between", [";", "\t"])
async def test_csv_is_read_as_spreadsheets_write_it(between):
    """Half the world's spreadsheets part cells by semicolons; a comma inside of a cell is no end of it."""
    async with a_house() as house:
        event = await house.open_event(**BIG)
        content = "name,email,categories,,\r\nAda Lovelace; Byron,ada@example.org,std,,\r\n"
        swapped = content.translate(str.maketrans({",": between, ";": ","}))
        rows, _ = await imported(house, event, swapped.encode(), CSV)
        assert [row["result"] for row in rows] == ["accepted"]
        (row,) = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert row["contact"]["name"] == "Ada Lovelace, Byron"


async def test_csv_answers_what_is_asked_of_each_seat():
    """An answer to a question that is asked of each seat counts for every seat of its row."""
    async with a_house() as house:
        questions = [
            {"key": "size", "label": "?", "scope": "seat", "required": True},
            {"key": "truth", "label": "?"},
        ]
        event = await house.open_event(**BIG, form={"questions": questions})
        content = b"name,email,categories,answers.size,answers.truth\nAda,ada@example.org,std std,xl,true\n"
        rows, _ = await imported(house, event, content, CSV)
        assert [row["result"] for row in rows] == ["accepted"]
        (row,) = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [seat["answers"] for seat in row["seats"]] == [{"size": "xl"}, {"size": "xl"}]
        assert row["answers"] == {"truth": "true"}


async def test_csv_says_yes_and_no_in_the_spreadsheets_language():
    """What a German spreadsheet makes of TRUE is a yes too; to a question for a text it stays a word."""
    async with a_house() as house:
        questions = [{"key": "ok", "label": "?", "kind": "boolean"}, {"key": "word", "label": "?"}]
        event = await house.open_event(**BIG, form={"questions": questions})
        content = "name,email,categories,answers.ok,answers.word\n" + "".join(
            f"P{number},p{number}@example.org,std,{said},{said}\n"
            for number, said in enumerate(("WAHR", "yes", "Nein", "perhaps"))
        )
        rows, _ = await imported(house, event, content.encode(), CSV)
        assert [row["result"] for row in rows] == ["accepted"] * 3 + ["invalid"]
        found = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [row["answers"] for row in found] == [
            {"ok": True, "word": "WAHR"},
            {"ok": True, "word": "yes"},
            {"ok": False, "word": "Nein"},
        ]


async def test_cells_without_a_column_are_not_dropped():
    """A row that is longer than the first line was cut in the wrong place: better none than half of it."""
    async with a_house() as house:
        event = await house.open_event(**BIG)
        content = b"name,email,categories\nAda,ada@example.org,std,std\nEve,eve@example.org,std,,\n"
        rows, _ = await imported(house, event, content, CSV)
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
async def test_a_file_that_cannot_be_read_says_what_to_do(content, remedy):
    """Whoever saved a file from a spreadsheet is told what to do there, not that it is no JSON."""
    async with a_house() as house:
        event = await house.open_event()
        answer = await house.organizer.post(f"/v1/events/{event}/imports", content=content, headers=CSV)
        assert answer.status_code == 422
        assert remedy in answer.json()["errors"][0]["remedy"]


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
async def test_what_is_no_import_is_refused_whole(content, headers, code):
    """What cannot be read at all, or has too much, is a problem and imports nothing."""
    async with a_house(quick(import_max_bytes=1_000, import_max_rows=10)) as house:
        event = await house.open_event()
        answer = await house.organizer.post(f"/v1/events/{event}/imports", content=content, headers=headers)
        assert answer.json()["type"].endswith(code)
        again = await house.organizer.post(f"/v1/events/{event}/imports", content=b"", headers=NDJSON)
        assert lines(again.text)[-1]["summary"]["rows"] == 0


async def test_imports_have_a_bound_of_their_own():
    """No more rows are undecided at once than the bound says, and all are imported in the end."""
    async with a_house(quick(import_in_flight=3)) as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 100}])
        most = 0
        ask = house.service.base.submitter.gateway.append_and_wait

        async def counted(*arguments):
            nonlocal most
            most = max(most, house.service.base.submitter.gateway.held + 1)
            return await ask(*arguments)

        house.service.base.submitter.gateway.append_and_wait = counted
        rows, last = await imported(house, event, ndjson(*(person(f"P{n}") for n in range(40))))
        assert most <= 3
        assert last["summary"]["accepted"] == 40
        arrivals = [int(row["arrival"].split(".")[1]) for row in rows]
        assert arrivals == sorted(arrivals)


async def test_rows_in_line_are_reported_as_such():
    """A row that is not decided in time is undecided, with the place where its decision will be."""
    async with a_house() as house:
        event = await house.open_event()
        await house.pause()
        house.service.reconfigure(quick(wait_default_s=0.01))
        rows, last = await imported(house, event, ndjson(person("A")))
        assert (rows[0]["result"], last["summary"]["undecided"]) == ("undecided", 1)
        house.service.reconfigure(quick())
        await house.decide()
        assert (await house.public.get(rows[0]["location"])).status_code == 200


async def test_one_organizer_leaves_room_for_another_s_imports():
    """However many lists one of them sends at once."""
    async with a_house(quick(imports_at_once=3, wait_default_s=30.0)) as house:
        other = house.client(await house.new_key("write", organizer="other"))
        mine, theirs = (
            await house.open_event(**BIG),
            (await other.post("/v1/events", json=EVENT)).json()["id"],
        )

        async def send(client, event, name):
            """Start an import; returns its task once it is refused or its file is being read."""
            settled = asyncio.Event()

            async def content():
                settled.set()
                yield ndjson(person(name)).encode()

            path, headers = f"/v1/events/{event}/imports", {"content-type": "application/x-ndjson"}
            request = asyncio.create_task(client.post(path, content=content(), headers=headers))
            request.add_done_callback(lambda _: settled.set())
            await settled.wait()
            return request

        await house.pause()
        under_way = [await send(house.organizer, mine, name) for name in "AB"]
        refused = await send(house.organizer, mine, "C")
        assert (await refused).status_code == 503
        under_way.append(await send(other, theirs, "D"))
        await house.decide()
        assert [answer.status_code for answer in await asyncio.gather(*under_way)] == [200, 200, 200]
