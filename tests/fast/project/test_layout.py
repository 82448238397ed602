"""The layout of the source and the tests."""

import re
from collections import Counter
from graphlib import TopologicalSorter

import grimp
import pytest

from tests.support.paths import ROOT, SOURCE
from tests.support.tiers import Tier, may_contain

# Tests of several packages at once, or of something that is not a package.
CROSS_CUTTING = {"api", "clients", "cluster", "conformance", "deploy", "docs", "e2e", "project", "released"}


def test_no_modules_import_each_other():
    """There is no import cycle, not even in functions, under TYPE_CHECKING, or through an `__init__.py`."""
    graph = grimp.build_graph("veltrix", cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}
    TopologicalSorter(imports).prepare()  # raises CycleError, which names the modules


@pytest.mark.parametrize("package", ["console", "site"])
@pytest.mark.parametrize("folder", ["templates", "assets"])
def test_templates_and_assets_have_unique_names(package, folder):
    """Files are looked up by name across subpackages, so a duplicate would shadow another file."""
    names = Counter(path.name for path in (SOURCE / package).glob(f"*/{folder}/*"))
    names.update(path.name for path in (SOURCE / "kit" / folder).iterdir())
    assert names
    assert [name for name, count in names.items() if count > 1] == []


@pytest.mark.parametrize("suite", ["fast", "system"])
def test_tests_mirror_the_source(suite):
    """Each top folder of a suite is named after a package, or is known to be cross-cutting."""
    top = ROOT / "tests" / suite
    folders = {path.relative_to(top).parts[0] for path in top.rglob("test_*.py")}
    assert folders - CROSS_CUTTING - packages() == set()


def test_the_quick_tier_covers_every_tested_package():
    """Each package that has fast tests has some in `make test`."""
    fast = ROOT / "tests/fast"
    quick = [file for file in fast.rglob("test_*.py") if may_contain(file, Tier.QUICK, ROOT)]
    tested = {package for package in packages() if (fast / package).is_dir()}
    assert tested - {file.relative_to(fast).parts[0] for file in quick} == set()


def test_the_manual_lists_every_package():
    """Each package is in the first column of a table."""
    page = (ROOT / "docs" / "contributors/packages.md").read_text(encoding="utf-8")
    first_cells = " ".join(re.findall(r"^\| ([^|]+) \|", page, re.MULTILINE))
    assert packages() - set(re.findall(r"`(\w+)`", first_cells)) == set()


def packages() -> set[str]:
    """The names of the top-level packages."""
    return {path.parent.name for path in SOURCE.glob("*/__init__.py")}
