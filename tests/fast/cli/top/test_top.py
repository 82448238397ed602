"""Tests of `veltrix top`, a terminal dashboard built from the Prometheus metrics of a cluster's processes.

`View.frame` takes one scrape of each process and a time label ("t0", "t1"), and returns the data for one
screen. An incident is a notable change between two frames. "registration", "processing", "notification" and
"ticker" are the four services.
"""

import json

import pytest

from tests.support.static_pages import serve_pages
from veltrix.cli.top.scraping import Scrape, fetch, parse_metrics
from veltrix.cli.top.view import View, quantile
from veltrix.observability import catalogue
from veltrix.observability.catalogue import FINE_S
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.metrics import Metrics
from veltrix.ports.client_statistics import BrokerFigures, ClientFigures


def make_metrics(service):
    return Metrics("1", service, catalogue.GROUPS_BY_SERVICE[service] | catalogue.CLUSTER_GROUPS)


def scrape(metrics, at_s, url="http://h:1", started=1.0):
    """Return the metrics and the ten busiest events, as if fetched at `at_s`.

    `started` is the start time of the process, so a new value simulates a restart.
    """
    samples = parse_metrics(metrics.page()[0].decode())
    samples["process_start_time_seconds"] = {(): started}
    return Scrape(url, at_s, samples, metrics.hot.top(10))


def failed_scrape(at_s, url="http://h:1"):
    return Scrape(url, at_s, error="Connection refused")


def test_rates_and_latencies_cover_the_interval_between_scrapes():
    first = make_metrics("processing")
    second = make_metrics("processing")
    view = View()
    for metrics in (first, second):
        metrics.decision_latency(9.0)
        metrics.decided("register", "accepted", "")
    view.frame([scrape(first, 0.0, "http://a:1"), scrape(second, 0.0, "http://b:1")], "t0")
    for metrics in (first, second):
        for _ in range(10):
            metrics.decision_latency(0.004)
            metrics.decided("register", "refused", "full")
    frame = view.frame([scrape(first, 2.0, "http://a:1"), scrape(second, 2.0, "http://b:1")], "t1")
    assert frame.rates["decided"] == frame.rates["refused"] == 10.0
    assert frame.rates["requests"] is None, "neither process serves HTTP requests"
    median = frame.latencies["decided"]["p50"]
    assert median is not None
    assert 0.00315 <= median <= 0.004  # the bounds of the histogram's bucket
    # "told" is the delivery time of mails and webhooks, which neither process sends.
    assert frame.latencies["told"] == {"p50": None, "p99": None}


def test_partitions_have_their_owner_and_their_lag():
    """The figures of an unowned partition come from the registration service.

    `progress` takes partition, next offset and end of the log. `line` takes partition, number of waiting
    commands and age of the oldest.
    """
    owner = make_metrics("processing")
    registration = make_metrics("registration")
    view = View()
    owner.owned(0, True)
    owner.progress(0, 10, 12)
    owner.oldest_undecided(0, 0.5)
    registration.line(0, 99, 9.0)
    registration.line(1, 7, 3.5)
    view.frame([scrape(owner, 0.0, "http://o:1"), scrape(registration, 0.0, "http://e:1")], "t0")
    owner.progress(0, 30, 31)
    frame = view.frame([scrape(owner, 2.0, "http://o:1"), scrape(registration, 2.0, "http://e:1")], "t1")
    owned, unowned = frame.partitions
    assert (owned["owner"], owned["undecided"], owned["oldest_s"]) == ("processing o:1", 1, 0.5)
    assert (owned["per_second"], owned["next_offset"]) == (10.0, 30)
    assert (unowned["owner"], unowned["undecided"], unowned["oldest_s"]) == ("", 7, 3.5)


def test_outage_recovery_restart_and_unreadiness_are_incidents():
    metrics = make_metrics("ticker")
    view = View()
    ready = {"campaigning": True}  # the readiness check that the process takes part in leader elections
    metrics.readiness(lambda: ready)
    view.frame([scrape(metrics, 0.0)], "t0")
    assert view.frame([failed_scrape(1.0)], "t1").services[0]["state"] == "gone"
    assert view.frame([failed_scrape(2.0)], "t2").services[0]["name"] == "ticker h:1", (
        "an unreachable process must keep its name"
    )
    frame = view.frame([scrape(metrics, 3.0, started=2.5)], "t3")
    assert frame.services[0]["state"] == "ready"
    ready["campaigning"] = False
    frame = view.frame([scrape(metrics, 4.0, started=2.5)], "t4")
    assert (frame.services[0]["state"], frame.services[0]["why"]) == ("not ready", "campaigning")
    frame = view.frame([scrape(metrics, 5.0, started=4.5)], "t5")
    assert [(incident["at"], incident["what"]) for incident in frame.incidents] == [
        ("t5", "was started anew"),
        ("t4", "campaigning is no longer so"),
        ("t3", "answers"),
        ("t1", "gone: Connection refused"),
    ]


def test_violations_fencing_and_quarantine_are_counted_as_incidents():
    metrics = make_metrics("notification")
    view = View()
    processing = make_metrics("processing")
    view.frame([scrape(metrics, 0.0), scrape(processing, 0.0, "http://p:1")], "t0")
    metrics.checked(invariant="pools_balance", violations=1)
    processing.fenced(0)
    processing.fenced(0)
    processing.decided("register", "quarantined", "quarantined")
    frame = view.frame([scrape(metrics, 1.0), scrape(processing, 1.0, "http://p:1")], "t1")
    counts = {incident["what"]: incident["count"] for incident in frame.incidents}
    assert counts == {
        "AN INVARIANT IS VIOLATED": 1,
        "fenced: another process took a partition over": 2,
        "a record was quarantined": 1,
    }


def test_repeated_failures_merge_into_one_incident_beside_their_cause():
    registration = make_metrics("registration")
    view = View({"http://p:1": "processing-1"})
    up = {"log": True}
    registration.engines_up(lambda: up)
    view.frame([scrape(registration, 0.0), failed_scrape(0.0, "http://p:1")], "t0")
    up["log"] = False
    for second in range(1, 30):
        registration.append_failed("unavailable")
        view.frame([scrape(registration, second), failed_scrape(second, "http://p:1")], f"t{second}")
    incidents = [tuple(incident.values()) for incident in view.incidents]
    # Each row has the first and the last time, the process, the description and a count.
    assert incidents == [
        ("t1", "t29", "registration h:1", "commands were not appended: 503", 29),
        ("t1", "t1", "registration h:1", "Kafka is silent", 0),
        ("t0", "t0", "processing-1 p:1", "gone: Connection refused", 0),
    ]


def test_limits_are_sorted_by_saturation_and_hot_events_are_summed():
    first = make_metrics("processing")
    second = make_metrics("processing")
    view = View()
    first.bound("small", used=lambda: 9, maximum=10)
    first.bound("empty", used=lambda: 0, maximum=10)
    second.bound("large", used=lambda: 50, maximum=1000)
    for metrics, count in ((first, 3), (second, 2)):
        for _ in range(count):
            metrics.decided("register", "accepted", "", "evt_hot")
    frame = view.frame([scrape(first, 0.0, "http://a:1"), scrape(second, 0.0, "http://b:1")], "t0")
    assert [(row["bound"], row["share"]) for row in frame.bounds] == [("small", 0.9), ("large", 0.05)]
    assert [(row["event"], row["commands"]) for row in frame.hot_events] == [("evt_hot", 5)]
    json.dumps(frame.to_json())


def test_quantiles_interpolate_like_prometheus():
    assert quantile({}, 0.5) is None
    assert quantile({1.0: 0.0, float("inf"): 0.0}, 0.5) is None
    assert quantile({1.0: 10.0, 2.0: 20.0, float("inf"): 20.0}, 0.5) == 1.0
    assert quantile({1.0: 10.0, 2.0: 20.0, float("inf"): 20.0}, 0.75) == 1.5
    assert quantile({FINE_S[-1]: 0.0, float("inf"): 5.0}, 0.99) == FINE_S[-1]


def test_existing_problems_are_shown_once_with_remedy_in_first_frame():
    registration, owner = make_metrics("registration"), make_metrics("processing")
    silent = Diagnosis("log_answers", "Kafka does not answer: no answer within 2 s", "start its brokers")
    registration.readiness(lambda: {"log_answers": False})
    registration.line(3, 7, 24.0)
    brokers = {
        name: BrokerFigures(name == "1", rtt_s=0, rtt_max_s=0, errors=0, timeouts=0, retries=0)
        for name in ("1", "2", "3")
    }
    registration.kafka_client(
        "log-append",
        ClientFigures(
            queue_messages=0,
            queue_bytes=0,
            sent_messages=0,
            sent_bytes=0,
            received_messages=0,
            received_bytes=0,
            brokers=brokers,
        ),
    )
    pages = [
        scrape(registration, 0.0, "http://e:1"),
        scrape(owner, 0.0, "http://o:1"),
        failed_scrape(0.0, "http://g:1"),
    ]
    pages[0].problems = pages[1].problems = [silent]
    frame = View().frame(pages, "t0")
    assert frame.incidents[0]["what"] == "gone: Connection refused"
    problems = {row["problem"]: (row["remedy"], row["processes"]) for row in frame.problems}
    assert problems == {
        silent.problem: ("start its brokers", ["registration e:1", "processing o:1"]),
        "the process does not answer: Connection refused": ("start it, and read its log", ["g:1"]),
        "brokers 2, 3 of Kafka (2 of 3) gone: nothing can be appended": ("start brokers until two run", []),
        "partition 3: 7 commands wait for a decision, one of them for 24 s": (
            "start processing; if it runs, read its log for partition_interrupted and partition_stopped",
            [],
        ),
    }
    pages[0].problems = None
    [first, *_] = View().frame(pages[:1], "t0").problems
    assert first["problem"] == "Kafka does not answer", "older versions report only readiness checks"


@pytest.mark.parametrize(
    ("pages", "message"),
    [
        ({}, "404"),
        ({"/metrics": (200, b"<html>hello</html>")}, "no process of Veltrix"),
        ({"/metrics": (200, b'veltrix_ready{check="a" 1\n')}, ""),
        ({"/metrics": (503, b"")}, "503"),
        ({"/metrics": (200, b"\xff\xfe\x00")}, "no process of Veltrix"),
    ],
)
def test_invalid_metrics_page_is_reported_as_error(pages, message):
    with serve_pages(pages) as url:
        fetched = fetch(url)
    assert fetched.error
    assert message in fetched.error


def test_once_and_json_print_one_frame_and_fail_if_a_process_is_down(run_in_process):
    metrics = make_metrics("ticker")
    metrics.readiness(lambda: {"started": True})
    body, _ = metrics.page()
    with serve_pages(
        {"/metrics": (200, body), "/hot-events": (200, b'{"window_s": 1, "events": []}')}
    ) as url:
        result = run_in_process("top", "--once", "--interval", "0.2", url)
        assert result.returncode == 0, result.stderr
        assert f"ticker {url.removeprefix('http://')}" in result.stdout
        both = run_in_process("top", "--json", "--interval", "0.2", url, "http://127.0.0.1:1")
    assert both.returncode == 1
    document = json.loads(both.stdout)
    assert [row["state"] for row in document["services"]] == ["ready", "gone"]
    assert run_in_process("top", "--once", "ftp://h").returncode == 2
    assert run_in_process("top", "--once", "--directory", "nowhere").returncode == 2
