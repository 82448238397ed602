"""Checks that each documented guarantee cites a test, and that all cited tests exist."""

from __future__ import annotations

import ast
import re
from functools import cache

import pytest

from tests.support.docs import pages
from tests.support.paths import ROOT

_TEST_REFERENCE = re.compile(r"`(tests/[\w./-]+\.py)::([\w:]+)`")
GUARANTEE_SECTIONS = [
    ("docs/contributors/guarantees.md", "On one machine"),
    ("docs/contributors/guarantees.md", "In a cluster"),
    ("docs/contributors/guarantees.md", "Notices"),
]
# Names that show that a test uses real engines (Kafka, PostgreSQL or etcd) rather than in-memory fakes.
_ENGINES = re.compile(
    r"kafka_broker|postgres_server|etcd_server|engine_tools|support\.cluster|on_kafka|on_postgres|on_etcd"
)


@cache
def list_tests(file: str) -> frozenset[str]:
    """Return the tests of a file, as `test_name` or `Class::test_name`."""
    names: set[str] = set()
    for node in ast.parse(pages.read(ROOT / file)).body:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            names.add(node.name)
        elif isinstance(node, ast.ClassDef):
            names |= {
                f"{node.name}::{inner.name}"
                for inner in node.body
                if isinstance(inner, ast.FunctionDef | ast.AsyncFunctionDef)
            }
    return frozenset(name for name in names if name.rpartition("::")[2].startswith("test_"))


def test_every_test_that_a_document_names_exists():
    missing = []
    for page in pages.pages():
        for file, name in _TEST_REFERENCE.findall(pages.read(page)):
            if not (ROOT / file).exists() or name not in list_tests(file):
                missing.append(f"{page.relative_to(ROOT)}: {file}::{name}")
    assert not missing, "\n".join(missing)


@pytest.mark.parametrize(("page", "heading"), GUARANTEE_SECTIONS)
def test_every_guarantee_cites_a_test_or_states_that_it_has_none(page, heading):
    rows = list(pages.rows(pages.section(pages.read(ROOT / page), heading)))
    assert rows
    untested = [
        row[0] for row in rows if not _TEST_REFERENCE.search(row[-1]) and "no test yet" not in row[-1]
    ]
    assert not untested


def test_cluster_guarantees_cite_tests_on_real_engines():
    rows = pages.rows(pages.section(pages.read(ROOT / "docs/contributors/guarantees.md"), "In a cluster"))
    suites = {row[0]: {file for file, _ in _TEST_REFERENCE.findall(row[-1])} for row in rows}
    # Guard against a table that was not parsed completely.
    assert len(suites) > 15
    untested = [
        guarantee for guarantee, files in suites.items() if not any(uses_real_engines(file) for file in files)
    ]
    assert not untested


def uses_real_engines(file: str) -> bool:
    """Return whether the file is a conformance suite, or it or its conftest uses an engine fixture."""
    if file.startswith("tests/support/conformance/suites/"):
        return True
    sources = (ROOT / file, *(ROOT / file).parent.glob("conftest.py"))
    return any(_ENGINES.search(pages.read(path)) for path in sources)
