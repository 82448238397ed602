"""The twins, with their data in PostgreSQL."""

from functools import partial

import pytest

from tests.support.twins.on_postgres import on_postgres
from tests.support.twins.play import play_twin
from tests.support.twins.table import TWINS

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("name", "seed"), [(name, seed) for name, twin in TWINS.items() for seed in twin.seeds]
)
def test_both_installations_show_the_same(postgres_server, name, seed):
    failure = play_twin(TWINS[name], seed, partial(on_postgres, postgres_server)).failure()
    assert not failure, failure
