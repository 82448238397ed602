"""Metrics: that `/metrics` has exactly what the catalogue says, and that the numbers are right."""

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
from tests.support.observability.samples import CLIENT, samples, value
from tests.support.paths import ROOT
from veltrix import __version__
from veltrix.app.process import watch_event_loop
from veltrix.observability import catalogue, instruments
from veltrix.observability.catalogue import CATALOGUE, FINE_S, MINUTES_S, Type
from veltrix.observability.exposition import ByLibrary
from veltrix.observability.instruments import histograms, numbers
from veltrix.observability.merged import MergedPage, Values, values_of
from veltrix.observability.metrics import Metrics
from veltrix.observability.reference import reference


def test_the_page_has_exactly_the_catalogue():
    """Names, types, meanings and labels on `/metrics` are those of the catalogue, no more and no fewer."""
    metrics = Metrics()
    metrics.answered("/v1/events", "GET", 200, 0.1)
    metrics.progress(0, 1, 2)
    metrics.kafka_client("log-append", CLIENT)
    page, _ = metrics.page()
    exposed = {family.name: family for family in parse_text(page.decode())}
    wanted = {metric.name: metric for metric in CATALOGUE if sys.platform == "linux" or not metric.linux_only}
    assert set(exposed) == set(wanted)
    for name, metric in wanted.items():
        family = exposed[name]
        assert family.type == metric.type.value
        if not metric.linux_only:
            assert family.documentation == metric.meaning
        for sample in family.samples:
            assert set(sample.labels) - {"le"} == set(metric.labels), name


def test_names_follow_the_rules():
    """Counters end in _total, times in _seconds, and every meaning is a sentence."""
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
        assert not metric.known or len(metric.labels) == 1


def test_the_reference_is_current():
    """docs/operators/metrics.md is what the catalogue gives now."""
    page = (ROOT / "docs" / "operators/metrics.md").read_text(encoding="utf-8")
    assert page == reference(), (
        "run: .venv/bin/python -m veltrix.observability.reference > docs/operators/metrics.md"
    )


def test_the_decision_histogram_is_fine_enough():
    """Ten buckets a decade wherever a latency is judged, rising by no more than a third a step; the bounds
    of what is promised (1 s, 60 s) are among them."""
    assert FINE_S[0] == 0.0001
    assert FINE_S[-1] == 10.0
    for decade in range(-4, 1):
        inside = [bound for bound in FINE_S if 10**decade * 0.999 <= bound < 10 ** (decade + 1) * 0.999]
        assert len(inside) >= 10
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
    """A latency counts in every bucket from its own on."""
    metrics = Metrics()
    metrics.decision_latency(0.0051)
    assert value(metrics, "veltrix_decision_seconds_bucket", le="0.005") == 0
    assert value(metrics, "veltrix_decision_seconds_bucket", le="0.0063") == 1


def test_what_is_known_beforehand_starts_at_zero():
    """Outcomes, reasons, kinds and statuses are there before the first one happens: an alert sees that."""
    metrics = Metrics()
    assert value(metrics, "veltrix_decisions_total", outcome="quarantined") == 0
    assert value(metrics, "veltrix_refusals_total", reason="waitlist_full") == 0
    assert value(metrics, "veltrix_commands_accepted_total", kind="cancel") == 0
    assert value(metrics, "veltrix_notices", status="dead") == 0


def test_the_page_says_which_version_runs():
    """Without being told, it is the installed one."""
    assert f'version="{__version__}"' in Metrics().page()[0].decode()


def test_the_format_follows_the_accept_header():
    """Prometheus' text by default, OpenMetrics for who asks; both can be parsed and agree."""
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


def filled():
    """Metrics with children of every shape, and values of every kind."""
    metrics = Metrics("1.2.3", "registration")
    metrics.answered('/v1/"odd"\\{x}\n', "GET", 200, 0.01)
    metrics.answered("/v1/events", "POST", 503, 123.0)
    metrics.progress(3, 2**40, 2**41)
    metrics.oldest_undecided(3, 1e-9)
    metrics.kafka_client("log-append", CLIENT)
    metrics.line(0, 0, float("inf"))
    metrics.line(1, 0, float("nan"))
    metrics.batch(0, 1_000_000, 0.0, 0.1, 99.0)
    return metrics


@pytest.mark.parametrize(
    ("accept", "encode", "parse"),
    [
        ("text/plain", generate_text, parse_text),
        ("application/openmetrics-text;version=1.0.0", generate_openmetrics, parse_openmetrics),
    ],
)
def test_the_lines_are_what_the_library_would_write(accept, encode, parse):
    """Family by family: the same names, types, meanings, labels and values, in both formats."""
    metrics = filled()
    registry = CollectorRegistry(auto_describe=False)
    registry.register(ByLibrary(metrics._families.values()))
    theirs = list(parse(encode(registry).decode()))
    page, _ = metrics.page(accept)
    ours = {family.name: family for family in parse(page.decode())}
    assert len(theirs) > 60
    for family in theirs:
        mine = ours[family.name]
        assert (mine.type, mine.documentation) == (family.type, family.documentation)
        assert {_key(each): repr(each.value) for each in mine.samples} == {
            _key(each): repr(each.value) for each in family.samples
        }


def _key(sample):
    return sample.name, tuple(sorted(sample.labels.items()))


@given(st.lists(st.floats(0, 20), max_size=50))
def test_histograms_count_every_value_once(observed):
    """Buckets are cumulative and agree with counting by hand; the last one holds everything."""
    metrics = Metrics()
    for seconds in observed:
        metrics.decision_latency(seconds)
    page = samples(metrics)
    for bound in FINE_S:
        found = page["veltrix_decision_seconds_bucket", (("le", repr(bound)),)]
        assert found == sum(seconds <= bound for seconds in observed)
    assert page["veltrix_decision_seconds_bucket", (("le", "+Inf"),)] == len(observed)
    assert page["veltrix_decision_seconds_count", ()] == len(observed)
    assert page["veltrix_decision_seconds_sum", ()] == pytest.approx(sum(observed))


def test_strange_labels_stay_on_their_line():
    """A label value with quotes or line breaks is escaped, not obeyed."""
    metrics = Metrics()
    metrics.turned_away('a"b\nc\\d')
    assert value(metrics, "veltrix_http_turned_away_total", reason='a"b\nc\\d') == 1


def test_label_values_are_bounded(monkeypatch):
    """A flood of new label values is counted together, so that memory stays bounded."""
    monkeypatch.setattr(instruments, "CHILDREN_MAX", 3)
    family = numbers(catalogue.NOTICES_PLANNED)
    for number in range(10):
        family.child(str(number)).add()
    found = {labels: child.value for labels, child in family.items()}
    assert found == {("0",): 1, ("1",): 1, ("2",): 1, ("(other)",): 7}


def test_the_wrong_number_of_labels_is_a_programmers_error():
    """Labels must be those of the metric."""
    with pytest.raises(AssertionError):
        histograms(catalogue.REQUEST_SECONDS).child("only one")


def test_processes_share_no_numbers():
    """Two objects count apart: nothing is global."""
    first, second = Metrics(), Metrics()
    first.fenced(0)
    assert value(first, "veltrix_fenced_total") == 1
    assert value(second, "veltrix_fenced_total") == 0


def test_gauges_can_be_read_when_asked_for():
    """A gauge that is read shows the value at the time of each page."""
    held = [3]
    metrics = Metrics()
    metrics.reads("held_requests", lambda: held[0])
    assert value(metrics, "veltrix_http_held_requests") == 3
    held[0] = 0
    assert value(metrics, "veltrix_http_held_requests") == 0


def test_a_partition_that_is_given_up_is_told_by_its_next_owner():
    """Lag and offset of a partition leave the page of who does not own it any more, and only those."""
    metrics = Metrics()
    for partition in (0, 1):
        metrics.owned(partition, True)
        metrics.progress(partition, 1, 2)
        metrics.oldest_undecided(partition, 0.5)
        metrics.unpublished(partition, 1)
    metrics.owned(0, False)
    left = {labels for name, labels in samples(metrics) if "partition" in dict(labels)}
    assert left == {(("partition", "1"),)}


@pytest.mark.parametrize("service", list(catalogue.GROUPS_OF))
def test_a_process_shows_what_it_can_tell(service):
    """The page of one service has its own groups and those of every process, and nothing of the others':
    what nobody can ever tell there would be 0 for ever."""
    groups = catalogue.GROUPS_OF[service] | catalogue.CLUSTER_GROUPS
    page, _ = Metrics(service=service, groups=groups).page()
    found = {family.name for family in parse_text(page.decode())}
    wanted = {metric.name for metric in CATALOGUE if metric.group in groups}
    assert found - {metric.name for metric in catalogue.PROCESS_METRICS} == wanted - {
        metric.name for metric in catalogue.PROCESS_METRICS
    }


def test_every_group_is_somebodys():
    """Each metric of the catalogue is shown by some process, embedded or in a cluster."""
    of_services = frozenset().union(*catalogue.GROUPS_OF.values())
    shown = of_services | catalogue.CLUSTER_GROUPS | catalogue.EMBEDDED_GROUPS
    assert {metric.group for metric in CATALOGUE} == shown


def test_what_can_be_read_no_more_is_not_shown():
    """An engine or a file that is gone leaves the page, instead of standing there as it was."""
    metrics, up = Metrics(), {"log": True, "ledger": True}
    metrics.engines_up(lambda: up)
    assert value(metrics, "veltrix_engine_up", engine="ledger") == 1
    del up["ledger"]
    assert ("veltrix_engine_up", (("engine", "ledger"),)) not in samples(metrics)


def test_a_page_is_whole_while_the_process_ends():
    """What cannot be read any more keeps its last value; everything else on the page is there."""
    metrics, gone = Metrics(), [False]

    def read() -> float:
        if gone[0]:
            raise RuntimeError("it is closed")
        return 3.0

    def checks() -> dict[str, bool]:
        if gone[0]:
            raise KeyError("started")
        return {"started": True}

    metrics.bound("things", read, 10)
    metrics.readiness(checks)
    assert value(metrics, "veltrix_bound_used", bound="things") == 3
    gone[0] = True
    metrics.fenced(0)
    assert value(metrics, "veltrix_fenced_total") == 1
    assert value(metrics, "veltrix_bound_used", bound="things") == 3
    assert value(metrics, "veltrix_ready", check="started") == 1


def test_hot_events_are_counted_where_they_are_decided():
    """A process that decides counts decisions; one that only accepts counts what it appended. None twice."""
    both = Metrics()
    both.appended("register", 0.1, "evt_1")
    both.decided("register", "accepted", "", "evt_1")
    assert [row["commands"] for row in both.hot.top(5)] == [1]
    edge = Metrics(groups=catalogue.GROUPS_OF["registration"])
    edge.appended("register", 0.1, "evt_1")
    assert [row["commands"] for row in edge.hot.top(5)] == [1]


def protocols(tree):
    """The classes in a file by which a service says what it wants to tell."""
    return [
        node
        for node in tree.body
        if isinstance(node, ast.ClassDef)
        and node.name.endswith(("Metrics", "Meters"))
        and any("Protocol" in ast.unparse(base) for base in node.bases)
    ]


def test_metrics_fit_what_the_services_ask_for():
    """Every protocol of the services' own is met, method by method, with the same arguments."""
    found = 0
    for path in sorted((ROOT / "src/veltrix").rglob("*.py")):
        for protocol in protocols(ast.parse(path.read_text(encoding="utf-8"))):
            for method in protocol.body:
                if isinstance(method, ast.FunctionDef):
                    found += 1
                    ours = list(inspect.signature(getattr(Metrics, method.name)).parameters)
                    theirs = [argument.arg for argument in method.args.args]
                    assert ours[: len(theirs)] == theirs, f"{path.name}: {method.name}"
    assert found > 10


async def test_event_loop_lag_is_measured():
    """A loop that is blocked shows it; the watch ends when it is cancelled."""
    seen: list[float] = []
    measured = asyncio.Event()

    def observe(seconds):
        seen.append(seconds)
        measured.set()

    watching = asyncio.create_task(watch_event_loop(observe, interval_s=0.001))
    await measured.wait()
    wall_clock.elapse(0.03)
    measured.clear()
    await measured.wait()
    watching.cancel()
    with pytest.raises(asyncio.CancelledError):
        await watching
    assert min(seen) >= 0
    assert max(seen) > 0.02


def test_bisecting_finds_the_bucket():
    """A value on a bound belongs to that bound, as Prometheus defines it."""
    spread = histograms(catalogue.DECISION_SECONDS).child()
    spread.observe(0.001)
    assert spread.counts[bisect_left(FINE_S, 0.001)] == 1


def test_where_nothing_is_decided_nobody_says_what_became_of_it():
    """Registration tells how much is asked of an event, and not that nothing of it was accepted."""
    edge = Metrics(groups=catalogue.GROUPS_OF["registration"])
    edge.appended("register", 0.01, "evt_1")
    assert edge.hot.top(1) == [{"event": "evt_1", "commands": 1, "per_second": 0.0}]


def test_the_first_failure_is_a_rise():
    """A route's errors and a channel's bad outcomes stand at 0 from the first answer or attempt: Prometheus
    sees the first one as a rise, and not as a series that begins at 1."""
    metrics = Metrics()
    metrics.answered("/v1/events", "POST", 201, 0.01)
    metrics.attempted("webhook", "accepted", 0.1)
    assert value(metrics, "veltrix_http_requests_total", route="/v1/events", method="POST", status="5xx") == 0
    assert value(metrics, "veltrix_notice_attempts_total", channel="webhook", outcome="unknown") == 0


def test_the_page_of_several_processes_adds_up_and_no_counter_falls():
    """Counters, histograms and gauges are sums; a platform is ready if all are; who ended still counts."""
    ours, theirs = Metrics("1", "embedded"), Metrics("1", "embedded")
    for metrics, held, ready in ((ours, 2, True), (theirs, 3, False)):
        metrics.appended("register", 0.01, "evt_1")
        metrics.gauge("held_requests", held)
        metrics.readiness(lambda ready=ready: {"started": ready})
    page = MergedPage(ours, tuple)

    def shown(**others: Values) -> dict[str, str]:
        lines = page.render("", others)[0].decode().splitlines()
        return dict(line.rsplit(" ", 1) for line in lines if not line.startswith("#"))

    both = shown(http=values_of(theirs.read()))
    assert both['veltrix_commands_accepted_total{kind="register"}'] == "2.0"
    assert both["veltrix_log_append_seconds_count"] == "2.0"
    assert both["veltrix_http_held_requests"] == "5.0"
    assert both['veltrix_ready{check="started"}'] == "0.0"
    alone = shown()
    assert alone['veltrix_commands_accepted_total{kind="register"}'] == "2.0"
    assert alone["veltrix_log_append_seconds_count"] == "2.0"
    assert alone["veltrix_http_held_requests"] == "2.0"
    assert alone['veltrix_ready{check="started"}'] == "1.0"
