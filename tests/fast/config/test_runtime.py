"""Validation of cluster settings, which can change while processes run."""

from __future__ import annotations

import pytest

from veltrix.config import ConfigError, load
from veltrix.config.model import SETTINGS
from veltrix.config.runtime import CLUSTER_SETTING_KEYS, apply_all, apply_assignments, apply_valid

CONFIG = load(environ={"HOME": "/home/nobody"}).config


def problems_of(*assignments: str, current: dict[str, object] | None = None) -> list[str]:
    """Return the error lines for these assignments."""
    with pytest.raises(ConfigError) as caught:
        apply_assignments(CONFIG, current or {}, assignments)
    return str(caught.value).splitlines()


def test_every_changeable_setting_accepts_its_displayed_default():
    for key in CLUSTER_SETTING_KEYS:
        setting = SETTINGS[key]
        shown = setting.kind.show(getattr(getattr(CONFIG, setting.section), setting.attribute))
        assert apply_assignments(CONFIG, {}, [f"{key}={shown}"]) == {key: shown}


def test_assignments_update_current_values_and_empty_value_resets():
    current = {"http.rate_burst": 70_000, "logging.level": "debug"}
    values = apply_assignments(CONFIG, current, ["logging.level=", "http.wait_default = 2500 ms"])
    assert values == {"http.rate_burst": 70_000, "http.wait_default": "2500 ms"}
    overlay = apply_all(CONFIG, values)
    assert (overlay.http.wait_default_s, overlay.http.rate_burst) == (2.5, 70_000)
    assert overlay.logging == CONFIG.logging
    assert current == {"http.rate_burst": 70_000, "logging.level": "debug"}


def test_all_invalid_assignments_are_reported_with_remedy():
    errors = problems_of(
        "http.rate_brust=1", "http.port=8081", "processing.batch_max=many", "http.wait_default=5", "nonsense"
    )
    assert errors[0] == "http.rate_brust is not a cluster setting; did you mean http.rate_burst?"
    assert errors[1].startswith("http.port cannot change while processes run; change the configuration and")
    assert errors[2].startswith('processing.batch_max = "many" is not a whole number; choose a number from 1')
    assert errors[3].startswith('http.wait_default = "5" has no unit')
    assert errors[4] == "nonsense is not an assignment; write it as KEY=VALUE"


def test_contradictions_with_the_configuration_are_refused():
    [error] = problems_of("http.rate_per_address=60000")
    assert "http.rate_per_address" in error
    assert "http.rate_burst" in error
    assert apply_assignments(CONFIG, {}, ["http.rate_per_address=60000", "http.rate_burst=70000"])


def test_overlay_applies_valid_values_and_reports_the_rest():
    overlay, problems = apply_valid(
        CONFIG, {"http.rate_burst": 70_000, "http.new_thing": 1, "logging.level": "loud", "http.port": 1}
    )
    assert overlay.http.rate_burst == 70_000
    assert overlay.http.port == CONFIG.http.port
    assert overlay.logging == CONFIG.logging
    assert len(problems) == 3
