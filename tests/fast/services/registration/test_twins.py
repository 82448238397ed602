"""Twins: two installations that differ in one respect show the same after the same story."""

import json
from functools import cache

import pytest

from tests.support.released.stored import ExpectedChange
from tests.support.twins.comparison import MISSING, differences, unexplained, unneeded
from tests.support.twins.outputs import Output
from tests.support.twins.play import play_twin
from tests.support.twins.table import TWINS
from veltrix.adapters.sqlite import schema
from veltrix.domain.events.event import VatHistory
from veltrix.formats.encoding.wire import decode_stored_spec

RESTART = TWINS["restart"]


@cache
def played(name, seed):
    return play_twin(TWINS[name], seed)


@pytest.mark.parametrize(
    ("name", "seed"),
    [
        pytest.param(
            name, seed, marks=pytest.mark.extended if number or twin is not RESTART else pytest.mark.quick
        )
        for name, twin in TWINS.items()
        for number, seed in enumerate(twin.seeds)
    ],
)
def test_both_installations_show_the_same(name, seed):
    failure = played(name, seed).failure()
    assert not failure, failure


@pytest.mark.extended
@pytest.mark.parametrize("name", TWINS)
def test_every_allowed_difference_is_needed(name):
    rows = TWINS[name].may_differ
    for seed in TWINS[name].seeds:
        rows = rows and unneeded(rows, played(name, seed).differences)
    assert not rows


def test_story_has_every_vat_change_and_reads_every_kind_of_output():
    result = played("restart", RESTART.seeds[0])
    actions = {step.action for step in result.story.steps}
    assert actions >= {"correct_vat", "change_later_vat", "raise_split_prices"}
    outputs = [output for output in result.outputs if output.head.get("status", 200) == 200]
    assert {output.media_type for output in outputs} >= {"application/pdf", "text/calendar", "text/csv"}
    for label in ("GET /v1/tasks", "GET /r/", "GET /e/", "GET /console/events/", "mail to", "webhook "):
        assert any(label in output.label for output in outputs), label


@pytest.mark.extended
def test_restart_twin_finds_a_field_that_is_not_stored(monkeypatch):
    monkeypatch.setattr(
        schema, "decode_stored_spec", lambda row: decode_stored_spec(row) | {"vat": VatHistory()}
    )
    found = play_twin(RESTART, RESTART.seeds[0]).differences
    assert "body.tickets[].tax_minor" in {difference.field for difference in found}


def response(body):
    if isinstance(body, str):
        return [Output("end: GET /page", {}, "text/html", body.encode())]
    return [Output("end: GET /v1/list", {}, "application/json", json.dumps(body).encode())]


@pytest.mark.parametrize(
    ("first", "second", "fields"),
    [
        ({"id": "reg_" + "a" * 32}, {"id": "reg_" + "b" * 32}, set()),
        ({"at": "2031-03-04T08:30:01Z"}, {"at": "2031-03-04T08:31:02Z"}, set()),
        ({"at": "2031-03-04T08:30:01Z"}, {"at": "2031-03-05T08:30:01Z"}, {"body.at"}),
        ({}, {"new": None}, {"body.new"}),
        ({"items": [1, 2]}, {"items": [2, 1]}, {"body.items[]"}),
        ("<h2>VAT</h2><p>19 %", "<h2>VAT</h2><p>7 %", {"body.VAT[]"}),
        (f'<input value="{"a" * 32}">', f'<input value="{"b" * 32}">', set()),
        (f'<input value="{"a" * 32}">', '<input value="">', {"body.top[]"}),
        ("<h2>VAT</h2><input checked>", "<h2>VAT</h2><input>", {"body.VAT[]"}),
    ],
)
def test_only_ids_and_timestamps_are_ignored(first, second, fields):
    assert {difference.field for difference in differences(response(first), response(second))} == fields


def test_sections_whose_headings_are_equal_under_the_mask_are_both_compared():
    page, mask = "<h2>Evening</h2><p>{}<h2>Evening{}</h2><p>Paid", TWINS["own-content"].mask
    first = response(page.format("19 %", ""))
    assert not list(differences(first, response(page.format("19 %", " Grace")), mask))
    found = differences(first, response(page.format("7 %", " Grace")), mask)
    assert [(difference.before, difference.today) for difference in found] == [("19 %", "7 %")]


def test_output_of_only_one_installation_is_a_difference():
    assert [difference.today for difference in differences(response({}), [])] == [MISSING]
    assert [difference.before for difference in differences([], response({}))] == [MISSING]


def test_row_allows_only_its_field_and_is_unneeded_without_it():
    found = list(differences(response({"tax": 1, "net": 1}), response({"tax": 2, "net": 2})))
    rows = [ExpectedChange("needed", field="body.tax"), ExpectedChange("outdated", field="body.fee")]
    assert [difference.field for difference in unexplained(found, rows)] == ["body.net"]
    assert unneeded(rows, found) == rows[1:]
