"""Turn short descriptions of panels into Grafana's JSON, with grafana-foundation-sdk."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Literal

from grafana_foundation_sdk.builders import (
    common,
    dashboard,
    heatmap,
    prometheus,
    stat,
    statetimeline,
    timeseries,
)
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.models import common as common_models
from grafana_foundation_sdk.models import dashboard as models
from grafana_foundation_sdk.models.prometheus import PromQueryFormat

Kind = Literal["lines", "tile", "heatmap", "timeline"]
_SOURCE = models.DataSourceRef(type_val="prometheus", uid="${datasource}")
_ANNOTATIONS = {
    "View changes": 'max(changes(fusee_replica_view{cluster="$cluster"}[$__rate_interval])) > 0',
    "Restarts": (
        'changes(process_start_time_seconds{cluster="$cluster",job="fusee"}[$__rate_interval]) > 0'
    ),
}


@dataclass(frozen=True)
class Panel:
    """One panel. Its description says what a healthy group looks like."""

    title: str
    description: str
    unit: str
    queries: dict[str, str]
    """PromQL, by the legend of its series."""
    kind: Kind = "lines"
    red_below: float | None = None
    red_from: float | None = None
    shows_name: bool = False
    """Whether a tile shows the legend instead of the value."""


@dataclass(frozen=True)
class Dashboard:
    """One dashboard, with its panels by the title of their row."""

    uid: str
    title: str
    rows: dict[str, list[Panel]]
    selects_instance: bool = False
    selects_workflow: bool = False


def json_of(source: Dashboard) -> str:
    """Return the file that Grafana reads."""
    board = (
        dashboard.Dashboard(source.title)
        .uid(source.uid)
        .tags(["fusee"])
        .timezone("utc")
        .time("now-1h", "now")
        .refresh("30s")
        .tooltip(models.DashboardCursorSync.CROSSHAIR)
        .link(
            dashboard.DashboardLink("Fusee")
            .type(models.DashboardLinkType.DASHBOARDS)
            .tags(["fusee"])
            .include_vars(True)
            .keep_time(True)
        )
        .with_variable(dashboard.DatasourceVariable("datasource").type("prometheus"))
        .with_variable(_variable("cluster", "fusee_build_info"))
    )
    if source.selects_instance:
        board.with_variable(_variable("instance", 'fusee_build_info{cluster="$cluster"}'))
    if source.selects_workflow:
        workflow = _variable("workflow", 'fusee_runs_started_total{cluster="$cluster"}')
        board.with_variable(workflow.multi(True).include_all(True).all_value(".*"))
    for name, expression in _ANNOTATIONS.items():
        annotation = dashboard.AnnotationQuery().name(name).datasource(_SOURCE).expr(expression)
        board.annotation(annotation.enable(True).icon_color("orange"))
    number = 0
    for title, panels in source.rows.items():
        number += 1
        board.with_row(dashboard.Row(title).id(number))
        for panel in panels:
            number += 1
            board.with_panel(_builder_of(panel).id(number))
    document = json.loads(JSONEncoder().encode(board.build()))
    return json.dumps(document, indent=2, sort_keys=True) + "\n"


def _variable(label: str, series: str) -> dashboard.QueryVariable:
    return (
        dashboard.QueryVariable(label)
        .datasource(_SOURCE)
        .query(f"label_values({series}, {label})")
        .refresh(models.VariableRefresh.ON_TIME_RANGE_CHANGED)
        .sort(models.VariableSort.ALPHABETICAL_ASC)
    )


_Builder = stat.Panel | heatmap.Panel | statetimeline.Panel | timeseries.Panel


def _builder_of(panel: Panel) -> _Builder:
    builder = _visualization(panel)
    builder.title(panel.title).description(panel.description).datasource(_SOURCE)
    for index, (legend, expression) in enumerate(panel.queries.items()):
        query = prometheus.Dataquery().expr(expression).legend_format(legend)
        query.ref_id(chr(ord("A") + index))
        if panel.kind == "heatmap":
            query.format(PromQueryFormat.HEATMAP)
        builder.with_target(query.instant() if panel.kind == "tile" else query.range())
    return builder


def _visualization(panel: Panel) -> _Builder:
    if panel.kind == "tile":
        modes = common_models.BigValueTextMode
        return (
            stat.Panel()
            .span(4)
            .height(4)
            .unit(panel.unit)
            .text_mode(modes.NAME if panel.shows_name else modes.VALUE)
            .reduce_options(common.ReduceDataOptions().calcs(["lastNotNull"]))
            .thresholds(_thresholds(panel))
        )
    if panel.kind == "heatmap":
        axis = heatmap.YAxisConfig().unit(panel.unit)
        return heatmap.Panel().span(8).height(8).calculate(False).y_axis(axis)
    if panel.kind == "timeline":
        steps = [models.Threshold(None, "blue"), models.Threshold(1, "green")]
        colors = dashboard.ThresholdsConfig().mode(models.ThresholdsMode.ABSOLUTE).steps(steps)
        return statetimeline.Panel().span(8).height(8).unit(panel.unit).thresholds(colors)
    legend = common.VizLegendOptions().show_legend(True)
    return timeseries.Panel().span(8).height(8).unit(panel.unit).fill_opacity(10).legend(legend)


def _thresholds(panel: Panel) -> dashboard.ThresholdsConfig:
    steps = [models.Threshold(None, "green")]
    if panel.red_below is not None:
        steps = [models.Threshold(None, "red"), models.Threshold(panel.red_below, "green")]
    if panel.red_from is not None:
        steps.append(models.Threshold(panel.red_from, "red"))
    return dashboard.ThresholdsConfig().mode(models.ThresholdsMode.ABSOLUTE).steps(steps)
