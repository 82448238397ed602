"""A signal ends a rehearsal in order: first its threads, and then its cluster."""

import signal
import time

import pytest

from veltrix.lab.cluster.local import ClusterError
from veltrix.lab.rehearsal.interruptions import in_thread, run_and_clean_up


@pytest.fixture(params=[signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def number(request):
    previous = signal.signal(request.param, signal.default_int_handler)  # a background job ignores some
    yield request.param
    assert signal.signal(request.param, previous) is signal.default_int_handler


def test_signal_ends_a_step_before_the_clean_up_which_a_second_signal_does_not_end(number):
    ended = []

    def start_for_ever(on_progress):
        signal.raise_signal(number)
        try:
            while True:
                on_progress("waiting", 0, 1)
                time.sleep(0.01)
        finally:
            ended.append("step")

    def clean_up():
        signal.raise_signal(number)
        ended.append("clean-up")

    with pytest.raises(KeyboardInterrupt):
        run_and_clean_up(in_thread(start_for_ever), clean_up)
    assert ended == ["step", "clean-up"]


def test_failed_start_is_cleaned_up():
    ended = []

    def start(_):
        raise ClusterError("kafka-1 ended")

    with pytest.raises(ClusterError, match="kafka-1 ended"):
        run_and_clean_up(in_thread(start), lambda: ended.append("clean-up"))
    assert ended == ["clean-up"]
