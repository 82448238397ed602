"""Tests of the HTTP API for creating, reading, changing and deleting events, on an in-process platform.

`platform.organizer` is a client with an API key, and `platform.public` is anonymous. `open_event` creates and
publishes the sample `EVENT`, which leaves it at version 2. `pools` are capacities. Validation tests run
without the command processor (`deciding=False`).
"""

from __future__ import annotations

from typing import Any

import pytest

from tests.support.domain.partition import event_spec
from tests.support.platform import EVENT, new_idempotency_key, order_body, running_platform
from veltrix.domain.identifiers import partition_of
from veltrix.domain.values import replace
from veltrix.features.events.operations import EventOperations
from veltrix.features.events.plausibility import check_plausible


async def test_created_event_reads_back_with_defaults_filled_in():
    body = EVENT | {
        "description": {"default": "de", "values": {"de": "Eine\nFeier"}},
        "venue": "Hall",
        "windows": [{"opens_at": "2030-01-01T00:00:00+01:00", "closes_at": None}],
        "holds": {"ttl_s": 60, "registrant_may_confirm": False},
        "seats_per_person": 4,
        "one_per_email": True,
        "form": {"version": 3, "min_version": 2, "questions": [
            {"key": "q", "label": "Q?", "kind": "choice", "scope": "seat", "required": True,
             "choices": {"a": "A", "b": {"default": "de", "values": {"de": "Be"}}}}]},
        "categories": [
            {"key": "std", "opens_at": "2030-01-01T00:00:00Z", "closes_at": "2030-02-01T00:00:00Z"}
        ],
    }  # fmt: skip
    async with running_platform() as platform:
        created = await platform.organizer.post("/v1/events", json=body)
        assert created.status_code == 201, created.text
        event = created.json()
        assert created.headers["location"] == f"/v1/events/{event['id']}"
        assert created.headers["etag"] == '"1"'
        assert (event["status"], event["version"], event["organizer"]) == ("draft", 1, "acme")
        assert event["venue"] == {"default": "en", "values": {"en": "Hall"}}
        assert event["windows"] == [{"opens_at": "2029-12-31T23:00:00.000Z", "closes_at": None}]
        assert event["categories"][0]["title"] == {"default": "en", "values": {"en": "std"}}
        assert event["categories"][0]["pools"] == ["main"]
        assert event["categories"][0]["price"] == {"amount_minor": 0, "currency": "EUR"}
        assert event["form"]["questions"][0]["choices"]["b"] == {"default": "de", "values": {"de": "Be"}}
        assert event["url"].endswith(f"/e/{event['id']}")
        for field in ("slug", "time_zone", "starts_at", "holds", "seats_per_person", "one_per_email"):
            assert event[field] == body[field]
        fetched = await platform.organizer.get(f"/v1/events/{event['id']}")
        assert fetched.json() == event


async def test_choices_keep_their_order_and_can_be_reordered():

    def form_with_sizes(*keys: str) -> dict[str, Any]:
        question = {"key": "size", "label": "Size?", "kind": "choice", "choices": {key: key for key in keys}}
        return {"form": {"version": 1, "questions": [question]}}

    async with running_platform() as platform:
        event = (
            await platform.organizer.post("/v1/events", json=EVENT | form_with_sizes("s", "m", "l"))
        ).json()
        path = f"/v1/events/{event['id']}"
        fetched = (await platform.organizer.get(path)).json()
        assert list(fetched["form"]["questions"][0]["choices"]) == ["s", "m", "l"]
        await platform.organizer.patch(path, json=form_with_sizes("l", "m", "s"))
        fetched = (await platform.organizer.get(path)).json()
        assert list(fetched["form"]["questions"][0]["choices"]) == ["l", "m", "s"]


async def test_time_zone_is_stored_under_its_canonical_name():
    async with running_platform() as platform:
        created = await platform.organizer.post("/v1/events", json=EVENT | {"time_zone": "america/new york"})
        assert created.json()["time_zone"] == "America/New_York"


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"slug": "No slug"}, "/slug"),
        ({"title": ""}, "/title"),
        ({"title": {"default": "en", "values": {"en": " "}}}, "/title/values/en"),
        ({"title": {"default": "de", "values": {"en": "x"}}}, "/title/default"),
        ({"title": "a\0b"}, "/title"),
        ({"time_zone": "Mars/Base"}, "/time_zone"),
        ({"time_zone": "../../etc/passwd"}, "/time_zone"),
        ({"starts_at": "2031-05-01T10:00Z"}, "/starts_at"),
        ({"starts_at": "2031-03-30T02:30"}, "/starts_at"),
        ({"starts_at": "2001-05-01T10:00", "ends_at": "2001-05-01T18:00"}, "/ends_at"),
        ({"ends_at": "2031-04-01T10:00"}, "/ends_at"),
        ({"ends_at": "9999-99-99T10:00"}, "/ends_at"),
        ({"pools": []}, "/pools"),
        ({"pools": [{"key": "main", "capacity": -1}]}, "/pools/0/capacity"),
        ({"pools": [{"key": "main", "capacity": 1}, {"key": "main", "capacity": 1}]}, "/pools"),
        ({"categories": [{"key": "std", "pools": ["other"]}]}, "/categories/0/pools"),
        ({"categories": [{"key": "std", "price": {"currency": "eur"}}]}, "/categories/0/price/currency"),
        ({"categories": [{"key": "std", "price": {"currency": "ERU"}}]}, "/categories/0/price/currency"),
        ({"categories": [{"key": "std", "opens_at": "soon"}]}, "/categories/0/opens_at"),
        (
            {
                "categories": [
                    {"key": "std", "opens_at": "2030-02-01T00:00:00Z", "closes_at": "2030-01-01T00:00:00Z"}
                ]
            },
            "/categories/0/closes_at",
        ),
        ({"windows": [{"opens_at": "2030-01-01"}]}, "/windows/0/opens_at"),
        ({"waitlist": {"size": 0}}, "/waitlist/size"),
        ({"holds": {"ttl_s": 1}}, "/holds/ttl_s"),
        ({"form": {"version": 1, "min_version": 2}}, "/form/min_version"),
        (
            {"form": {"questions": [{"key": "q", "label": "Q", "kind": "choice"}]}},
            "/form/questions/0/choices",
        ),
        ({"form": {"questions": [{"key": "q", "label": "Q", "kind": "color"}]}}, "/form/questions/0/kind"),
        ({"access_codes": [{"label": "x"}]}, "/access_codes/0"),
        ({"access_codes": [{"code": "x", "categories": ["gold"]}]}, "/access_codes/0/categories"),
        ({"slug": 1}, "/slug"),
        ({"colour": 1}, "/colour"),
    ],
)
async def test_invalid_event_is_rejected_with_a_pointer_to_the_field(change, field):
    async with running_platform(deciding=False) as platform:
        response = await platform.organizer.post("/v1/events", json=EVENT | change)
        assert response.status_code == 422
        assert field in [error["field"] for error in response.json()["errors"]]


async def test_local_time_with_an_offset_gets_a_specific_remedy():
    async with running_platform(deciding=False) as platform:
        body = EVENT | {"starts_at": "2031-05-01T10:00:00+02:00"}
        (error,) = (await platform.organizer.post("/v1/events", json=body)).json()["errors"]
        assert error["remedy"] == "use YYYY-MM-DDTHH:MM without an offset"


async def test_open_event_cannot_be_moved_into_the_past():
    """A mistyped year would otherwise end the event irreversibly."""
    async with running_platform() as platform:
        event = await platform.open_event()
        past = {"starts_at": "2013-05-01T10:00", "ends_at": "2013-05-01T18:00"}
        response = await platform.organizer.patch(f"/v1/events/{event}", json=past)
        assert [(error["field"], error["fault"]) for error in response.json()["errors"]] == [
            ("/ends_at", "is in the past")
        ]


def test_existing_implausible_value_does_not_block_other_changes():
    before = event_spec()
    late_ms = before.ends_ms() + 1
    assert [fault.field for fault in check_plausible(before, late_ms)] == ["/ends_at"]
    assert check_plausible(replace(before, slug="other"), late_ms, before) == []


async def test_idempotency_key_replays_creation_and_rejects_a_different_body():
    """The slug determines the partition (shard), and key reuse must be detected across partitions."""
    async with running_platform(partitions=8) as platform:
        key = {"idempotency-key": "once"}
        first = await platform.organizer.post("/v1/events", json=EVENT, headers=key)
        again = await platform.organizer.post("/v1/events", json=EVENT, headers=key)
        assert first.json() == again.json()
        assert again.headers["idempotent-replayed"] == "true"
        for number in range(8):
            other = EVENT | {"slug": f"other-{number}"}
            refused = await platform.organizer.post("/v1/events", json=other, headers=key)
            assert refused.json()["type"].endswith("key_reused")


async def test_server_generates_a_missing_idempotency_key():
    async with running_platform() as platform:
        created = await platform.organizer.post("/v1/events", json=EVENT)
        key = created.headers["idempotency-key"]
        again = await platform.organizer.post("/v1/events", json=EVENT, headers={"idempotency-key": key})
        assert again.json() == created.json()


async def test_an_event_is_changed_by_a_merge_patch():
    """The semantics are those of RFC 7396: null removes a field, and omitted fields stay."""
    async with running_platform() as platform:
        event = await platform.open_event(venue="Hall")
        path = f"/v1/events/{event}"
        patch = {
            "venue": None,
            "title": {"values": {"fr": "Fête"}},
            "pools": [{"key": "main", "capacity": 9}],
        }
        headers = {"content-type": "application/merge-patch+json", "if-match": '"2"'}
        changed = await platform.organizer.patch(path, json=patch, headers=headers)
        assert changed.status_code == 200, changed.text
        assert changed.headers["etag"] == '"3"'
        assert changed.json()["venue"] is None
        assert set(changed.json()["title"]["values"]) == {"en", "de", "fr"}
        assert changed.json()["pools"] == [{"key": "main", "capacity": 9}]
        assert changed.json()["waitlist"]["size"] == 2
        stale = await platform.organizer.patch(path, json={"venue": "x"}, headers=headers)
        assert stale.status_code == 412


async def test_repeated_patch_is_replayed_despite_its_stale_if_match():
    async with running_platform() as platform:
        event = await platform.open_event()
        headers = {"idempotency-key": new_idempotency_key(), "if-match": '"2"'}
        first = await platform.organizer.patch(f"/v1/events/{event}", json={"venue": "x"}, headers=headers)
        again = await platform.organizer.patch(f"/v1/events/{event}", json={"venue": "x"}, headers=headers)
        assert first.json() == again.json()
        assert again.headers["idempotent-replayed"] == "true"


@pytest.mark.parametrize(
    ("patch", "field"),
    [
        ({"slug": "other"}, "/slug"),
        ({"pools": [{"key": "new", "capacity": 1}]}, "/pools"),
        ({"categories": [{"key": "std"}]}, "/categories"),
        ({"form": {"questions": [{"key": "q", "label": "Q"}]}}, "/form/version"),
        ({"status": "open"}, "/status"),
        ({"slug": None}, "/slug"),
    ],
)
async def test_forbidden_patch_of_an_open_event_names_the_field(patch, field):
    async with running_platform() as platform:
        event = await platform.open_event()
        response = await platform.organizer.patch(f"/v1/events/{event}", json=patch)
        assert response.status_code == 422
        assert field in [error["field"] for error in response.json()["errors"]]


async def test_answers_are_validated_against_the_current_form_version_only():
    """Answers for an older version that is still accepted are not validated."""
    async with running_platform() as platform:
        questions = [{"key": "diet", "label": "Diet?", "required": True}]
        event = await platform.open_event(form={"version": 1, "questions": questions})
        assert (await platform.register(event, order_body())).status_code == 422
        valid = await platform.register(event, order_body("Ada", answers={"diet": "none"}, form_version=1))
        assert valid.status_code == 201
        questions.append({"key": "size", "label": "Size?", "required": True})
        form = {"version": 2, "min_version": 1, "questions": questions}
        await platform.organizer.patch(f"/v1/events/{event}", json={"form": form})
        old = await platform.register(event, order_body("Eve", answers={"diet": "none"}, form_version=1))
        assert old.status_code == 201
        new = await platform.register(event, order_body("Eve", answers={"diet": "none"}))
        assert [error["field"] for error in new.json()["errors"]] == ["/answers/size"]


async def test_access_codes_are_hidden_from_the_public_and_the_log():
    async with running_platform() as platform:
        codes = [{"code": "Summer-2031", "label": "Friends", "uses": 5}]
        event = await platform.open_event(access_codes=codes)
        await platform.register(event, order_body("Ada", access_code="summer-2031"))
        organizer_view = (await platform.organizer.get(f"/v1/events/{event}")).json()
        (code,) = organizer_view["access_codes"]
        assert (code["label"], code["uses"]) == ("Friends", 5)
        assert code["used"] == 1
        public_view = (await platform.public.get(f"/v1/events/{event}")).json()
        assert public_view["needs_access_code"] is True
        assert "access_codes" not in public_view
        for record in await platform.log.read(partition=0, offset=0, max_records=100, wait_s=0.0):
            assert b"ummer" not in record.value
        patch = {"access_codes": [{"id": code["id"], "label": "Family"}, {"code": "winter"}]}
        changed = await platform.organizer.patch(f"/v1/events/{event}", json=patch)
        assert [access_code["label"] for access_code in changed.json()["access_codes"]] == ["Family", ""]
        assert (
            await platform.register(event, order_body("Eve", access_code="SUMMER-2031"))
        ).status_code == 201
        unknown_code = {"access_codes": [{"id": "000000000000"}]}
        assert (await platform.organizer.patch(f"/v1/events/{event}", json=unknown_code)).status_code == 422


async def test_draft_is_visible_only_to_its_organizer():
    async with running_platform() as platform:
        event = (await platform.organizer.post("/v1/events", json=EVENT)).json()["id"]
        other = platform.client(await platform.new_key("write", organizer="other"))
        for path in (f"/v1/events/{event}", f"/v1/events/{event}/seats", f"/e/{event}", "/e/acme/party"):
            for client in (platform.public, other):
                assert (await client.get(path)).status_code == 404, path
        assert (await platform.organizer.get(f"/v1/events/{event}/seats")).status_code == 200
        assert (await other.post(f"/v1/events/{event}/open")).status_code == 404
        assert (await platform.public.get(f"/v1/events/{event}/seats/stream")).status_code == 404


async def test_open_close_and_cancel_are_idempotent_and_cancelling_is_final():
    async with running_platform() as platform:
        event = await platform.open_event()
        for name, status in (
            ("open", "open"),
            ("close", "closed"),
            ("open", "open"),
            ("cancel", "cancelled"),
        ):
            responses = [await platform.organizer.post(f"/v1/events/{event}/{name}") for _ in range(2)]
            assert [response.json()["status"] for response in responses] == [status, status]
        refused = await platform.organizer.post(f"/v1/events/{event}/open")
        assert refused.json()["refusal"] == "event_cancelled"


async def test_events_are_listed_page_by_page():
    """A list gives every event of its organizer once, and nobody else's."""
    async with running_platform() as platform:
        own_events = [await platform.open_event() for _ in range(5)]
        other = platform.client(await platform.new_key("write", organizer="other"))
        await other.post("/v1/events", json=EVENT)
        listed: list[Any] = []
        cursor: str | None = ""
        while cursor is not None:
            page = (await platform.organizer.get(f"/v1/events?limit=2{cursor}")).json()
            listed += [event["id"] for event in page["items"]]
            cursor = page["next_cursor"] and f"&cursor={page['next_cursor']}"
        assert sorted(listed) == sorted(own_events)
        foreign_cursor = (await platform.organizer.get("/v1/events?limit=2")).json()["next_cursor"]
        assert (await other.get(f"/v1/events?cursor={foreign_cursor}")).status_code == 400


async def test_matching_if_none_match_returns_304():
    async with running_platform() as platform:
        event = await platform.open_event()
        fetched = await platform.public.get(f"/v1/events/{event}")
        again = await platform.public.get(
            f"/v1/events/{event}", headers={"if-none-match": fetched.headers["etag"]}
        )
        assert (again.status_code, again.content) == (304, b"")
        assert "content-length" not in again.headers  # it would have to be the full body's (RFC 9110, 8.6)
        wildcard = await platform.public.get(f"/v1/events/{event}", headers={"if-none-match": "*"})
        assert wildcard.status_code == 304
        outdated = await platform.public.get(f"/v1/events/{event}", headers={"if-none-match": '"1"'})
        assert outdated.status_code == 200


async def test_router_handles_options_head_unsupported_methods_and_unknown_paths():
    async with running_platform() as platform:
        event = await platform.open_event()
        refused = await platform.public.put(f"/v1/events/{event}")
        assert (refused.status_code, refused.headers["allow"]) == (405, "DELETE, GET, HEAD, OPTIONS, PATCH")
        options = await platform.public.options("/v1/events")
        assert (options.status_code, options.headers["allow"]) == (204, "GET, HEAD, OPTIONS, POST")
        fetched, head = [
            await platform.public.request(method, f"/v1/events/{event}") for method in ("GET", "HEAD")
        ]
        assert (head.status_code, head.content) == (200, b"")
        assert head.headers["content-length"] == fetched.headers["content-length"]
        for path in (
            "/v1",
            "/v1/",
            "/v1/events/",
            f"/v1/events/{event}/",
            "/v1/events/a/b/registrations",
        ):
            assert (await platform.public.get(path)).status_code == 404, path


async def test_valid_traceparent_is_propagated_and_an_invalid_one_is_replaced():
    async with running_platform() as platform:
        event = await platform.open_event()
        parent = "00-" + "a" * 32 + "-" + "b" * 16 + "-01"
        response = await platform.register(event, traceparent=parent)
        assert response.headers["x-trace-id"] == "a" * 32
        *_, record = await platform.log.read(partition=0, offset=0, max_records=100, wait_s=0.0)
        assert record.trace.startswith("00-" + "a" * 32)
        assert "b" * 16 not in record.trace
        hostile = await platform.register(event, order_body("Eve"), traceparent="00-" + "0" * 32 + "-x\r\ny")
        assert hostile.headers["x-trace-id"] != "0" * 32


async def test_slug_stays_taken_after_partitions_are_added(monkeypatch):
    """The slug may then map to another partition, which does not know the first event."""
    async with running_platform() as platform:
        first = (await platform.organizer.post("/v1/events", json=EVENT)).json()
        partition = partition_of(first["id"])
        monkeypatch.setattr(EventOperations, "_partition_for_slug", lambda *_: partition + 1)
        again = await platform.organizer.post("/v1/events", json=EVENT)
        assert again.status_code == 409
        assert again.json()["refusal"] == "slug_taken"
        assert again.json()["decision"]["partition"] == partition


async def test_registrant_can_change_only_to_a_ticket_type_that_their_code_unlocks():
    async with running_platform() as platform:
        codes = [{"code": "public", "categories": ["std"]}, {"code": "staff"}]
        event = await platform.open_event(access_codes=codes)
        for code, status in (("public", 403), ("staff", 200)):
            created = (await platform.register(event, order_body(code, access_code=code))).json()
            move = {"seat": created["registration"]["seats"][0]["number"], "category": "vip"}
            moved = await platform.public.post(f"/v1/registrations/{created['link']}/move", json=move)
            assert moved.status_code == status
            path = f"/v1/registrations/{created['registration']['id']}/move"
            assert (await platform.organizer.post(path, json=move)).status_code == 200


async def test_a_deleted_draft_is_gone_and_its_slug_is_free():
    async with running_platform() as platform:
        draft = (await platform.organizer.post("/v1/events", json=EVENT)).json()["id"]
        path = f"/v1/events/{draft}"
        assert (await platform.public.delete(path)).status_code == 401
        assert (await platform.organizer.delete(path)).status_code == 204
        for deleted_path in (path, f"{path}/seats", f"{path}/summary"):
            assert (await platform.organizer.get(deleted_path)).status_code == 404, deleted_path
        assert (await platform.organizer.post(f"{path}/open")).status_code == 404
        assert (await platform.organizer.get("/v1/events")).json()["items"] == []
        again = await platform.organizer.post("/v1/events", json=EVENT)
        assert again.status_code == 201, again.text


async def test_cancelled_event_with_registrations_cannot_be_deleted():
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.register(event, order_body("Ada"))
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        response = await platform.organizer.delete(f"/v1/events/{event}")
        assert (response.status_code, response.json()["refusal"]) == (409, "not_deletable")


async def test_cancelled_event_can_be_archived_but_not_edited():
    async with running_platform() as platform:
        path = f"/v1/events/{await platform.open_event()}"
        await platform.organizer.post(f"{path}/cancel")
        for archived in (True, False):
            response = await platform.organizer.patch(path, json={"archived": archived})
            assert (response.status_code, response.json().get("archived")) == (200, archived), response.text
        response = await platform.organizer.patch(path, json={"archived": True, "venue": "Elsewhere"})
        assert response.json()["refusal"] == "event_cancelled"
