"""Every page, API operation and background task costs the same when the past is ten times as long.

The costs are SQLite's statements, rows and instructions; PostgreSQL is not measured. A form counts only if
the sample data submits it. In `tests/support/growth`, add a new kind of accumulating data to `history.py`,
and a limit that 20 events do not reach to `installation.py`.
"""

import pytest

from tests.support.growth.comparison import LONG_EVENTS, SHORT_EVENTS, Costs, growth
from tests.support.growth.exceptions import EXCEPTIONS, SERIES_EXCEPTIONS
from tests.support.growth.history import build_history
from tests.support.growth.installation import run_on_virtual_time
from tests.support.growth.pages import linked_routes
from tests.support.growth.workloads import WORKLOADS, measure
from tests.support.platform import Platform
from veltrix.adapters.memory import MemoryMembers
from veltrix.ports.registration import ConsolePorts

pytestmark = [pytest.mark.extended, pytest.mark.machine_date]  # each workload sets the clock itself


def _costs(tmp_path_factory, workloads, **history) -> dict[str, list[Costs]]:
    """Return the costs of each workload on the short and on the long history."""
    histories = {events: tmp_path_factory.mktemp("history") for events in (SHORT_EVENTS, LONG_EVENTS)}
    for events, directory in histories.items():
        run_on_virtual_time(build_history(directory, events, **history))
    return {
        name: [measure(WORKLOADS[name], directory) for directory in histories.values()] for name in workloads
    }


@pytest.fixture(scope="module")
def costs(tmp_path_factory) -> dict[str, list[Costs]]:
    return _costs(tmp_path_factory, WORKLOADS)


def _unexpected_growth(costs, exceptions) -> str:
    return "\n".join(
        f"{name} in {workload}: {unit} {description}"
        for workload, pair in costs.items()
        for name, unit, description in growth(*pair)
        if name not in exceptions or unit not in exceptions[name].measures
    )


def _needless_exceptions(costs, exceptions) -> list[str]:
    grown = {name for pair in costs.values() for name, _, _ in growth(*pair, ratio_max=1)}
    return sorted(exceptions.keys() - grown)


def test_only_the_exceptions_grow_with_the_past(costs):
    grown = _unexpected_growth(costs, EXCEPTIONS)
    assert not grown, grown


def test_every_exception_still_grows(costs):
    """This also proves that growth is noticed."""
    assert _needless_exceptions(costs, EXCEPTIONS) == []


def test_only_the_exceptions_grow_with_past_series(tmp_path_factory):
    """Series have a history of their own, so that their exceptions hide no other growth."""
    costs = _costs(tmp_path_factory, ["pages", "series"], as_series=True)
    grown = _unexpected_growth(costs, EXCEPTIONS | SERIES_EXCEPTIONS)
    assert not grown, grown
    assert _needless_exceptions(costs, SERIES_EXCEPTIONS) == []


def test_every_page_and_operation_is_measured(costs):
    """Add a missing operation to a scenario, and pass a missing page to `read_later` in the sample data."""
    router = Platform(console=ConsolePorts(MemoryMembers())).service.app.paths
    expected = {f"GET {route}" for route in linked_routes(router)} | {
        f"{method} {route.path}"
        for route in router.routes
        for method, operation in route.operations.items()
        if operation.documented
    }
    measured = {name for short, long in costs.values() for name in short.keys() & long.keys()}
    assert sorted(expected - measured) == []


def test_periodic_tasks_of_all_services_are_measured(costs):
    _, long = costs["quiet_week"]
    for task in (
        "registration/answers",
        "registration/tasks",
        "ticker",
        "notification/dispatcher",
        "Checker.run",
    ):
        (cost,) = long[f"task {task}"]
        assert cost.statements.total() > 1, task
