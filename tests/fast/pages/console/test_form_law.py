"""Every form of the console keeps what it saves, and loses nothing when it refuses.

`-k saveSetting` selects a route, and `FORMS='saveSetting venue'` some of its forms. Without `--full`, each
route gets only a few inputs.
"""

import os
from dataclasses import replace

import pytest

from tests.support.form_law.discovery import find_forms, route_name
from tests.support.form_law.law import breaches_of
from tests.support.form_law.sample import create_sample
from tests.support.form_law.states import STATES
from tests.support.form_law.table import EXCEPTIONS, UNREACHED, matching
from tests.support.growth.installation import run_on_virtual_time
from tests.support.platform import Platform
from veltrix.adapters.memory import MemoryMembers
from veltrix.ports.registration import ConsolePorts

pytestmark = [pytest.mark.extended, pytest.mark.machine_date]  # each run sets the clock itself

ROUTES = {
    route_name(route.operations["POST"])
    for route in Platform(console=ConsolePorts(MemoryMembers())).service.app.paths.routes
    if route.path.startswith("/console") and "POST" in route.operations
}


@pytest.fixture(scope="module")
def sample(tmp_path_factory):
    return run_on_virtual_time(create_sample(tmp_path_factory.mktemp("sample")))


@pytest.fixture(scope="module")
def forms(sample):
    return run_on_virtual_time(find_forms(sample))


def test_the_sample_data_shows_a_form_of_every_route(forms):
    assert ROUTES - {form.route for form in forms} == {*STATES, *UNREACHED}


@pytest.mark.parametrize("route", sorted(ROUTES - UNREACHED.keys()))
def test_forms_obey_the_law(sample, forms, route, full):
    if route in STATES:
        sample = replace(sample, state=STATES[route])
        forms = run_on_virtual_time(find_forms(sample))
    prefix = os.environ.get("FORMS", "")
    chosen = [form for form in forms if form.route == route and form.name.startswith(prefix)]
    assert chosen
    breaches = run_on_virtual_time(breaches_of(sample, chosen, full=full))
    assert [breach for breach in breaches if not matching(EXCEPTIONS, breach)] == []
    if full and not prefix:
        needed = {row for breach in breaches for row in matching(EXCEPTIONS, breach)}
        assert {row for row in EXCEPTIONS if row.startswith((f"{route} ", f"{route}:"))} == needed
