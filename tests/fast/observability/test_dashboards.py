"""Tests that the generated Grafana dashboards and Prometheus rules are up to date, query existing metrics
and link to runbooks.
"""

from __future__ import annotations

import json
import re
from itertools import combinations
from pathlib import Path

import pytest
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.cog.plugins import register_default_plugins
from grafana_foundation_sdk.models.dashboard import Dashboard, Panel, RowPanel
from grafana_foundation_sdk.models.prometheus import Dataquery

from scripts.dashboards import BOARDS
from scripts.dashboards.model import COLUMNS, Grid
from scripts.provisioning import files
from tests.support.observability import promql
from tests.support.paths import ROOT
from veltrix.observability.grafana import DASHBOARDS
from veltrix.observability.prometheus import INHIBITIONS
from veltrix.observability.rules.alerts import alerts, recordings

DEPLOY = ROOT / "deploy"
DASHBOARD_FILES = sorted((DEPLOY / DASHBOARDS).glob("*.json"))
# Variables that Grafana defines.
BUILT_IN_VARIABLES = {"__rate_interval", "__interval", "__range"}
ALERT_NAMES = {alert.name for alert in alerts()}

register_default_plugins()


def load_dashboard(path: Path) -> Dashboard:
    """Parse a dashboard with Grafana's SDK."""
    return Dashboard.from_json(json.loads(path.read_text(encoding="utf-8")))


def panels(board: Dashboard) -> list[Panel]:
    """Return the dashboard's panels, without row headings."""
    return [panel for panel in board.panels or [] if isinstance(panel, Panel)]


def bounding_boxes(board: Dashboard) -> list[tuple[str, int, int, int, int]]:
    """Return the title and left, top, right and bottom edges of each grid item."""
    boxes = []
    for panel in board.panels or []:
        position = panel.grid_pos
        assert position is not None
        boxes.append(
            (panel.title or "", position.x, position.y, position.x + position.w, position.y + position.h)
        )
    return boxes


def test_committed_files_match_make_provisioning():
    generated = files()
    folders = {name.partition("/")[0] for name in generated}
    committed = {
        path.relative_to(DEPLOY).as_posix(): path.read_text(encoding="utf-8")
        for folder in folders
        for path in (DEPLOY / folder).rglob("*")
        if path.is_file() and path.suffix != ".md"
    }
    assert committed.keys() == generated.keys(), "run: make provisioning"
    assert [name for name in generated if committed[name] != generated[name]] == [], "run: make provisioning"


@pytest.mark.parametrize("path", DASHBOARD_FILES, ids=lambda path: path.stem)
def test_dashboard_round_trips_through_the_sdk(path):
    document = json.loads(path.read_text(encoding="utf-8"))
    round_tripped = json.loads(json.dumps(Dashboard.from_json(document), cls=JSONEncoder))
    assert round_tripped == document
    for panel in panels(load_dashboard(path)):
        assert all(isinstance(target, Dataquery) for target in panel.targets or [])


@pytest.mark.parametrize("path", DASHBOARD_FILES, ids=lambda path: path.stem)
def test_no_panels_overlap(path):
    boxes = bounding_boxes(load_dashboard(path))
    assert all(0 <= left < right <= COLUMNS for _, left, _, right, _ in boxes)
    for (first, l1, t1, r1, b1), (second, l2, t2, r2, b2) in combinations(boxes, 2):
        assert r1 <= l2 or r2 <= l1 or b1 <= t2 or b2 <= t1, f"{first} overlaps {second}"


@pytest.mark.parametrize("path", DASHBOARD_FILES, ids=lambda path: path.stem)
def test_variables_are_defined_and_used(path):
    board = load_dashboard(path)
    assert board.templating is not None
    defined = {variable.name for variable in board.templating.list_val or []}
    used = set(
        re.findall(r"\$\{?(\w+)\}?", json.dumps(json.loads(path.read_text(encoding="utf-8"))["panels"]))
    )
    assert used - BUILT_IN_VARIABLES == defined


@pytest.mark.parametrize("path", DASHBOARD_FILES, ids=lambda path: path.stem)
def test_each_panel_has_a_healthy_value_unit_query_and_runbook_link(path):
    """Each title states the healthy value, as in "Latency — good: below 1 s"."""
    ids = set()
    for panel in panels(load_dashboard(path)):
        assert re.fullmatch(r".+ — good: .+", panel.title or ""), panel.title
        assert panel.field_config is not None
        assert panel.field_config.defaults is not None
        assert panel.field_config.defaults.unit, panel.title
        assert panel.targets, panel.title
        ids.add(panel.id_val)
    assert len(ids) == len(panels(load_dashboard(path)))
    for document in json.loads(path.read_text(encoding="utf-8"))["panels"]:
        if document["type"] != "row":
            (link,) = document["links"]
            assert link["url"].removeprefix("${runbooks}#") in {name.lower() for name in ALERT_NAMES}, link


def test_queries_use_only_existing_metrics_and_labels():
    exprs = {f"{board.uid}: {panel.title}": panel.queries for board in BOARDS for panel in board.panels()}
    expressions = {name: [query.expr for query in queries] for name, queries in exprs.items()}
    expressions |= {f"{alert.name} ({alert.hold})": [alert.expr] for alert in alerts()}
    expressions |= {f"{rule.record} {dict(rule.labels)}": [rule.expr] for rule in recordings()}
    errors = [
        f"{name}: {error}"
        for name, exprs in expressions.items()
        for expr in exprs
        for error in promql.unknown_names(expr)
    ]
    assert errors == []


def test_query_check_detects_unknown_metrics_and_labels():
    assert list(promql.unknown_names("rate(veltrix_no_such_total[5m])")) == [
        "nothing exposes veltrix_no_such_total"
    ]
    assert list(promql.unknown_names('veltrix_undecided_commands{partitoin="0"}')) == [
        "veltrix_undecided_commands has no label partitoin"
    ]
    assert list(promql.unknown_names("sum by (person) (veltrix_undecided_commands)")) == [
        "nothing here has the label person"
    ]


def test_inhibition_rules_name_existing_alerts():
    for rule in INHIBITIONS:
        assert {rule.source, *rule.targets} <= ALERT_NAMES
        assert rule.source not in rule.targets


def test_grid_wraps_below_the_tallest_panel_of_a_full_line():
    """The grid is 24 columns wide.

    `panel` takes a width and a height, and positions are (x, y, width, height).
    """
    grid = Grid()
    assert grid.heading() == (0, 0, 24, 1)
    assert [grid.panel(12, 8), grid.panel(8, 4), grid.panel(8, 4)] == [
        (0, 1, 12, 8),
        (12, 1, 8, 4),
        (0, 9, 8, 4),
    ]
    assert grid.heading() == (0, 13, 24, 1)


def test_row_headings_are_collapsible_row_panels():
    for path in DASHBOARD_FILES:
        rows = [panel for panel in load_dashboard(path).panels or [] if isinstance(panel, RowPanel)]
        assert [row.title for row in rows] == [
            row.title for board in BOARDS if board.uid == path.stem for row in board.rows
        ]


def test_a_tile_that_may_be_empty_then_has_no_warning_colour():
    """Grafana would use the colour of the lowest threshold."""
    tiles = [
        panel
        for path in DASHBOARD_FILES
        for panel in json.loads(path.read_text(encoding="utf-8"))["panels"]
        if panel["type"] == "stat" and "Empty:" in panel["description"]
    ]
    assert tiles
    for tile in tiles:
        (mapping,) = tile["fieldConfig"]["defaults"]["mappings"]
        options = mapping["options"]
        assert (mapping["type"], options["match"], options["result"]["color"]) == (
            "special",
            "null+nan",
            "text",
        )
