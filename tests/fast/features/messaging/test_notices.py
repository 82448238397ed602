"""Tests for the API of notices (outgoing mails and webhooks): listing, filtering, delivery attempts, replays
and releasing held notices.

Each notice reports a fact, and the tests identify it by that fact's sequence number. A dead notice has run
out of retries. A held one may have arrived, and waits for a person's decision. Replays and releases are only
queued, as admin actions for the notification service.
"""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.support.messaging.notices import BASE_TIME_MS, ENDPOINT, EVENT, make_notice
from tests.support.platform import running_platform
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.notification.channel import SendOutcome
from veltrix.ports.notification.notice_partitions import ACTION_PARTITION
from veltrix.ports.notification.notices import NoticeStatus, PlannedNotices, Result

pytestmark = pytest.mark.extended


@pytest.fixture
async def platform():
    """Yield a platform with six notices, created a second apart from 17:46:41 on.

    They are 1 accepted, 2 refused, 3 dead, 4 held, 5 pending (the only mail), and 6 another organizer's.
    """
    async with running_platform(deciding=False) as running:
        notices = [make_notice(seq) for seq in range(1, 5)] + [
            make_notice(5, channel="email", kind="confirmed")
        ]
        await running.notices.record(
            partition=0,
            after_seq=0,
            upto_seq=6,
            planned=PlannedNotices([*notices, make_notice(6, organizer="other")]),
        )
        claimed = {
            claim.notice.seq: claim
            for claim in await running.notices.claim(now_ms=BASE_TIME_MS + 60_000, limit=100, lease_ms=60_000)
        }
        outcomes = {
            1: (NoticeStatus.ACCEPTED, SendOutcome.ACCEPTED, 204, "", None),
            2: (NoticeStatus.REFUSED, SendOutcome.REFUSED, 410, "gone for good", None),
            3: (NoticeStatus.DEAD, SendOutcome.NOT_SENT, 500, "<b>oops</b>", None),
            4: (NoticeStatus.UNKNOWN, SendOutcome.UNKNOWN, None, "", None),
            5: (NoticeStatus.PENDING, SendOutcome.NOT_SENT, 451, "", BASE_TIME_MS + 90_000),
        }
        await running.notices.finish(
            [
                Result(
                    claimed[seq].notice.id,
                    claimed[seq].fence,
                    status,
                    f"detail {seq}",
                    BASE_TIME_MS + 60_250,
                    due,
                    outcome=sent,
                    started_ms=BASE_TIME_MS + 60_000,
                    code=code,
                    excerpt=excerpt,
                )
                for seq, (status, sent, code, excerpt, due) in outcomes.items()
            ]
        )
        yield running


async def listed_seqs(platform, **query):
    """Return the fact sequence numbers of the notices that match the query."""
    response = await platform.organizer.get("/v1/notices", params=query)
    assert response.status_code == 200, response.text
    return [int(item["fact"].split("-")[1]) for item in response.json()["items"]]


async def test_list_has_only_the_organizers_notices_newest_first(platform):
    assert await listed_seqs(platform) == [5, 4, 3, 2, 1]
    other = platform.client(await platform.new_key("read", organizer="other"))
    assert len((await other.get("/v1/notices")).json()["items"]) == 1


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ({"status": "dead"}, [3]), ({"status": "dead,refused"}, [3, 2]), ({"channel": "email"}, [5]),
        ({"endpoint": ENDPOINT}, [4, 3, 2, 1]), ({"endpoint": "ep_" + "9" * 32}, []),
        ({"event": EVENT, "kind": "confirmed"}, [5]), ({"registration": "reg_" + "9" * 32}, []),
        ({"outcome": "unknown"}, [4]), ({"outcome": "not_sent"}, [5, 3]),
        ({"held": "true"}, [4]), ({"held": "false"}, [5, 4, 3, 2, 1]),
        ({"since": "2030-03-17T17:46:43Z", "until": "2030-03-17T17:46:45Z"}, [4, 3]),
    ],
)  # fmt: skip
async def test_each_filter_returns_the_matching_notices(platform, query, expected):
    assert await listed_seqs(platform, **query) == expected


@pytest.mark.parametrize(
    "query",
    [
        {"status": "lost"}, {"since": "yesterday"}, {"endpoint": "ep_1"}, {"event": "x"}, {"held": "maybe"},
        {"outcome": "lost"},
        {"limit": "0"}, {"who": "me"}, {"cursor": "AAAA"},
    ],
)  # fmt: skip
async def test_invalid_filter_returns_400_naming_the_parameter(platform, query):
    response = await platform.organizer.get("/v1/notices", params=query)
    assert response.status_code == 400
    if "cursor" not in query:
        assert response.json()["errors"][0]["field"] == f"query:{next(iter(query))}"


async def test_cursor_pages_through_notices_and_is_bound_to_its_filter(platform):
    fact_ids: list[str] = []
    cursor: str | None = ""
    while cursor is not None:
        query = {"limit": "2"} | ({"cursor": cursor} if cursor else {})
        page = (await platform.organizer.get("/v1/notices", params=query)).json()
        fact_ids += [item["fact"] for item in page["items"]]
        cursor = page["next_cursor"]
        if cursor is not None:
            mismatched = await platform.organizer.get(
                "/v1/notices", params={"cursor": cursor, "status": "dead"}
            )
            assert mismatched.json()["type"].endswith("bad_cursor")
    assert fact_ids == ["0-5", "0-4", "0-3", "0-2", "0-1"]


async def test_ping_notice_has_no_fact(platform):
    ping = replace(make_notice(1), id="ntc_" + "7" * 32, partition=ACTION_PARTITION, kind="ping")
    await platform.notices.record(partition=0, after_seq=6, upto_seq=6, planned=PlannedNotices([ping]))
    body = (await platform.organizer.get(f"/v1/notices/{ping.id}")).json()
    assert (body["notice"]["fact"], body["notice"]["kind"]) == (None, "ping")


async def test_notice_shows_its_attempts_but_not_its_recipient(platform):
    dead = (await platform.organizer.get(f"/v1/notices/{make_notice(3).id}")).json()
    assert dead["notice"]["status"] == "dead"
    (attempt,) = dead["attempts"]
    assert (attempt["code"], attempt["latency_ms"], attempt["excerpt"]) == (500, 250, "<b>oops</b>")
    assert attempt["outcome"] == "not_sent"
    mail = (await platform.organizer.get(f"/v1/notices/{make_notice(5, channel='email').id}")).text
    assert "hash-of-an-address" not in mail
    for unknown in ("ntc_1", "ntc_" + "0" * 32, make_notice(6, organizer="other").id):
        assert (await platform.organizer.get(f"/v1/notices/{unknown}")).status_code == 404


@pytest.mark.parametrize(
    "body",
    [
        {"ids": [make_notice(1).id]}, {"endpoint": ENDPOINT}, {"statuses": ["dead"]},
        {"since": "2030-03-17T17:46:43Z", "until": "2030-03-17T17:46:45Z", "endpoint": ENDPOINT},
    ],
)  # fmt: skip
async def test_retried_replay_request_queues_one_admin_action(platform, body):
    headers = {"idempotency-key": "again"}
    responses = [
        await platform.organizer.post("/v1/notices/replays", json=body, headers=headers) for _ in "ab"
    ]
    assert [response.status_code for response in responses] == [200, 200]
    (action,) = await platform.notification_settings.actions(after_seq=0, limit=10)
    assert action.kind is AdminActionKind.REPLAY
    assert action.wanted.organizer == action.organizer == "acme"
    assert action.wanted.ids == tuple(body.get("ids", ()))
    assert action.wanted.target == body.get("endpoint")
    assert {str(status) for status in action.wanted.statuses} == set(body.get("statuses", ()))
    assert (action.wanted.since_ms is None) == ("since" not in body)


@pytest.mark.parametrize(
    ("body", "statuses"),
    [
        ({"event": EVENT}, {"dead"}), ({"since": "2030-03-17T17:46:43Z"}, {"dead"}),
        ({"event": EVENT, "statuses": ["accepted"]}, {"accepted"}), ({"endpoint": ENDPOINT}, set()),
        ({"ids": [make_notice(1).id]}, set()),
    ],
)  # fmt: skip
async def test_replay_by_event_or_time_defaults_to_dead_notices(platform, body, statuses):
    """The default prevents accidentally resending everything."""
    assert (await platform.organizer.post("/v1/notices/replays", json=body)).status_code == 200
    (action,) = await platform.notification_settings.actions(after_seq=0, limit=10)
    assert {str(status) for status in action.wanted.statuses} == statuses


@pytest.mark.parametrize(("send", "kind"), [(True, AdminActionKind.RELEASE), (False, AdminActionKind.DROP)])
async def test_release_queues_an_action_to_send_or_drop_held_notices(platform, send, kind):
    response = await platform.organizer.post(
        "/v1/notices/releases", json={"endpoint": ENDPOINT, "send": send}
    )
    assert response.status_code == 200
    (action,) = await platform.notification_settings.actions(after_seq=0, limit=10)
    assert (action.kind, action.wanted.target) == (kind, ENDPOINT)


@pytest.mark.parametrize(
    ("body", "field"),
    [
        ({}, ""), ({"ids": ["ntc_1"]}, "/ids/0"), ({"endpoint": "crm"}, "/endpoint"),
        ({"since": "soon"}, "/since"), ({"statuses": ["lost"]}, "/statuses/0"),
        ({"ids": ["ntc_" + "0" * 32] * 1_001}, "/ids"), ({"everything": True}, "/everything"),
    ],
)  # fmt: skip
async def test_empty_or_invalid_selection_is_rejected_and_queues_nothing(platform, body, field):
    for path in ("replays", "releases"):
        response = await platform.organizer.post(f"/v1/notices/{path}", json=body)
        assert response.status_code == 422
        assert response.json()["errors"][0]["field"] == field
    assert await platform.notification_settings.actions(after_seq=0, limit=10) == []


async def test_read_only_key_cannot_replay_or_release(platform):
    reader = platform.client(await platform.new_key("read"))
    for path in ("/v1/notices/replays", "/v1/notices/releases"):
        assert (await reader.post(path, json={"statuses": ["dead"]})).status_code == 403
