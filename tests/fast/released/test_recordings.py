"""Checks that the API responses recorded for each release since 0.7.0 cover every payment scenario, and
that the newest recording covers every GET operation.

The upgrade tests compare the current code with these recordings, so a gap here would go untested. `MERCHANT`
is the sample organizer that takes payments, and names such as "Cora Course" are its buyers. A course is a
series of dates sold only together, and a rebooking moves an order to another date.
"""

from __future__ import annotations

import copy
import re
from typing import Any

import pytest

from tests.support.filling.money import MERCHANT, PRICE_MINOR
from tests.support.released.offered import released_interface
from tests.support.released.questions import is_refusal, unanswered
from tests.support.released.removed import replacement_of
from tests.support.released.stored import RELEASES, RequestKey, Responses, unexplained_differences

pytestmark = pytest.mark.extended

FIRST_COMPLETE = [release.folder.name for release in RELEASES].index("0.7.0")


@pytest.fixture(scope="module", params=RELEASES[FIRST_COMPLETE:], ids=lambda release: release.folder.name)
def release(request):
    """Return each release since 0.7.0."""
    return request.param


@pytest.fixture(scope="module", params=["embedded", "cluster"])
def recorded_responses(request, release) -> Responses:
    """Return the release's recorded responses for each deployment mode."""
    return release.answers(request.param)


def bodies(responses: Responses, path: str) -> list[Any]:
    """Return the merchant's successful responses. `*` in `path` matches an id."""
    pattern = re.compile("/v1/" + path.replace("*", "[^/?]+") + r"(\?.*)?")
    return [
        response
        for request, response in responses.items()
        if request.who == MERCHANT and pattern.fullmatch(request.path) and not is_refusal(response)
    ]


def items(responses: Responses, path: str) -> list[Any]:
    """Return the items of all lists at a path."""
    return [item for body in bodies(responses, path) for item in body["items"]]


def registrations_of(responses: Responses, name: str) -> list[Any]:
    """Return a person's registrations."""
    views = bodies(responses, "registrations/*")
    return [view["registration"] for view in views if view["contact"]["name"] == name]


@pytest.mark.parametrize("deployment", ["embedded", "cluster"])
def test_newest_recording_has_a_successful_response_of_every_get_operation(deployment):
    offered = "\n".join(released_interface())
    paths = re.findall(r"^operation GET (\S+)$", offered, flags=re.MULTILINE)
    assert "/v1/payouts/{payout}/file" in paths
    remaining = [path for path in paths if not replacement_of(path)]
    assert unanswered(remaining, RELEASES[-1].answers(deployment)) == []


def test_only_a_successful_response_at_the_exact_path_covers_an_operation():
    paths = ["/v1/events", "/v1/events/{event}", "/v1/events/{event}/seats"]
    responses = {
        RequestKey("acme", "/v1/events?limit=5"): {"items": []},
        RequestKey("acme", "/v1/events/evt_1"): {"status": 404},
        RequestKey("acme", "/v1/events/evt_1/seats"): {"status": "open"},
    }
    assert unanswered(paths, responses) == ["/v1/events/{event}"]


def test_recording_has_a_provider_account_with_fees_a_dispute_and_a_payout(recorded_responses):
    assert [account["provider"] for account in bodies(recorded_responses, "payment-account")] == ["stripe"]
    payments = items(recorded_responses, "events/*/online-payments")
    assert {payment["state"] for payment in payments} >= {"open", "paid"}
    assert any(payment["fee_minor"] for payment in payments)
    assert any(payment["disputed"] for payment in payments)
    (payout,) = bodies(recorded_responses, "payouts/*")
    assert {part["kind"] for part in payout["parts"]} >= {"payment", "refund", "dispute"}
    assert payout["rest_minor"] == 0


def test_recording_has_online_refunds_in_every_state(recorded_responses):
    payments = items(recorded_responses, "events/*/online-payments")
    states = {refund["state"] for payment in payments for refund in payment["refunds"]}
    assert states == {"requested", "on_its_way", "done", "failed"}


def test_recording_has_an_open_and_a_sent_refund_file(recorded_responses):
    files = items(recorded_responses, "events/*/refund-files")
    assert sorted(file["state"] for file in files) == ["open", "sent"]
    (document,) = bodies(recorded_responses, "events/*/refund-files/*")
    assert document["CstmrCdtTrfInitn"][0]["GrpHdr"][0]["CtrlSum"] == [f"{PRICE_MINOR / 100:.2f}"]


@pytest.mark.parametrize("name", ["Cora Course", "Carl Course"])
def test_recording_has_a_paid_course_with_one_valid_invoice(recorded_responses, name):
    (course,) = [series for series in items(recorded_responses, "series") if series["only_together"]]
    dates = {date["event"] for date in items(recorded_responses, f"series/{course['id']}/dates")}
    registrations = registrations_of(recorded_responses, name)
    assert {registration["event"] for registration in registrations} == dates
    assert [registration["payment"]["paid_minor"] for registration in registrations] == [PRICE_MINOR] * 3
    invoices = items(recorded_responses, f"registrations/{registrations[0]['id']}/invoices")
    cancelled = {invoice["about"] for invoice in invoices if invoice["cancels"]}
    valid = [invoice for invoice in invoices if not invoice["cancels"] and invoice["number"] not in cancelled]
    assert [invoice["total_minor"] for invoice in valid] == [3 * PRICE_MINOR]


def test_recording_has_a_rebooking_that_moved_its_payment(recorded_responses):
    registrations = registrations_of(recorded_responses, "Chad Changer")
    paid = {registration["status"]: registration["payment"]["paid_minor"] for registration in registrations}
    assert paid == {"cancelled": 0, "confirmed": PRICE_MINOR}
    assert len({registration["event"] for registration in registrations}) == 2


def test_recording_has_a_paid_ticket_transfer(recorded_responses):
    (previous_holder,), (new_holder,) = (
        registrations_of(recorded_responses, "Gus Giver"),
        registrations_of(recorded_responses, "Tara Taker"),
    )
    assert [ticket.get("passed_on", False) for ticket in previous_holder["seats"]] == [False, True]
    assert (new_holder["status"], new_holder["payment"]["paid_minor"]) == ("confirmed", PRICE_MINOR)


def test_recording_has_a_partly_used_pass(recorded_responses):
    passes_and_vouchers = bodies(recorded_responses, "registrations/*/visits")
    passes = [body for body in passes_and_vouchers if body["visits"] > 1]
    assert {(visit_pass["visits"], visit_pass["used"], visit_pass["left"]) for visit_pass in passes} == {
        (5, 2, 3)
    }


def test_recording_has_an_invoice_cancelled_in_a_later_month(recorded_responses):
    invoices = items(recorded_responses, "registrations/*/invoices")
    first, cancellation, second = max(
        (body["items"] for body in bodies(recorded_responses, "registrations/*/invoices")),
        key=lambda documents: len({document["date"][:7] for document in documents}),
    )
    assert [document["cancels"] for document in (first, cancellation, second)] == [False, True, False]
    assert first["date"][:7] < cancellation["date"][:7] == second["date"][:7]
    assert (first["total_minor"], second["total_minor"]) == (2 * PRICE_MINOR, PRICE_MINOR)
    for file_format in ("pdf", "xml"):
        documents = bodies(recorded_responses, f"registrations/*/invoices/*/{file_format}")
        assert len(documents) == len(invoices)
        assert any(f"{3 * PRICE_MINOR / 100:.2f}" in str(document) for document in documents)


@pytest.mark.parametrize("deployment", ["embedded", "cluster"])
def test_newest_recording_has_the_proof_of_a_draw_with_a_beacon(deployment):
    public = {path: body for (who, path), body in RELEASES[-1].answers(deployment).items() if not who}
    draws = {path: body for path, body in public.items() if re.fullmatch(r"/v1/events/\w+/draw", path)}
    (path,) = [path for path, draw in draws.items() if draw.get("signature")]
    assert (draws[path]["protocol"], draws[path]["phase"]) == ("veltrix-draw-3", "done")
    assert all(draws[path][name] for name in ("commitment", "secret", "list_hash", "results_hash"))
    assert not any(is_refusal(public[f"{path}/{file}"]) for file in ("entries", "results"))


def test_refund_differing_by_one_cent_is_reported(recorded_responses):
    recorded = {
        request: response
        for request, response in recorded_responses.items()
        if "/online-payments" in request.path
    }
    changed = copy.deepcopy(recorded)
    refunds = [refund for item in items(changed, "events/*/online-payments") for refund in item["refunds"]]
    refunds[0]["amount_minor"] += 1
    (difference,) = unexplained_differences(recorded, changed).splitlines()
    assert "items[].refunds[].amount_minor" in difference
