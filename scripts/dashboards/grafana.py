"""Converts dashboards to Grafana's JSON with its SDK, which only development needs."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Final

from grafana_foundation_sdk.builders import common as common_builder
from grafana_foundation_sdk.builders import dashboard as builder
from grafana_foundation_sdk.builders import prometheus, stat, table, timeseries
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.cog.plugins import register_default_plugins
from grafana_foundation_sdk.models import common
from grafana_foundation_sdk.models import dashboard as model
from grafana_foundation_sdk.models.prometheus import PromQueryFormat

from scripts.dashboards.model import Board, Grid, GridPosition, Kind, Panel, Query, Variable
from veltrix.observability.rules.model import RUNBOOKS

TAG: Final = "veltrix"
SOURCE: Final = model.DataSourceRef(type_val="prometheus", uid="${datasource}")
_EMPTY_TEXT: Final = "none"
_PanelBuilder = stat.Panel | table.Panel | timeseries.Panel


def to_json(board: Board, runbooks: str = RUNBOOKS) -> str:
    """A dashboard as a file for Grafana; `runbooks` is the URL of docs/runbooks.md."""
    register_default_plugins()
    built = json.loads(json.dumps(_dashboard(board, runbooks).build(), cls=JSONEncoder))
    # Parse and encode again, so that the file contains the defaults that the SDK adds.
    parsed = model.Dashboard.from_json(built)
    return json.dumps(parsed, cls=JSONEncoder, indent=2, sort_keys=True, ensure_ascii=False) + "\n"


def _dashboard(board: Board, runbooks: str) -> builder.Dashboard:
    dashboard = (
        builder.Dashboard(board.title)
        .uid(board.uid)
        .description(board.description)
        .tags([TAG])
        .readonly()
        .refresh(board.refresh)
        .time(board.since, "now")
        .timezone("browser")
        .tooltip(model.DashboardCursorSync.CROSSHAIR)
        .link(_other_dashboards())
        .with_variable(builder.DatasourceVariable("datasource").label("Data source").type("prometheus"))
        .with_variable(builder.ConstantVariable("runbooks").value(runbooks))
    )
    for variable in board.variables:
        dashboard = dashboard.with_variable(_variable(variable))
    grid = Grid()
    panel_id = 0
    for row in board.rows:
        panel_id += 1
        dashboard = dashboard.with_row(
            builder.Row(row.title).id(panel_id).grid_pos(_position(grid.heading()))
        )
        for panel in row.panels:
            panel_id += 1
            dashboard = dashboard.with_panel(_panel(panel, panel_id, grid.panel(*panel.size)))
    return dashboard


def _other_dashboards() -> builder.DashboardLink:
    return (
        builder.DashboardLink("Veltrix")
        .type(model.DashboardLinkType.DASHBOARDS)
        .tags([TAG])
        .as_dropdown(True)
        .keep_time(True)
    )


def _variable(variable: Variable) -> builder.QueryVariable:
    return (
        builder.QueryVariable(variable.name)
        .label(variable.label)
        .datasource(SOURCE)
        .query(variable.values)
        .refresh(model.VariableRefresh.ON_TIME_RANGE_CHANGED)
        .sort(model.VariableSort.NATURAL_ASC)
        .multi(True)
        .include_all(True)
        .all_value(".*")
        .current(model.VariableOption(selected=True, text="All", value="$__all"))
    )


def _panel(panel: Panel, panel_id: int, place: GridPosition) -> _PanelBuilder:
    panel_builder = _PANEL_BUILDERS[panel.kind](panel)
    panel_builder.id(panel_id).title(panel.heading).unit(panel.unit.value).datasource(SOURCE)
    panel_builder.grid_pos(_position(place)).description(_description(panel))
    panel_builder.links(
        [
            builder.DashboardLink(f"Runbook: {panel.runbook}")
            .type(model.DashboardLinkType.LINK)
            .url(f"${{runbooks}}#{panel.runbook.lower()}")
            .target_blank(True)
        ]
    )
    panel_builder.thresholds(
        builder.ThresholdsConfig().mode(model.ThresholdsMode.ABSOLUTE).steps(_steps(panel))
    )
    if panel.no_data_reason:
        panel_builder.no_value(_EMPTY_TEXT)
    for index, query in enumerate(panel.queries):
        panel_builder.with_target(_query(panel, query, chr(ord("A") + index)))
    return panel_builder


def _description(panel: Panel) -> str:
    parts = [panel.description, f"Empty: {panel.no_data_reason}" if panel.no_data_reason else ""]
    return "\n\n".join(filter(None, parts))


def _steps(panel: Panel) -> list[model.Threshold]:
    levels = [model.Threshold(value=level.value, color=level.colour) for level in panel.thresholds]
    return levels or [model.Threshold(value=None, color="text")]


def _query(panel: Panel, query: Query, ref: str) -> prometheus.Dataquery:
    query_builder = prometheus.Dataquery().expr(query.expr).ref_id(ref).datasource(SOURCE)
    if query.legend:
        query_builder = query_builder.legend_format(query.legend)
    if panel.kind is Kind.TABLE:
        query_builder = query_builder.instant().format(PromQueryFormat.TABLE)
    elif panel.kind is Kind.STAT:
        query_builder = query_builder.instant()
    else:
        query_builder = query_builder.range()
    return query_builder


def _position(place: GridPosition) -> model.GridPos:
    return model.GridPos(h=place.height, w=place.width, x=place.x, y=place.y)


def _stat(panel: Panel) -> stat.Panel:
    calculation = common_builder.ReduceDataOptions().calcs(["lastNotNull"])
    mode = common.BigValueColorMode.BACKGROUND if panel.thresholds else common.BigValueColorMode.VALUE
    tile = (
        stat.Panel()
        .reduce_options(calculation)
        .color_mode(mode)
        .graph_mode(common.BigValueGraphMode.NONE)
        .text_mode(common.BigValueTextMode.AUTO)
    )
    return tile.mappings([_neutral_when_empty()]) if panel.no_data_reason else tile


def _neutral_when_empty() -> model.SpecialValueMap:
    """Without this mapping, an empty tile has the colour of its lowest threshold, which may be red."""
    result = model.ValueMappingResult(text=_EMPTY_TEXT, color="text")
    options = model.DashboardSpecialValueMapOptions(match=model.SpecialValueMatch.NULL_AND_NAN, result=result)
    return model.SpecialValueMap(options=options)


def _table(_: Panel) -> table.Panel:
    return table.Panel()


def _lines(panel: Panel) -> timeseries.Panel:
    legend = (
        common_builder.VizLegendOptions()
        .display_mode(common.LegendDisplayMode.TABLE)
        .placement(common.LegendPlacement.BOTTOM)
        .show_legend(True)
        .calcs(["lastNotNull", "max"])
    )
    panel_builder = (
        timeseries.Panel()
        .legend(legend)
        .tooltip(common_builder.VizTooltipOptions().mode(common.TooltipDisplayMode.MULTI))
        .line_width(1)
        .fill_opacity(40 if panel.stacked else 8)
        .show_points(common.VisibilityMode.NEVER)
        .axis_soft_min(0)
    )
    if panel.stacked:
        panel_builder = panel_builder.stacking(
            common_builder.StackingConfig().mode(common.StackingMode.NORMAL)
        )
    if panel.thresholds:
        style = common_builder.GraphThresholdsStyleConfig().mode(common.GraphThresholdsStyleMode.DASHED)
        panel_builder = panel_builder.thresholds_style(style)
    return panel_builder


_PANEL_BUILDERS: Final[dict[Kind, Callable[[Panel], _PanelBuilder]]] = {
    Kind.STAT: _stat,
    Kind.LINES: _lines,
    Kind.TABLE: _table,
}
