"""The layout of the source and the tests."""

import re
from collections import Counter
from graphlib import TopologicalSorter
from pathlib import Path

import grimp
import pytest

from tests.support.paths import ROOT, SOURCE
from tests.support.tiers import Tier, may_contain

# Tests of several packages at once, or of something that is not a package.
CROSS_CUTTING = {"api", "clients", "cluster", "conformance", "deploy", "docs", "e2e", "project", "released"}
# Top folders that only group packages.
GROUPS = ("services", "pages", "features", "foundation", "formats")


def test_no_modules_import_each_other():
    """There is no import cycle, not even in functions, under TYPE_CHECKING, or through an `__init__.py`."""
    graph = grimp.build_graph("veltrix", cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}
    TopologicalSorter(imports).prepare()  # raises CycleError, which names the modules


@pytest.mark.parametrize("package", ["console", "site"])
@pytest.mark.parametrize("folder", ["templates", "assets"])
def test_templates_and_assets_have_unique_names(package, folder):
    """Files are looked up by name across subpackages, so a duplicate would shadow another file."""
    names = Counter(path.name for path in (SOURCE / "pages" / package).glob(f"*/{folder}/*"))
    assert names
    names.update(path.name for path in (SOURCE / "pages/kit" / folder).iterdir())
    assert [name for name, count in names.items() if count > 1] == []


@pytest.mark.parametrize("suite", ["fast", "system"])
def test_tests_mirror_the_source(suite):
    """Each folder of a suite is named after a package, or is known to be cross-cutting."""
    top = ROOT / "tests" / suite
    folders = {path.parent.relative_to(top) for path in top.rglob("test_*.py")}
    mirrored = {folder for folder in folders if folder.parts[0] not in CROSS_CUTTING}
    if suite == "system":  # below the top, a folder may also group tests that share processes
        mirrored = {Path(*folder.parts[: 2 if folder.parts[0] in GROUPS else 1]) for folder in mirrored}
    assert {folder for folder in mirrored if not (SOURCE / folder / "__init__.py").exists()} == set()


def test_the_quick_tier_covers_every_tested_package():
    """Each package that has fast tests has some in `make test`."""
    fast = ROOT / "tests/fast"
    quick = [file for file in fast.rglob("test_*.py") if may_contain(file, Tier.QUICK, ROOT)]
    patterns = ("*", "adapters/outbound", *(f"{group}/*" for group in GROUPS))
    packages = [file.parent for pattern in patterns for file in SOURCE.glob(f"{pattern}/__init__.py")]
    tested = {folder for package in packages if (folder := fast / package.relative_to(SOURCE)).is_dir()}
    assert tested - {folder for file in quick for folder in file.parents} == set()


def test_the_manual_names_every_top_folder():
    page = (ROOT / "docs" / "contributors/packages.md").read_text(encoding="utf-8")
    folders = {path.parent.name for path in SOURCE.glob("*/__init__.py")}
    assert folders - set(re.findall(r"`(\w+)`", page)) == set()
