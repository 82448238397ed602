"""Applies the project's custom lint rules to every file in the repository. test_rules.py tests the rules
themselves.
"""

import re
import subprocess
from collections import defaultdict
from collections.abc import Iterator, Mapping
from hashlib import blake2b
from pathlib import Path, PurePosixPath

import pytest

from tests.support.paths import RELEASED, ROOT
from tests.support.project import names, rules
from veltrix import __version__
from veltrix.domain.limits import BASE_RULES
from veltrix.foundation.web.public_path import URL_ATTRIBUTES

SRC = ROOT / "src"
FILE_MAX_BYTES = 500_000
CATALOGUE_OR_FONT_MAX_BYTES = 1_000_000
"""A language is one file, in any script. `make lint-texts` checks that the file holds only translations."""
DECODER_MAX_BYTES = 1_200_000
RECORDING_MAX_BYTES = 2_000_000
SUITES = ("fast", "system")

# A file or function that is longer than the rules allow, and why that is right. Keys are paths below the
# checkout, for a function with its name: "src/veltrix/cli/app.py:run". An entry that is not needed fails.
LONG_FILES: dict[str, str] = {}
LONG_FUNCTIONS: dict[str, str] = {}
# Files and folders where callables may be set after construction, and why. An entry that is not needed fails.
LATE_BINDING = {
    "src/veltrix/lab/simulator/": "observers and faults attach themselves to simulated machines",
    "src/veltrix/foundation/web/requests.py": "`HttpRequest.recheck_access` comes from authenticating a "
    "request, like its `key`",
}
# Files whose functions are named after public codes, which need not be the glossary's terms.
WITH_PUBLISHED_NAMES = (
    "tests/fast/foundation/web/test_problems.py",
    "tests/support/clients/flows/openapi_generator.py",
    "tests/support/clients/flows/openapi_python_client.py",
    "tests/support/tasks/causes.py",
)
"""These files take names from the API's codes and schemas, which keep their earlier terms."""


def python_files(*folders: str) -> list[Path]:
    """Return all Python files below the folders, sorted."""
    return sorted(path for folder in folders for path in (ROOT / folder).rglob("*.py"))


def below_root(path: Path) -> str:
    """Return a path relative to the checkout, with slashes."""
    return path.relative_to(ROOT).as_posix()


def committed_files() -> list[Path]:
    """Return the files that are or would be committed; outside of a git checkout, all files."""
    listing = subprocess.run(
        ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"],
        cwd=ROOT,
        capture_output=True,
        check=False,
    )
    if listing.returncode == 0:
        paths = [ROOT / name for name in listing.stdout.decode().split("\0") if name]
    else:
        paths = [p for p in ROOT.rglob("*") if not any(part.startswith(".") for part in p.parts)]
    return [path for path in paths if path.is_file()]


def rules_for(path: Path) -> Iterator[tuple[str, Iterator[str]]]:
    """Return the findings of each rule in one file, which is read and parsed only once."""
    source = path.read_text(encoding="utf-8")
    if path.is_relative_to(SRC / "veltrix"):
        module = PurePosixPath(path.relative_to(SRC).as_posix())
        yield "late binding", rules.late_binding_findings(source)
        yield "outside world", rules.outside_world_findings(source, module)
        yield "docstrings", rules.docstring_findings(source)
        yield "earlier releases", rules.earlier_release_findings(source, module)
    if path.is_relative_to(ROOT / "tests") and (
        path.name.startswith("test_") or path.parent.name == "suites"
    ):
        yield "test names", rules.short_test_name_findings(source)
        yield "time limits", rules.time_limit_findings(source)
    if not path.is_relative_to(ROOT / "tests"):
        yield "long functions", (f"{name}: {lines}" for name, lines in rules.long_functions(source))
    yield "exemptions", rules.exemption_findings(source)
    if below_root(path) not in WITH_PUBLISHED_NAMES:
        yield "old names", names.python_findings(source)


@pytest.fixture(scope="module")
def findings_by_rule(pytestconfig: pytest.Config) -> Mapping[str, list[str]]:
    """Return the findings of each rule in all files, as "path:line: message".

    Checking 1,300 files takes ten seconds, so a file's findings are cached until it or the rules change.
    """
    checker_source = b"".join(
        Path(module).read_bytes() for module in (__file__, rules.__file__, names.__file__)
    )
    checker_hash = blake2b(checker_source + f"{__version__} {BASE_RULES}".encode())
    old_cache = pytestconfig.cache.get("veltrix/project", {})
    new_cache = {}
    findings = defaultdict(list)
    for path in python_files("src", "benchmarks", "scripts/dashboards", "tests"):
        name = below_root(path)
        digest = checker_hash.copy()
        digest.update(path.read_bytes())
        cached = old_cache.get(name)
        if cached is None or cached[0] != digest.hexdigest():
            cached = [
                digest.hexdigest(),
                {rule: list(file_findings) for rule, file_findings in rules_for(path)},
            ]
        new_cache[name] = cached
        for rule, file_findings in cached[1].items():
            findings[rule] += [f"{name}:{finding}" for finding in file_findings]
    pytestconfig.cache.set("veltrix/project", new_cache)
    return findings


def fail_on_findings(findings: list[str]) -> None:
    """Fail the test if there are findings, listing one per line."""
    if findings:
        pytest.fail("\n".join(findings), pytrace=False)


def test_core_packages_use_system_resources_only_through_adapters(findings_by_rule):
    """Core packages must not use clocks, randomness, threads, the environment or files directly."""
    fail_on_findings(findings_by_rule["outside world"])


def test_no_test_asserts_an_upper_limit_on_time(findings_by_rule):
    fail_on_findings(findings_by_rule["time limits"])


def test_modules_have_docstrings(findings_by_rule):
    fail_on_findings(findings_by_rule["docstrings"])


def test_only_history_and_upgrades_name_earlier_releases(findings_by_rule):
    """Other code describes the shape of the data that it reads, and not the release that wrote it."""
    fail_on_findings(findings_by_rule["earlier releases"])


def test_objects_get_their_dependencies_through_the_constructor(findings_by_rule):
    """No callable attribute is set after construction, and no constructor sets another object's
    attributes.
    """
    late = findings_by_rule["late binding"]
    findings = [finding for finding in late if not finding.startswith(tuple(LATE_BINDING))]
    findings += [
        f"{path}: its exemption is needless"
        for path in LATE_BINDING
        if not any(finding.startswith(path) for finding in late)
    ]
    fail_on_findings(findings)


def test_files_are_short():
    """A file has at most 800 lines, or an exemption with a reason. Unnecessary exemptions fail too."""
    lengths = {
        below_root(path): len(path.read_text(encoding="utf-8").splitlines())
        for path in python_files("src", "benchmarks", "scripts/dashboards")
    }
    long = {path: lines for path, lines in lengths.items() if lines > rules.FILE_LINES_MAX}
    findings = [f"{path}: {lines} lines" for path, lines in long.items() if not LONG_FILES.get(path)]
    findings += [f"{path}: its exemption is needless" for path in LONG_FILES if path not in long]
    fail_on_findings(findings)


def test_functions_are_short(findings_by_rule):
    """A function has at most 60 lines, or an exemption with a reason. Unnecessary exemptions fail too."""
    long = {finding.partition(": ")[0]: finding for finding in findings_by_rule["long functions"]}
    findings = [f"{finding} lines" for key, finding in long.items() if not LONG_FUNCTIONS.get(key)]
    findings += [f"{key}: its exemption is needless" for key in LONG_FUNCTIONS if key not in long]
    fail_on_findings(findings)


def test_shared_code_is_in_support():
    """Tests import only from tests/support and tests/payment_doubles, so that any test file can be moved."""
    foreign = re.compile(r"^\s*(?:from|import) (tests\.(?!support\b|payment_doubles\b)[\w.]+)", re.MULTILINE)
    fail_on_findings(
        [
            f"{below_root(path)}: imports {module}"
            for path in python_files("tests")
            for module in foreign.findall(path.read_text(encoding="utf-8"))
        ]
    )


def test_every_test_is_in_a_suite():
    """The suites are tests/fast and tests/system, and both must import each shared suite."""
    tests = ROOT / "tests"
    findings = [
        f"{below_root(path)}: move it to tests/fast or tests/system"
        for path in tests.rglob("test_*.py")
        if path.relative_to(tests).parts[0] not in SUITES
    ]
    for suite in SUITES:
        sources = "".join(path.read_text(encoding="utf-8") for path in python_files(f"tests/{suite}"))
        findings += [
            f"{below_root(path)}: no file in tests/{suite} imports it"
            for path in python_files("tests/support/conformance/suites")
            if f".suites.{path.stem} import *" not in sources
        ]
    fail_on_findings(findings)


def test_every_test_name_has_at_least_three_words(findings_by_rule):
    fail_on_findings(findings_by_rule["test names"])


def test_every_exemption_says_why(findings_by_rule):
    """Each lint or type exemption has its reason in the same comment."""
    fail_on_findings(findings_by_rule["exemptions"])


def test_names_use_the_terms_of_the_glossary(findings_by_rule):
    """A field keeps its stored or public name with `field(name=...)`, and a class with `published_as`."""
    templates = (*SRC.rglob("templates/*.html"), *SRC.rglob("*.j2"))
    fail_on_findings(
        findings_by_rule["old names"]
        + [
            f"{below_root(path)}:{finding}"
            for path in templates
            for finding in names.template_findings(path.read_text(encoding="utf-8"))
        ]
    )


def test_pages_work_under_a_path_prefix():
    """Each URL in a page is in an attribute that `PublicPath` knows, and scripts take theirs from there."""
    findings = []
    for path in (*SRC.rglob("templates/*.html"), *SRC.rglob("assets/*.js")):
        text = path.read_text(encoding="utf-8")
        if path.suffix == ".js":
            urls = re.findall(r"[\"'`]/(?:assets|console|d|e|o|r|tickets|u|v1)[/\"'`?][^\"'`]*", text)
            findings += [f"{below_root(path)}: take {url}… from an attribute of the page" for url in urls]
        else:
            names = set(re.findall(r"\s([a-z-]+)=\"/", text)) - set(URL_ATTRIBUTES)
            findings += [
                f"{below_root(path)}: add {attribute} to URL_ATTRIBUTES in public_path.py"
                for attribute in names
            ]
    fail_on_findings(findings)


def test_no_file_names_a_package_registry():
    """Users choose where packages come from: no committed file names a registry's host."""
    fail_on_findings(
        [
            f"{below_root(path)}:{finding}"
            for path in committed_files()
            for finding in rules.registry_findings(path.read_text(encoding="utf-8", errors="replace"))
        ]
    )


def max_bytes(path: Path) -> int:
    if path.suffix == ".xz" and path.is_relative_to(RELEASED):
        return RECORDING_MAX_BYTES
    if path.name == "zxing_reader.wasm":
        return DECODER_MAX_BYTES
    return CATALOGUE_OR_FONT_MAX_BYTES if path.suffix in (".po", ".pot", ".ttf") else FILE_MAX_BYTES


def test_committed_files_are_small():
    """No package, recording or database was added by mistake."""
    sizes = {path: path.stat().st_size for path in committed_files()}
    fail_on_findings(
        [f"{below_root(path)}: {size:,} bytes" for path, size in sizes.items() if size > max_bytes(path)]
    )
