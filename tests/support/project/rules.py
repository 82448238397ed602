"""Static checks of the project's coding rules.

Each check takes source text and yields findings of the form ``line: what is wrong``. The constants at the top
configure the checks.
"""

import ast
import io
import re
import tokenize
from collections.abc import Iterator
from functools import lru_cache
from itertools import groupby
from pathlib import PurePosixPath
from typing import NamedTuple

from veltrix import __version__
from veltrix.domain.limits import BASE_RULES

MAY_NAME_EARLIER_RELEASES = (
    "veltrix/domain/history/",
    "veltrix/features/history/",
    "veltrix/features/upgrades/",
)
# Two numbers count only after a word like "release". Four numbers are an IP address.
RELEASE = re.compile(
    r"(?<!Litestream )(?<![\w.])(?P<release>\d+\.\d+\.\d+)(?!\.?\d)"
    r"|(?:Veltrix|[Rr]eleases?(?: up to| before)?) (?P<short>\d+\.\d+)(?!\.?\d)"
)
RULES_VERSION = re.compile(
    r"\brules(?: of)?(?: versions?)?(?: up to| before)? (?P<after>\d+)\b"
    r"|\bversions? (?P<before>\d+)(?: (?:to|or|and) \w+)? of the (?:business )?rules",
    re.IGNORECASE,
)

# All other packages get time, identifiers and the outside world through ports, so that the simulator can
# stand in for it.
MAY_USE_OUTSIDE_WORLD = frozenset({"adapters", "app", "cli", "config", "lab", "observability", "ops"})
OUTSIDE_WORLD = frozenset(
    {
        "asyncio.to_thread",
        "concurrent.futures",
        "datetime.date.today",
        "datetime.datetime.now",
        "datetime.datetime.today",
        "datetime.datetime.utcnow",
        "importlib.import_module",
        "multiprocessing",
        "os.environ",
        "os.getenv",
        "os.urandom",
        "random",
        "secrets",
        "socket",
        "sqlite3",
        "subprocess",
        "threading",
        "time",
        "uuid",
    }
)
OUTSIDE_WORLD_METHODS = frozenset({"run_in_executor"})
OUTSIDE_WORLD_BUILTINS = frozenset({"__import__", "input", "open"})
# hash() of text and id() differ from process to process: a replay would decide otherwise.
UNREPEATABLE_BUILTINS = frozenset({"hash", "id"})

FILE_LINES_MAX = 800
FUNCTION_LINES_MAX = 60

# Written in two halves, so that this file passes its own test.
REGISTRY_HOSTS = tuple(
    left + right
    for left, right in (
        ("py", "pi.org"),
        ("pythonhosted", ".org"),
        ("anaconda", ".org"),
        ("npm", "js.org"),
        ("npm", "js.com"),
        ("yarn", "pkg.com"),
        ("crates", ".io"),
        ("ruby", "gems.org"),
        ("proxy.", "golang.org"),
        ("repo1.", "maven.org"),
        ("docker", ".io"),
        ("gh", "cr.io"),
        ("qu", "ay.io"),
    )
)

Function = ast.FunctionDef | ast.AsyncFunctionDef


@lru_cache(maxsize=1)
def parsed(source: str) -> ast.Module:
    """Return the syntax tree of a source text. Only the last one is cached: apply every rule to one file
    before the next."""
    return ast.parse(source)


@lru_cache(maxsize=1)
def nodes_of(source: str) -> tuple[ast.AST, ...]:
    """Return every node of the tree."""
    return tuple(ast.walk(parsed(source)))


def module_of(path: PurePosixPath) -> str:
    """Return the dotted name of the module in a file below src/."""
    parts = list(path.with_suffix("").parts)
    if parts[-1] == "__init__":
        parts.pop()
    return ".".join(parts)


def package_of(module: str) -> str:
    """Return the package of a veltrix module. Each adapter is a package of its own."""
    parts = module.split(".")[1:]
    if not parts:
        return ""
    return ".".join(parts[:2]) if parts[0] == "adapters" else parts[0]


class Import(NamedTuple):
    """An imported name: its line, its full dotted name, and which dotted name the local name stands for."""

    line: int
    name: str
    bound: str
    target: str


def imports_of(source: str, path: PurePosixPath) -> Iterator[Import]:
    """Return every import in the file, with relative ones resolved."""
    module = module_of(path)
    package = module if path.name == "__init__.py" else module.rpartition(".")[0]
    for node in nodes_of(source):
        if isinstance(node, ast.Import):
            for alias in node.names:
                bound = alias.asname or alias.name.partition(".")[0]
                yield Import(node.lineno, alias.name, bound, alias.name if alias.asname else bound)
        elif isinstance(node, ast.ImportFrom):
            above = package.split(".")[: len(package.split(".")) - node.level + 1] if node.level else []
            base = ".".join([*above, node.module] if node.module else above)
            for alias in node.names:
                name = f"{base}.{alias.name}"
                yield Import(node.lineno, name, alias.asname or alias.name, name)


def outside_world_findings(source: str, path: PurePosixPath) -> Iterator[str]:
    """Find direct uses of clocks, randomness, threads, the environment and files in packages that must use
    ports."""
    package = package_of(module_of(path))
    if package.partition(".")[0] in MAY_USE_OUTSIDE_WORLD:
        return
    known: dict[str, str] = {}
    for line, name, bound, target in imports_of(source, path):
        known[bound] = target
        if is_outside_world(name):
            yield f"{line}: {package} must not import {name}; it comes through a port"
    for node in nodes_of(source):
        if isinstance(node, ast.Attribute):
            name = dotted(node, known)
            if node.attr in OUTSIDE_WORLD_METHODS or (name in OUTSIDE_WORLD and "." in name):
                yield f"{node.lineno}: {package} must not use {name}; it comes through a port"
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Name):
            called = node.func.id
            if called in OUTSIDE_WORLD_BUILTINS:
                yield f"{node.lineno}: {package} must not call {called}(); it comes through a port"
            elif package == "domain" and called in UNREPEATABLE_BUILTINS:
                yield f"{node.lineno}: domain must not call {called}(); it differs from process to process"


def is_outside_world(name: str) -> bool:
    """Return whether an imported name is, or is part of, something forbidden."""
    return any(name == outside or name.startswith(f"{outside}.") for outside in OUTSIDE_WORLD)


def dotted(node: ast.expr, known: dict[str, str]) -> str:
    """Return the full dotted name of an attribute chain, resolved with the file's imports."""
    if isinstance(node, ast.Attribute):
        return f"{dotted(node.value, known)}.{node.attr}"
    if isinstance(node, ast.Name):
        return known.get(node.id, node.id)
    return "?"


def docstring_findings(source: str) -> Iterator[str]:
    """Find a module that does not say what it is for."""
    if not ast.get_docstring(parsed(source)):
        yield "1: the module has no docstring"


def long_functions(source: str) -> Iterator[tuple[str, int]]:
    """Return the qualified name and length of functions that are too long."""

    def walk(node: ast.AST, prefix: str) -> Iterator[tuple[str, int]]:
        for child in ast.iter_child_nodes(node):
            if isinstance(child, Function | ast.ClassDef):
                name = f"{prefix}{child.name}"
                length = (child.end_lineno or child.lineno) - child.lineno + 1
                if isinstance(child, Function) and length > FUNCTION_LINES_MAX:
                    yield name, length
                yield from walk(child, f"{name}.")
            else:
                yield from walk(child, prefix)

    yield from walk(parsed(source), "")


def late_binding_findings(source: str) -> Iterator[str]:
    """Find dependencies that an object gets after its construction.

    These are public attributes for a callable that start as None or as a lambda, and constructors that assign
    to an attribute of one of their arguments. Fields of dataclasses are arguments of the constructor.
    """
    callables = {"Callable"}
    for node in parsed(source).body:
        if isinstance(node, ast.Assign) and "Callable" in names_in(node.value):
            callables |= names_in(node.targets[0])
        elif (
            isinstance(node, ast.ClassDef)
            and node.bases
            and any(getattr(method, "name", "") == "__call__" for method in node.body)
        ):
            callables.add(node.name)
    for node in nodes_of(source):
        if not isinstance(node, ast.ClassDef):
            continue
        has_fields = bool(node.decorator_list or node.bases)
        statements: list[ast.AST] = [] if has_fields else list(node.body)
        for method in node.body:
            if isinstance(method, ast.FunctionDef) and method.name == "__init__":
                statements += ast.walk(method)
                yield from foreign_assignments(method)
        for statement in statements:
            if isinstance(statement, ast.AnnAssign) and names_in(statement.annotation) & callables:
                name = ast.unparse(statement.target).removeprefix("self.")
                value = statement.value
                is_empty = isinstance(value, ast.Lambda) or (value and ast.unparse(value) == "None")
                if is_empty and not name.startswith("_"):
                    yield f"{statement.lineno}: {name} is filled in later; make it a constructor argument"


def foreign_assignments(constructor: ast.FunctionDef) -> Iterator[str]:
    """Find assignments to attributes of a constructor's arguments."""
    arguments = {argument.arg for argument in (*constructor.args.args[1:], *constructor.args.kwonlyargs)}
    for node in ast.walk(constructor):
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store):
            target = ast.unparse(node)
            if target.partition(".")[0] in arguments:
                yield f"{node.lineno}: the constructor sets {target}, which belongs to another object"


def names_in(expression: ast.expr) -> set[str]:
    """Return the plain names in an expression."""
    return {node.id for node in ast.walk(expression) if isinstance(node, ast.Name)}


def short_test_name_findings(source: str) -> Iterator[str]:
    """Find tests whose name is too short to state a situation and a result."""
    for node in nodes_of(source):
        if isinstance(node, Function) and node.name.startswith("test_") and node.name.count("_") < 3:
            yield f"{node.lineno}: {node.name} does not name a situation and the expected result"


_ELAPSED = re.compile(r"(?<![\w.])(time\.)?(monotonic|perf_counter|process_time|thread_time)(_ns)?\(\) - ")


def time_limit_findings(source: str) -> Iterator[str]:
    """Find assertions that elapsed real time or CPU time is below a limit, directly or through a variable."""
    if not _ELAPSED.search(source):
        return
    durations = {
        ast.unparse(node.targets[0])
        for node in nodes_of(source)
        if isinstance(node, ast.Assign) and _ELAPSED.match(ast.unparse(node.value))
    }
    for node in nodes_of(source):
        match node:
            case ast.Assert(test=ast.Compare(left=left, ops=[ast.Lt() | ast.LtE()])):
                if ast.unparse(left) in durations or _ELAPSED.match(ast.unparse(left)):
                    yield f"{node.lineno}: an upper limit on time; count work with tests/support/work.py"


EXEMPTION = re.compile(r"(ruff:\s*)?noqa\b(:\s*[A-Z]+\d+([,\s]+[A-Z]+\d+)*)?|type:\s*ignore(\[[^\]]*\])?")


def exemption_findings(source: str) -> Iterator[str]:
    """Find lint and type suppressions without a reason. Identical ones on consecutive lines may share one."""
    if not EXEMPTION.search(source):
        return  # finding comments takes longer than parsing
    explained: dict[int, str] = {}  # line -> which exemption
    for token in tokenize.generate_tokens(io.StringIO(source).readline):
        match = EXEMPTION.search(token.string) if token.type == tokenize.COMMENT else None
        if match is None:
            continue
        line = token.start[0]
        if re.search(r"[A-Za-z]{3}", EXEMPTION.sub("", token.string)) or explained.get(line - 1) == match[0]:
            explained[line] = match[0]
        else:
            yield f"{line}: the exemption does not say why"


def earlier_release_findings(source: str, module: PurePosixPath) -> Iterator[str]:
    """Find comments and docstrings that name an earlier release, or a rules version that is sealed."""
    if module.as_posix().startswith(MAY_NAME_EARLIER_RELEASES):
        return
    for line, text in _prose(source):
        for match in RELEASE.finditer(text):
            if _version(match["release"] or match["short"]) < _version(__version__):
                yield f"{line}: names the release {match['release'] or match['short']}"
        for match in RULES_VERSION.finditer(text):
            if int(match["before"] or match["after"]) < BASE_RULES:
                yield f"{line}: names sealed rules in '{match[0]}'"


def _version(text: str) -> list[int]:
    return [int(number) for number in [*re.findall(r"\d+", text), "0"][:3]]


def _prose(source: str) -> Iterator[tuple[int, str]]:
    """Yield the first line and the unwrapped text of each docstring, and of each block of comments."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            yield node.lineno, " ".join(str(node.value.value).split())
    tokens = tokenize.generate_tokens(io.StringIO(source).readline)
    for is_comment, run in groupby(tokens, lambda token: token.type in (tokenize.COMMENT, tokenize.NL)):
        if is_comment and (comments := [token for token in run if token.type == tokenize.COMMENT]):
            yield comments[0].start[0], " ".join(comment.string.lstrip("# ") for comment in comments)


def registry_findings(text: str) -> Iterator[str]:
    """Find lines that name the host of a package registry."""
    if not any(host in text.lower() for host in REGISTRY_HOSTS):
        return
    for number, line in enumerate(text.splitlines(), start=1):
        for host in REGISTRY_HOSTS:
            if host in line.lower():
                yield f"{number}: names a package registry"
