"""Configuration shared by all tests: Hypothesis profiles, and the selection and order of tests."""

import asyncio
import fcntl
import gc
import logging
import os
from collections import Counter, defaultdict
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

from veltrix.observability import logging as logs

# "ci" uses the same examples on every run, so that a commit always gets the same result. "full" (--full) and
# "thorough" draw new ones; turn their failures into an @example or a separate test.
UNTIMED = settings(deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.register_profile("ci", UNTIMED, max_examples=30, stateful_step_count=30, derandomize=True)
settings.register_profile("full", UNTIMED, max_examples=250, stateful_step_count=50, print_blob=True)
settings.register_profile("thorough", UNTIMED, max_examples=2_000, stateful_step_count=80, print_blob=True)
PROFILE = os.environ.get("HYPOTHESIS_PROFILE", "ci")
settings.load_profile(PROFILE)

# Otherwise pytest-asyncio causes a default loop, which nobody closes, and whose warning fails a random test.
asyncio.set_event_loop(None)

# Each platform that a test builds has tens of thousands of objects. With Python's default thresholds, the
# garbage collector would search them dozens of times during the construction alone.
gc.set_threshold(200_000, 5, 10)

pytest.register_assert_rewrite("tests.support")
pytest_plugins = [
    "tests.support.clock",
    "tests.support.engines",
    "tests.support.shared_engines",
    "tests.support.fixtures",
    "tests.support.goldens",
    "tests.support.pdf_fonts",
    "tests.support.platforms",
    "tests.support.notification.stores",
    "tests.support.browser",
    "tests.support.tiers",
    "tests.support.summary",
]

TESTS = Path(__file__).parent
FULL_SEARCH_TIMEOUT_S = 2400
"""With `--full`, the timeout of each test that uses the fixture `full`. Its usual timeout suits a sample."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--full", action="store_true", help="run long searches in full, not samples of them")
    parser.addoption("--regenerate", action="store_true", help="write golden files anew, then read the diff")
    parser.addoption("--cluster-profile", default="small", help="cluster for test_monitoring.py")


def pytest_configure(config: pytest.Config) -> None:
    """Load the longer Hypothesis profile if `--full` is given."""
    if config.getoption("--full") and PROFILE == "ci":
        settings.load_profile("full")


@pytest.fixture(autouse=True)
def restore_logging():
    """Restores the loggers after each test, because commands that run inside one configure them."""
    state = logs._State.level, logs._State.sink
    root = logging.getLogger()
    root_state = root.handlers, root.level
    logger_states = {
        name: (logger.handlers[:], logger.propagate)
        for name, logger in logging.Logger.manager.loggerDict.items()
        if isinstance(logger, logging.Logger)
    }
    yield
    if state == (logs._State.level, logs._State.sink) and root.handlers is root_state[0]:
        return
    logs._State.level, logs._State.sink = state
    logging.captureWarnings(False)
    root.handlers, root.level = root_state
    for name, (handlers, propagate) in logger_states.items():
        logger = logging.getLogger(name)
        logger.handlers, logger.propagate = handlers, propagate


@pytest.fixture(scope="session")
def full(pytestconfig: pytest.Config) -> bool:
    """Whether long searches run in full."""
    return bool(pytestconfig.getoption("--full"))


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector):
    """Let the workers import each module in turn, so that only the first one compiles it."""
    if not isinstance(collector, pytest.Module):
        return (yield)
    with collector.path.open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        return (yield)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect redundant cases. So that no worker ends with a slow file, run the files with the longest
    timeouts first, and the system suite before the fast suite.
    """
    deselected = {item for item in items if not _belongs_to_its_suite(item)}
    if not config.getoption("--full") and not config.getoption("-k"):  # -k may name a case outside the sample
        deselected |= set(_redundant_cases([item for item in items if item not in deselected]))
    config.hook.pytest_deselected(items=[*deselected])
    items[:] = [item for item in items if item not in deselected]
    longest_timeout_s: dict[Path, float] = defaultdict(float)
    for item in items:
        if config.getoption("--full") and "full" in item.fixturenames and PROFILE != "thorough":
            item.add_marker(pytest.mark.timeout(FULL_SEARCH_TIMEOUT_S), append=False)
        for marker in item.iter_markers("timeout"):
            longest_timeout_s[item.path] = max(longest_timeout_s[item.path], marker.args[0])
    items.sort(key=lambda item: (-longest_timeout_s[item.path], item.path.is_relative_to(TESTS / "fast")))
    if PROFILE == "thorough":
        for item in items:
            item.add_marker(pytest.mark.timeout(0))  # thorough searches have no time limit


def _belongs_to_its_suite(item: pytest.Function) -> bool:
    """Return whether a test case should run in the suite (fast or system) that collected it.

    Both suites import the conformance tests of tests/support. A case runs in the system suite if its adapter
    needs an engine (an external server such as Kafka), and otherwise in the fast suite.
    """
    if not item.function.__module__.startswith("tests.support."):
        return True
    from tests.support.shared_engines import engines_of  # a plugin, which pytest must import first

    needs_engine = any(engines_of(item))
    return needs_engine == item.path.is_relative_to(TESTS / "system")


def _redundant_cases(items: list[pytest.Item]) -> Iterator[pytest.Item]:
    """Yield the selected cases that are outside the sample of a test marked `alike`.

    The sample is the first case and, with `alike(every=N)`, every Nth after it.
    """
    earlier_cases: Counter[str] = Counter()
    for item in items:
        if (marker := item.get_closest_marker("alike")) is None:
            continue
        test = item.nodeid.partition("[")[0]
        if earlier_cases[test] % marker.kwargs.get("every", len(items)):
            yield item
        earlier_cases[test] += 1


def pytest_collection_finish() -> None:
    """Freeze the collected tests, so that the garbage collection before each simulation or load run skips
    them.
    """
    gc.collect()
    gc.freeze()
