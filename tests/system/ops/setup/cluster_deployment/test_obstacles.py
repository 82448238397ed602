"""Tests that the first play refuses a package that does not know the ledger's rules."""

import pytest
from jinja2 import Environment, StrictUndefined

from veltrix.domain.limits import BASE_RULES, NEWEST_RULES
from veltrix.ops.setup.cluster_deployment.deployment import PLAYBOOKS

DEPLOYED_HOST = {
    "system": "debian 13",
    "addresses": {},
    "ssh_ports": [22],
    "authority_checksum": "",
    "password_generation": 0,
    **dict.fromkeys(("resolves_own_name", "has_data", "has_etcd_data", "is_deployed"), True),
}


def obstacle(operation, **state):
    environment = Environment(undefined=StrictUndefined, autoescape=True)
    environment.filters["dict2items"] = lambda items: [{"key": key, "value": items[key]} for key in items]
    text = environment.from_string((PLAYBOOKS / "templates/obstacle.j2").read_text()).render(
        operation=operation,
        state=DEPLOYED_HOST | state,
        states=[DEPLOYED_HOST],
        is_empty=False,
        unfinished=["none"],
        authority_checksum="",
        password_generation=0,
        base_rules=BASE_RULES,
        newest_rules=NEWEST_RULES,
    )
    return " ".join(text.split())


@pytest.mark.parametrize("operation", ["deploy", "install"])
@pytest.mark.parametrize(
    ("ledger_rules", "beginning"),
    [
        ([], "none"),
        ([BASE_RULES, NEWEST_RULES], "none"),
        ([NEWEST_RULES, NEWEST_RULES + 1], f"The ledger uses rules {NEWEST_RULES + 1}, but"),
        ([BASE_RULES, BASE_RULES - 1], f"The ledger uses rules {BASE_RULES - 1}, but"),
    ],
)
def test_running_cluster_needs_a_package_with_its_rules(operation, ledger_rules, beginning):
    assert obstacle(operation, ledger_rules=ledger_rules, serves=True).startswith(beginning)


def test_stopped_cluster_can_skip_releases_but_not_go_back():
    assert obstacle("install", ledger_rules=[BASE_RULES - 3], serves=False) == "none"
    assert "knows only rules up to" in obstacle("install", ledger_rules=[NEWEST_RULES + 1], serves=False)
