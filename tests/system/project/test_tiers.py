"""The tiers, in a small project with this project's pytest configuration."""

import shutil
import subprocess
import sys

from tests.support.paths import ROOT

FILES = {
    "fast/project/test_rule.py": "def test_rule(): ...",
    "fast/test_plain.py": "def test_fast(): ...\n@pytest.mark.extended\ndef test_marked_extended(): ...",
    "fast/test_long.py": "pytestmark = pytest.mark.extended\nprint('IMPORTED')\ndef test_long(): ...",
    "fast/test_sample.py": """
@pytest.mark.extended
@pytest.mark.alike(every=2)
@pytest.mark.parametrize("seed", [pytest.param(0, marks=pytest.mark.quick), 1, 2, 3])
def test_sample(seed): ...
""",
    "system/test_plain.py": "def test_system(): ...\n@pytest.mark.quick\ndef test_marked_quick(): ...",
    "system/test_alias.py": "from pytest import mark\n@mark.quick\ndef test_unseen_marker(): ...",
}
TIERS = {
    "rules": {"test_rule"},
    "quick": {"test_fast", "test_marked_quick", "test_sample[0]"},
    "extended": {"test_system", "test_marked_extended", "test_long", "test_sample[2]", "test_unseen_marker"},
}


def test_each_sampled_test_is_in_the_tier_of_its_marker_or_folder(tmp_path):
    for name, source in FILES.items():
        file = tmp_path / "tests" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"import pytest\n{source}\n")
    for name in ("pyproject.toml", "tests/conftest.py"):
        shutil.copy(ROOT / name, tmp_path / name)
    for name in ("tests/support", "tests/payment_doubles"):
        (tmp_path / name).symlink_to(ROOT / name)
    for tier, expected in TIERS.items():
        output = subprocess.check_output(
            [sys.executable, "-m", "pytest", "--collect-only", "-q", "-s", "--tier", tier],
            cwd=tmp_path,
            text=True,
        )
        assert {line.partition("::")[2] for line in output.splitlines() if "::" in line} == expected
        assert ("IMPORTED" in output) == (tier == "extended")
