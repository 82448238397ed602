"""Tests that every kind of background job stays compatible with the JSON that released versions store.

A job may be started before an upgrade and finished after it. It has its params in `order`, their hash in
`asked`, and its progress in `state`. The samples below use the stored field names, whose meaning does not
matter here: they only have to survive decoding and encoding.
"""

from __future__ import annotations

import msgspec

from tests.support.platform import running_platform
from veltrix.foundation.commands.submitter import canonical_json
from veltrix.foundation.jobs.runner import Job
from veltrix.ports.access import ApiKey, Scope

KEY = ApiKey("key_1", "acme", frozenset({Scope.WRITE}), "", created_ms=0)
FILE = {
    "id": "f1", "event": "evt_1", "name": "a.csv", "content_type": "text/csv", "parts": 1, "size": 9,
    "expires_ms": 5,
}  # fmt: skip
TAX = {"currency": "EUR", "tax_percent": 19.0, "net_minor": 100, "tax_minor": 19, "total_minor": 119}
OPEN_INVOICE = {
    "event": "evt_1", "event_title": "Fair", "registration": "reg_1", "number": "7", "date": "2031-03-01",
    "due": None, "open_minor": 119, "currency": "EUR", "lacks_address": False,
}  # fmt: skip
ACTION_PARAMS = {
    "action": "cancel", "tag": "", "percent": None, "people": {}, "category": "", "to": "", "message": None,
    "at_once": False,
}  # fmt: skip
PAYMENT_PARAMS = {
    "do": "pay", "registration": "reg_1", "operation": "recordPayment", "amount_minor": 900, "reference": "",
    "source": "by_hand", "accept_less": False, "undo": False,
}  # fmt: skip
PASS_OFFER_PARAMS = {
    "series": "ser_1", "ticket": "std", "visits": 10, "months": 12,
    "price": {"amount_minor": 9000, "currency": "EUR"},
}  # fmt: skip
SERIES_CHANGE_PARAMS = {
    "series": "ser_1", "event": "evt_1", "what": "change", "fields": ["venue"], "dates": [2, 3],
    "refund": False,
}  # fmt: skip
IMPORT_PARAMS = {"upload": "upl_1", "columns": {"A": "name", "B": "email"}, "category": "", "again": False}
EMPTY_REPORT = {"report": [], "report_parts": 0, "report_name": "c1"}

STORED_JOBS = {
    "action": [
        (
            ACTION_PARAMS,
            EMPTY_REPORT | {"chosen": "c1", "give_back": 0, "unsent": 0, "record": 0, "plan": []},
        ),
        (
            ACTION_PARAMS
            | {
                "action": "move_tickets",
                "people": {"category": "go"},
                "category": "go",
                "to": "rust",
                "message": {"en": {"subject": "Moved", "text": "Sorry"}},
                "quiet": True,
            },
            {
                "chosen": "c1",
                "planned": True,
                "closed": True,
                "told": True,
                "give_back": 500,
                "report": [["done", "reg_1", 0, ""]],
                "report_parts": 2,
                "report_name": "c2",
                "plan": [["reg_2", 3, [["/v1/registrations/reg_2/move", {"seat": 1}]], "", ""]],
            },
        ),
    ],
    "address": [({"command": "cmd_1", "by_registrant": False}, {"looks": 2})],
    "all-dates": [
        (PAYMENT_PARAMS | {"day": "", "identity": ""}, {"parts": [["reg_1", 900]], "told": False}),
        ({"do": "give_back", "registration": "reg_1"}, {"parts": [], "fees": {}}),
        (
            {"do": "give_back", "registration": "reg_1", "by": "registrant"},
            {"parts": [["reg_1", 0]], "fees": {"reg_1": 250}},
        ),
        ({"do": "decide", "registration": "reg_1", "keep": False, "operation": "returnMoney"}, {"dates": []}),
    ],
    "erasure": [
        ({"people": {"email": "ada@example.org"}}, {"erased_events": ["evt_1"]}),
        ({"people": {"email": "ada@example.org"}, "events": ["evt_1"]}, {}),
    ],
    "answers": [({}, {"after": 0})],
    "name_count": [({"months": 6}, {})],
    "name_expiry": [({"batch": "b1", "erases": True}, {})],
    "slot_cancellation": [({"slots": ["tour/1"], "day": None}, {"closed": True, "after": 7})],
    "reschedule": [({"previous_ms": 0}, {"waits": 1, "after": 7})],
    "day_refund": [({"day": "day-2"}, {"cancelled": True, "after": 7})],
    "export": [
        ({"people": {}, "format": "xlsx", "by": "registration"}, {}),
        ({"people": {"q": "ada"}, "format": "csv", "by": "seat", "metadata": []}, {"file": FILE}),
    ],
    "import": [
        (IMPORT_PARAMS, EMPTY_REPORT | {"mails": 0}),
        (IMPORT_PARAMS | {"dates": "day_first", "incomplete": False, "quiet": True}, {}),
    ],
    "invoice_books": [
        (
            {"month": "2031-03", "files": True},
            {"taxes": [TAX], "taxes_uninvoiced": [], "taxes_together": [TAX], "open": [OPEN_INVOICE]}
            | {"file": FILE},
        )
    ],
    "invitation_deletion": [({}, {})],
    "invitations": [({"first": 1, "last": 300, "remind_before_ms": 5}, {"next_number": 9})],
    "news": [({"message": "msg_1", "turn": 0}, {"action": 4, "portion": 40, "last_recipient": "0a1"})],
    "message": [
        ({"message": "msg_1", "turn": 0}, {"looks": 1, "after": 0, "action": 4, "portion": 50}),
        ({"message": "msg_1", "turn": 2}, {"place": 1, "after": -1}),
    ],
    "series": [({"series": "ser_1", "tidy": False}, {"tried": [1, 2]})],
    "series-card": [(PASS_OFFER_PARAMS | {"tax_percent": 19.0, "tax_parts": []}, {})],
    "series-card-likeness": [({"series": "ser_1"}, {})],
    "series-change": [
        (
            SERIES_CHANGE_PARAMS,
            {"begun": True, "before": {}, "body": {"venue": None}, "at": "2031-03-04T19:00"},
        ),
        (
            SERIES_CHANGE_PARAMS
            | {"before": {"evt_1": "2031-03-04T19:00"}}
            | {"tells": False, "by_hand": False, "full_refund": True},
            {},
        ),
    ],
    "series-rebooking": [
        (
            {"registration": "reg_1", "holder": 1, "to": "evt_2"},
            {"new_registration": "reg_2", "refused_joins": 1}
            | {"departure": {"version": 2, "old_seats": [1], "new_seats": [7], "confirm": True}},
        )
    ],
    "series-date": [
        (
            {"registration": "reg_1", "to": "evt_2"},
            {"confirmed": False, "made": "reg_2", "money": [["by_hand", 900, ""]]}
            | {"of_giver": [], "days": []},
        )
    ],
}
"""The `order` and `state` of jobs as releases store them, by kind."""

OLDER_JOBS = [
    ("action", {"action": "cancel", "tag": "", "people": {}}, {"chosen": "c1"}),  # 0.3.0
    ("invoice_books", {"month": "2031-03", "files": True}, {"taxes": [TAX], "file": FILE}),  # 0.4.0
    ("series-date", {"registration": "reg_1", "to": "evt_2"}, {"confirmed": True, "made": "reg_2"}),
    ("all-dates", PAYMENT_PARAMS, {"parts": [["reg_1", 900]]}),  # 0.5.0
    ("series-card", PASS_OFFER_PARAMS | {"tax_percent": 0}, {}),  # 0.6.0
]  # fmt: skip
"""Jobs of releases that lacked some fields."""


def stored_json(struct: msgspec.Struct) -> bytes:
    """Return the canonical JSON of a job's params or progress."""
    return canonical_json(msgspec.to_builtins(struct))


async def test_every_job_kind_round_trips_the_json_of_released_versions():
    """Empty values must be preserved too, because they affect the hash of the params."""
    async with running_platform(deciding=False) as platform:
        kinds = platform.service.jobs.kinds
        assert kinds.keys() == STORED_JOBS.keys()
        for name, kind in kinds.items():
            for order, state in STORED_JOBS[name]:
                job = Job(name, order, KEY.id, [], state=state)
                assert stored_json(kind.params_of(job)) == canonical_json(order), name
                assert stored_json(kind.progress_of(job)) == canonical_json(state), name
            assert stored_json(kind.progress_type()) == b"{}", name
        for name, order, state in OLDER_JOBS:
            job = Job(name, order, KEY.id, [], state=state)
            assert msgspec.to_builtins(kinds[name].params_of(job)).items() >= order.items(), name
            assert stored_json(kinds[name].progress_of(job)) == canonical_json(state), name


async def test_params_hash_matches_released_versions():
    """A request retried after an upgrade must find its existing job."""
    async with running_platform(deciding=False) as platform:
        jobs = platform.service.jobs
        kind = jobs.kinds["import"]
        record = await jobs.start(
            KEY,
            kind,
            msgspec.convert(IMPORT_PARAMS, kind.params_type),
            due_ms=platform.clock.now_ms() + 60_000,
        )
        assert record.value.asked == "6d1ae7cc2aa40a54d289b6c78d597976"
