"""Listing an event's registrations, and exporting them as NDJSON or CSV."""

from __future__ import annotations

import asyncio
import csv
import io
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.platform import order_body, parse_ndjson, running_platform
from veltrix.formats.formatting.sanitizing import sanitize_multiline
from veltrix.foundation.spreadsheets.csv_writer import csv_line
from veltrix.foundation.web.cursors import encode_cursor, parse_cursor
from veltrix.foundation.web.problems import Problem

pytestmark = pytest.mark.extended

FIVE_SEATS_WITH_WAITLIST = {"pools": [{"key": "main", "capacity": 5}], "waitlist": {"size": 50}}


async def create_filled_event(platform, count=7, **changes):
    """Create an event with `count` registrations, and cancel the first."""
    event = await platform.open_event(**FIVE_SEATS_WITH_WAITLIST | changes)
    created = [(await platform.register(event, order_body(f"P{number}"))).json() for number in range(count)]
    await platform.public.post(f"/v1/registrations/{created[0]['link']}/cancel")
    return event, created


async def test_pagination_returns_each_registration_once_in_arrival_order():
    async with running_platform() as platform:
        event, created = await create_filled_event(platform)
        rows: list[Any] = []
        cursor: str | None = ""
        while cursor is not None:
            page = (await platform.organizer.get(f"/v1/events/{event}/registrations?limit=3{cursor}")).json()
            rows += page["items"]
            cursor = page["next_cursor"] and f"&cursor={page['next_cursor']}"
        assert [row["id"] for row in rows] == [body["registration"]["id"] for body in created]
        assert [row["contact"]["name"] for row in rows] == [f"P{number}" for number in range(7)]
        assert [row["status"] for row in rows] == ["cancelled"] + ["confirmed"] * 5 + ["waitlisted"]
        assert all("ticket" not in ticket for row in rows for ticket in row["seats"])


async def test_list_filters_by_status_and_case_insensitive_email():
    async with running_platform() as platform:
        event, _ = await create_filled_event(platform)
        path = f"/v1/events/{event}/registrations"
        waiting = (await platform.organizer.get(f"{path}?status=waitlisted,cancelled")).json()["items"]
        assert [row["contact"]["name"] for row in waiting] == ["P0", "P6"]
        (match,) = (await platform.organizer.get(f"{path}?email=P3@EXAMPLE.org")).json()["items"]
        assert match["contact"]["name"] == "P3"
        assert (await platform.organizer.get(f"{path}?email=nobody@example.org")).json()["items"] == []
        await platform.register(event, order_body("P3+news"))
        (match,) = (await platform.organizer.get(f"{path}?email=p3+news@example.org")).json()["items"]
        assert match["contact"]["name"] == "P3+news"


@pytest.mark.parametrize(
    "query",
    [
        "status=gone",
        "email=x",
        "limit=0",
        "limit=501",
        "limit=x",
        "limit=1&limit=2",
        "cursor=",
        "cursor=%ff",
        "cursor=bm90",
        "colour=1",
        "%ff=1",
    ],
)
async def test_invalid_list_query_returns_400(query):
    async with running_platform() as platform:
        event = await platform.open_event()
        response = await platform.organizer.get(f"/v1/events/{event}/registrations?{query}")
        assert response.status_code == 400
        assert response.json()["type"].endswith(("invalid_query", "bad_cursor"))


async def test_cursor_from_another_event_or_filter_returns_400():
    async with running_platform() as platform:
        event, _ = await create_filled_event(platform)
        other = await platform.open_event()
        path = f"/v1/events/{event}/registrations"
        cursor = (await platform.organizer.get(f"{path}?limit=2")).json()["next_cursor"]
        for invalid_url in (
            f"/v1/events/{other}/registrations?cursor={cursor}",
            f"{path}?status=held&cursor={cursor}",
            f"{path}?cursor={encode_cursor('registrations', f'{event}?&', 2**63)}",
        ):
            assert (await platform.organizer.get(invalid_url)).status_code == 400


async def test_ndjson_export_has_one_row_per_registration_in_arrival_order():
    async with running_platform() as platform:
        event, created = await create_filled_event(platform)
        response = await platform.organizer.get(f"/v1/events/{event}/export")
        assert response.headers["content-type"] == "application/x-ndjson"
        assert 'filename="party-' in response.headers["content-disposition"]
        rows = parse_ndjson(response.text)
        assert [row["arrival"] for row in rows] == [body["registration"]["arrival"] for body in created]
        needed = {"id", "arrival", "status", "seats", "contact", "external_ref", "decided_at", "version"}
        assert all(needed <= set(row) for row in rows)
        assert set(rows[1]["seats"][0]) >= {"number", "category", "status"}
        confirmed = await platform.organizer.get(f"/v1/events/{event}/export?status=confirmed")
        assert len(parse_ndjson(confirmed.text)) == 5


async def test_export_by_ticket_has_attendee_names_and_ticket_codes():
    async with running_platform() as platform:
        event = await platform.open_event()
        body = order_body("Ada", 2)
        body["seats"] = [{"category": "std"}, {"category": "vip", "attendee": {"name": "Byron"}}]
        created = (await platform.register(event, body)).json()
        rows = parse_ndjson((await platform.organizer.get(f"/v1/events/{event}/export?by=seat")).text)
        assert [row["name"] for row in rows] == ["Ada", "Byron"]
        assert [row["ticket"] for row in rows] == [
            ticket["ticket"] for ticket in created["registration"]["seats"]
        ]


async def test_transferred_ticket_is_exported_under_its_new_holder_until_erasure():
    async with running_platform() as platform:
        event = await platform.open_event()
        created = (await platform.register(event, order_body("Ada", 2))).json()
        body = {"seat": created["registration"]["seats"][1]["number"], **order_body("Kid")}
        del body["seats"]
        assert (
            await platform.public.post(f"/v1/registrations/{created['link']}/transfer", json=body)
        ).status_code == 200

        async def exported_names() -> list[tuple[str | None, bool]]:
            rows = parse_ndjson((await platform.organizer.get(f"/v1/events/{event}/export?by=seat")).text)
            return [(row["name"], row["erased"]) for row in rows]

        assert await exported_names() == [("Ada", False), ("Ada", False), ("Kid", False)]
        await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": "kid@example.org"})
        async with asyncio.timeout(30):
            while await exported_names() != [("Ada", False), ("Ada", False), (None, True)]:  # noqa: ASYNC110 - the keys go a moment later
                await asyncio.sleep(0.01)


async def test_csv_has_a_column_for_each_question():
    """The `excel` format is CSV that starts with a byte order mark."""
    async with running_platform() as platform:
        form = {
            "questions": [{"key": "diet", "label": "Diet?"}, {"key": "ok", "label": "OK?", "kind": "boolean"}]
        }
        event = await platform.open_event(form=form)
        await platform.register(event, order_body("Ada", answers={"diet": 'a "b", c', "ok": True}))
        for by, columns in (("registration", "categories"), ("seat", "ticket")):
            response = await platform.organizer.get(f"/v1/events/{event}/export?by={by}&format=csv")
            assert response.headers["content-type"].startswith("text/csv")
            (row,) = csv.DictReader(io.StringIO(response.text))
            assert row["name"] == "Ada"
            assert row["answers.diet"] == 'a "b", c'
            assert row["answers.ok"] == "true"
            assert row[columns]
        excel = await platform.organizer.get(f"/v1/events/{event}/export?format=excel")
        assert excel.content.startswith(b"\xef\xbb\xbfid,")


async def test_csv_has_a_column_for_each_requested_metadata_key():
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.register(event, order_body("Ada", metadata={"table": "7", "guide": "Grace"}))
        await platform.register(event, order_body("Byron"))
        path = f"/v1/events/{event}/export?format=csv"
        for by in ("registration", "seat"):
            response = await platform.organizer.get(f"{path}&by={by}&metadata=table,colour,table")
            rows = list(csv.DictReader(io.StringIO(response.text)))
            assert [row["metadata.table"] for row in rows] == ["7", ""]
            assert [name for name in rows[0] if name.startswith("metadata.")] == [
                "metadata.table", "metadata.colour",
            ]  # fmt: skip
        (ticket_row, _) = parse_ndjson(
            (await platform.organizer.get(f"/v1/events/{event}/export?by=seat")).text
        )
        assert ticket_row["metadata"] == {"table": "7", "guide": "Grace"}
        too_many_keys = await platform.organizer.get(f"{path}&metadata={','.join(map(str, range(21)))}")
        assert too_many_keys.status_code == 400
        assert "at most 20" in too_many_keys.text


async def test_csv_by_registration_omits_per_ticket_questions():
    """A column that is always empty would say that nobody answered."""
    async with running_platform() as platform:
        questions = [{"key": "diet", "label": "Diet?", "scope": "seat"}, {"key": "how", "label": "How?"}]
        path = f"/v1/events/{await platform.open_event(form={'questions': questions})}/export?format=csv&by="
        columns = [(await platform.organizer.get(path + by)).text.strip() for by in ("registration", "seat")]
        assert [column.partition(",answers.")[2] for column in columns] == [
            "how,note,tags,total_minor,paid_minor,due_minor,currency,reference,referral",
            "diet,answers.how,note,tags,referral",
        ]


async def test_csv_escapes_names_that_look_like_formulas():
    async with running_platform() as platform:
        event = await platform.open_event()
        for number, name in enumerate(("=cmd()", "+1", "-1", "@x")):
            body = order_body(f"P{number}")
            body["contact"]["name"] = name
            await platform.register(event, body)
        response = await platform.organizer.get(f"/v1/events/{event}/export?format=csv")
        names = [row["name"] for row in csv.DictReader(io.StringIO(response.text))]
        assert names == ["'=cmd()", "'+1", "'-1", "'@x"]


@given(st.lists(st.one_of(st.none(), st.booleans(), st.integers(), st.text()), min_size=1))
def test_csv_line_round_trips_any_values_without_formulas(values):
    (row,) = csv.reader(io.StringIO(csv_line(values), newline=""))
    assert len(row) == len(values)
    for cell, value in zip(row, values, strict=True):
        if isinstance(value, str):
            shown = sanitize_multiline(value)
            assert cell in (shown, f"'{shown}")
            assert cell[:1] not in ("=", "+", "-", "@", "\t", "\r", "\n")


@pytest.mark.parametrize("query", ["by=person", "format=xml", "status=x", "limit=1"])
async def test_invalid_export_query_returns_400(query):
    async with running_platform() as platform:
        event = await platform.open_event()
        assert (await platform.organizer.get(f"/v1/events/{event}/export?{query}")).status_code == 400


@given(st.text(max_size=300))
def test_arbitrary_text_is_rejected_as_a_cursor(text):
    with pytest.raises(Problem, match="bad_cursor"):
        parse_cursor({"cursor": text}, "kind", "of", int)


@given(st.integers(0, 2**60), st.text(max_size=40))
def test_cursor_round_trips_only_for_its_own_list(after, of):
    cursor = {"cursor": encode_cursor("kind", of, after)}
    assert parse_cursor(cursor, "kind", of, int) == after
    with pytest.raises(Problem):
        parse_cursor(cursor, "kind", of + "x", int)
    with pytest.raises(Problem):
        parse_cursor(cursor, "kind", of, str)
