"""Tests that the Prometheus page `/metrics` exposes exactly the metrics declared in `CATALOGUE`, with correct
values.

`Metrics` has one recording method per occurrence: for example `answered` for an HTTP response, `appended` and
`decided` for a command written to the log and processed, and `fenced` for a lost log partition. `value()`
reads a sample back from the page. Hot events are the events with the most recent commands.
"""

import ast
import asyncio
import inspect
import sys
from bisect import bisect_left
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st
from prometheus_client import CollectorRegistry
from prometheus_client.exposition import generate_latest as generate_text
from prometheus_client.openmetrics.exposition import generate_latest as generate_openmetrics
from prometheus_client.openmetrics.parser import text_string_to_metric_families as parse_openmetrics
from prometheus_client.parser import text_string_to_metric_families as parse_text

from tests.support.clock import wall_clock
from tests.support.observability.library_collector import LibraryCollector
from tests.support.observability.samples import CLIENT, samples, value
from tests.support.paths import ROOT
from veltrix import __version__
from veltrix.app.process import watch_event_loop
from veltrix.observability import catalogue, instruments
from veltrix.observability.catalogue import CATALOGUE, FINE_S, MINUTES_S, Type
from veltrix.observability.instruments import histograms, numbers
from veltrix.observability.merged import MergedPage, Values, values_of
from veltrix.observability.metrics import Metrics
from veltrix.observability.reference import reference

pytestmark = pytest.mark.extended


def test_metrics_page_matches_the_catalogue():
    metrics = Metrics()
    metrics.answered("/v1/events", "GET", status=200, seconds=0.1)
    metrics.progress(partition=0, next_offset=1, log_end=2)
    metrics.kafka_client("log-append", CLIENT)
    page, _ = metrics.page()
    exposed = {family.name: family for family in parse_text(page.decode())}
    expected = {
        metric.name: metric for metric in CATALOGUE if sys.platform == "linux" or not metric.linux_only
    }
    assert set(exposed) == set(expected)
    for name, metric in expected.items():
        family = exposed[name]
        assert family.type == metric.type.value
        if not metric.linux_only:
            assert family.documentation == metric.meaning
        for sample in family.samples:
            assert set(sample.labels) - {"le"} == set(metric.labels), name


def test_catalogue_follows_naming_conventions():
    names = [metric.name for metric in CATALOGUE]
    assert len(names) == len(set(names))
    for metric in CATALOGUE:
        assert metric.meaning.endswith(".")
        assert metric.exposed.endswith("_total") == (metric.type is Type.COUNTER)
        assert not metric.name.endswith("_total")
        if metric.unit == "seconds":
            assert metric.name.endswith("_seconds")
        assert bool(metric.buckets) == (metric.type is Type.HISTOGRAM)
        assert metric.unit or metric.type is not Type.HISTOGRAM
        # Only a metric with a single label can declare its label values in advance.
        assert not metric.known or len(metric.labels) == 1


def test_metrics_reference_is_up_to_date():
    page = (ROOT / "docs" / "operators/metrics.md").read_text(encoding="utf-8")
    assert page == reference(), (
        "run: .venv/bin/python -m veltrix.observability.reference > docs/operators/metrics.md"
    )


def test_latency_histograms_have_fine_buckets():
    """`FINE_S` and `MINUTES_S` are bucket bounds in seconds.

    They must include the latency targets, 1 s and 60 s.
    """
    assert FINE_S[0] == 0.0001
    assert FINE_S[-1] == 10.0
    # Each power of ten has at least ten buckets. The factor 0.999 allows for floating-point error.
    for decade in range(-4, 1):
        inside = [bound for bound in FINE_S if 10**decade * 0.999 <= bound < 10 ** (decade + 1) * 0.999]
        assert len(inside) >= 10
    # Each bound is at most about a third above the previous one.
    assert all(1 < after / before <= 1.34 for fine in (FINE_S, MINUTES_S) for before, after in pairwise(fine))
    assert 1.0 in FINE_S
    assert 60.0 in MINUTES_S
    coarse = {metric.name for metric in CATALOGUE if metric.unit == "seconds" and metric.buckets}
    coarse -= {metric.name for metric in CATALOGUE if metric.buckets in (FINE_S, MINUTES_S)}
    assert coarse == {
        "veltrix_postgres_connect_seconds",
        "veltrix_invariant_check_seconds",
        "veltrix_tick_seconds",
    }


def test_latency_falls_into_its_bucket():
    metrics = Metrics()
    metrics.decision_latency(0.0051)
    assert value(metrics, "veltrix_decision_seconds_bucket", le="0.005") == 0
    assert value(metrics, "veltrix_decision_seconds_bucket", le="0.0063") == 1


def test_known_label_values_start_at_zero():
    """Otherwise an alert would miss the first increase."""
    metrics = Metrics()
    assert value(metrics, "veltrix_decisions_total", outcome="quarantined") == 0
    assert value(metrics, "veltrix_refusals_total", reason="waitlist_full") == 0
    assert value(metrics, "veltrix_commands_accepted_total", kind="cancel") == 0
    assert value(metrics, "veltrix_notices", status="dead") == 0


def test_page_reports_the_installed_version():
    assert f'version="{__version__}"' in Metrics().page()[0].decode()


def test_the_format_follows_the_accept_header():
    metrics = Metrics()
    metrics.decision_latency(0.01)
    text, text_type = metrics.page("*/*")
    openmetrics, openmetrics_type = metrics.page(
        "application/openmetrics-text;version=1.0.0,text/plain;q=0.5"
    )
    assert text_type.startswith("text/plain")
    assert openmetrics_type.startswith("application/openmetrics-text")
    assert openmetrics.endswith(b"# EOF\n")
    names = {family.name for family in parse_openmetrics(openmetrics.decode())}
    assert names == {family.name for family in parse_text(text.decode())}
    for accept in ("", "nonsense", ";;;", "application/openmetrics-text;version=9"):
        assert metrics.page(accept)[0]


def populated_metrics():
    """Return metrics with unusual labels and extreme values."""
    metrics = Metrics("1.2.3", "registration")
    metrics.answered('/v1/"odd"\\{x}\n', "GET", status=200, seconds=0.01)
    metrics.answered("/v1/events", "POST", status=503, seconds=123.0)
    metrics.progress(partition=3, next_offset=2**40, log_end=2**41)
    metrics.oldest_undecided(partition=3, seconds=1e-9)
    metrics.kafka_client("log-append", CLIENT)
    metrics.line(partition=0, undecided=0, oldest_s=float("inf"))
    metrics.line(partition=1, undecided=0, oldest_s=float("nan"))
    metrics.batch(partition=0, size=1_000_000, load_s=0.0, decide_s=0.1, commit_s=99.0)
    return metrics


@pytest.mark.parametrize(
    ("accept", "encode", "parse"),
    [
        ("text/plain", generate_text, parse_text),
        ("application/openmetrics-text;version=1.0.0", generate_openmetrics, parse_openmetrics),
    ],
)
def test_output_matches_prometheus_client(accept, encode, parse):
    metrics = populated_metrics()
    registry = CollectorRegistry(auto_describe=False)
    registry.register(LibraryCollector(metrics._families.values()))
    expected_families = list(parse(encode(registry).decode()))
    page, _ = metrics.page(accept)
    actual_families = {family.name: family for family in parse(page.decode())}
    assert len(expected_families) > 60
    for family in expected_families:
        actual = actual_families[family.name]
        assert (actual.type, actual.documentation) == (family.type, family.documentation)
        assert {_key(sample): repr(sample.value) for sample in actual.samples} == {
            _key(sample): repr(sample.value) for sample in family.samples
        }


def _key(sample):
    return sample.name, tuple(sorted(sample.labels.items()))


@given(st.lists(st.floats(0, 20), max_size=50))
def test_histograms_count_every_value_once(observed):
    metrics = Metrics()
    for seconds in observed:
        metrics.decision_latency(seconds)
    page = samples(metrics)
    for bound in FINE_S:
        count = page["veltrix_decision_seconds_bucket", (("le", repr(bound)),)]
        assert count == sum(seconds <= bound for seconds in observed)
    assert page["veltrix_decision_seconds_bucket", (("le", "+Inf"),)] == len(observed)
    assert page["veltrix_decision_seconds_count", ()] == len(observed)
    assert page["veltrix_decision_seconds_sum", ()] == pytest.approx(sum(observed))


def test_quotes_and_newlines_in_labels_are_escaped():
    metrics = Metrics()
    metrics.request_rejected('a"b\nc\\d')
    assert value(metrics, "veltrix_http_turned_away_total", reason='a"b\nc\\d') == 1


def test_excess_label_values_are_counted_as_other(monkeypatch):
    monkeypatch.setattr(instruments, "CHILDREN_MAX", 3)
    family = numbers(catalogue.NOTICES_PLANNED)
    for number in range(10):
        family.child(str(number)).add()
    counts = {labels: child.value for labels, child in family.items()}
    assert counts == {("0",): 1, ("1",): 1, ("2",): 1, ("(other)",): 7}


def test_wrong_number_of_labels_raises():
    with pytest.raises(AssertionError):
        histograms(catalogue.REQUEST_SECONDS).child("only one")


def test_metrics_instances_are_independent():
    first, second = Metrics(), Metrics()
    first.fenced(0)
    assert value(first, "veltrix_fenced_total") == 1
    assert value(second, "veltrix_fenced_total") == 0


def test_callback_gauge_is_read_on_each_scrape():
    held = [3]
    metrics = Metrics()
    metrics.register_gauge("held_requests", lambda: held[0])
    assert value(metrics, "veltrix_http_held_requests") == 3
    held[0] = 0
    assert value(metrics, "veltrix_http_held_requests") == 0


def test_released_partition_is_removed_from_the_page():
    metrics = Metrics()
    for partition in (0, 1):
        metrics.owned(partition=partition, owned=True)
        metrics.progress(partition=partition, next_offset=1, log_end=2)
        metrics.oldest_undecided(partition=partition, seconds=0.5)
        metrics.unpublished(partition, facts=1)
    metrics.owned(partition=0, owned=False)
    remaining = {labels for name, labels in samples(metrics) if "partition" in dict(labels)}
    assert remaining == {(("partition", "1"),)}


@pytest.mark.parametrize("service", list(catalogue.GROUPS_BY_SERVICE))
def test_service_exposes_only_its_own_and_common_groups(service):
    """Metrics of other services would always be 0."""
    groups = catalogue.GROUPS_BY_SERVICE[service] | catalogue.CLUSTER_GROUPS
    page, _ = Metrics(service=service, groups=groups).page()
    exposed = {family.name for family in parse_text(page.decode())}
    expected = {metric.name for metric in CATALOGUE if metric.group in groups}
    assert exposed - {metric.name for metric in catalogue.PROCESS_METRICS} == expected - {
        metric.name for metric in catalogue.PROCESS_METRICS
    }


def test_every_metric_group_is_exposed_by_some_process():
    service_groups = frozenset().union(*catalogue.GROUPS_BY_SERVICE.values())
    shown = service_groups | catalogue.CLUSTER_GROUPS | catalogue.EMBEDDED_GROUPS
    assert {metric.group for metric in CATALOGUE} == shown


def test_broker_that_is_listed_again_is_up_before_anybody_connects():
    metrics = Metrics()
    broker = next(iter(CLIENT.brokers.values()))
    connected, failed, idle = ({"9": broker._replace(up=up)} for up in (True, False, None))
    for brokers, expected in (
        (connected, 1),
        (failed, 0),
        (idle, 0),
        ({}, 0),
        (idle, 1),
        (failed, 0),
        (idle, 0),
    ):
        metrics.kafka_client("log-append", CLIENT._replace(brokers=brokers))
        assert value(metrics, "veltrix_kafka_broker_up", client="log-append", broker="9") == expected


def test_removed_engine_disappears_from_the_page():
    metrics = Metrics()
    up = {"log": True, "ledger": True}
    metrics.engines_up(lambda: up)
    assert value(metrics, "veltrix_engine_up", engine="ledger") == 1
    del up["ledger"]
    assert ("veltrix_engine_up", (("engine", "ledger"),)) not in samples(metrics)


def test_failing_callback_keeps_its_last_value():
    metrics = Metrics()
    closed = [False]

    def read() -> float:
        if closed[0]:
            raise RuntimeError("it is closed")
        return 3.0

    def checks() -> dict[str, bool]:
        if closed[0]:
            raise KeyError("started")
        return {"started": True}

    metrics.bound("things", read, maximum=10)
    metrics.readiness(checks)
    assert value(metrics, "veltrix_bound_used", bound="things") == 3
    closed[0] = True
    metrics.fenced(0)
    assert value(metrics, "veltrix_fenced_total") == 1
    assert value(metrics, "veltrix_bound_used", bound="things") == 3
    assert value(metrics, "veltrix_ready", check="started") == 1


def test_hot_events_count_each_command_once():
    """A process that decides commands counts decisions. Any other process counts appends."""
    embedded_metrics = Metrics()
    embedded_metrics.appended("register", 0.1, "evt_1")
    embedded_metrics.decided("register", "accepted", "", "evt_1")
    assert [row["commands"] for row in embedded_metrics.hot.top(5)] == [1]
    registration_metrics = Metrics(groups=catalogue.GROUPS_BY_SERVICE["registration"])
    registration_metrics.appended("register", 0.1, "evt_1")
    assert [row["commands"] for row in registration_metrics.hot.top(5)] == [1]


def protocols(tree):
    """Return the metrics protocols that a parsed module defines."""
    return [
        node
        for node in tree.body
        if isinstance(node, ast.ClassDef)
        and node.name.endswith(("Metrics", "Meters"))
        and any("Protocol" in ast.unparse(base) for base in node.bases)
    ]


def test_metrics_implements_every_service_protocol():
    checked = 0
    for path in sorted((ROOT / "src/veltrix").rglob("*.py")):
        for protocol in protocols(ast.parse(path.read_text(encoding="utf-8"))):
            for method in protocol.body:
                if isinstance(method, ast.FunctionDef):
                    checked += 1
                    actual = list(inspect.signature(getattr(Metrics, method.name)).parameters)
                    expected = [argument.arg for argument in method.args.args]
                    assert actual[: len(expected)] == expected, f"{path.name}: {method.name}"
    assert checked > 10


async def test_event_loop_lag_is_measured():
    lags_s: list[float] = []
    measured = asyncio.Event()

    def observe(seconds):
        lags_s.append(seconds)
        measured.set()

    watcher = asyncio.create_task(watch_event_loop(observe, interval_s=0.001))
    await measured.wait()
    wall_clock.elapse(0.03)
    measured.clear()
    await measured.wait()
    watcher.cancel()
    with pytest.raises(asyncio.CancelledError):
        await watcher
    assert min(lags_s) >= 0
    assert max(lags_s) > 0.02


def test_value_on_a_bucket_bound_falls_into_that_bucket():
    histogram = histograms(catalogue.DECISION_SECONDS).child()
    histogram.observe(0.001)
    assert histogram.counts[bisect_left(FINE_S, 0.001)] == 1


def test_registration_service_reports_hot_events_without_outcomes():
    registration_metrics = Metrics(groups=catalogue.GROUPS_BY_SERVICE["registration"])
    registration_metrics.appended("register", 0.01, "evt_1")
    assert registration_metrics.hot.top(1) == [{"event": "evt_1", "commands": 1, "per_second": 0.0}]


def test_failure_series_start_at_zero_on_first_use():
    """Prometheus sees no increase in a series that starts at 1."""
    metrics = Metrics()
    metrics.answered("/v1/events", "POST", status=201, seconds=0.01)
    metrics.attempted("webhook", "accepted", seconds=0.1)
    assert value(metrics, "veltrix_http_requests_total", route="/v1/events", method="POST", status="5xx") == 0
    assert value(metrics, "veltrix_notice_attempts_total", channel="webhook", outcome="unknown") == 0


def test_merged_page_sums_processes_and_keeps_counters_of_exited_ones():
    local, worker = Metrics("1", "embedded"), Metrics("1", "embedded")
    for metrics, held, ready in ((local, 2, True), (worker, 3, False)):
        metrics.appended("register", 0.01, "evt_1")
        metrics.gauge("held_requests", held)
        metrics.readiness(lambda ready=ready: {"started": ready})
    page = MergedPage(local, tuple)

    def render(**others: Values) -> dict[str, str]:
        lines = page.render("", others)[0].decode().splitlines()
        return dict(line.rsplit(" ", 1) for line in lines if not line.startswith("#"))

    both = render(http=values_of(worker.read()))
    assert both['veltrix_commands_accepted_total{kind="register"}'] == "2.0"
    assert both["veltrix_log_append_seconds_count"] == "2.0"
    assert both["veltrix_http_held_requests"] == "5.0"
    assert both['veltrix_ready{check="started"}'] == "0.0"
    alone = render()
    assert alone['veltrix_commands_accepted_total{kind="register"}'] == "2.0"
    assert alone["veltrix_log_append_seconds_count"] == "2.0"
    assert alone["veltrix_http_held_requests"] == "2.0"
    assert alone['veltrix_ready{check="started"}'] == "1.0"
