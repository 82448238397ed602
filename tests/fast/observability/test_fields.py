"""Tests that `FIELDS`, the registry of structured log keys, matches the keys in the source code's logging
calls.
"""

import ast
import re
from collections.abc import Iterator

import pytest

from tests.support.paths import SOURCE
from veltrix.observability.fields import ALWAYS, FIELDS
from veltrix.observability.masking import is_masked_key
from veltrix.observability.pipeline import FIRST_KEYS

pytestmark = pytest.mark.extended

LOGGER_METHODS = {"debug", "info", "warning", "error", "exception", "bind", "write"}
# Arguments of the logging call itself, which do not become fields.
IGNORED_KEYWORDS = {"exc_info"}


@pytest.fixture(scope="module")
def logged_keys() -> list[tuple[str, str]]:
    """Return (key, file) for every keyword argument of a logging call in the source."""
    return list(_fields())


def _fields() -> Iterator[tuple[str, str]]:
    for path in sorted(SOURCE.rglob("*.py")):
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            if not isinstance(node, ast.Call) or not node.keywords:
                continue
            callee = ast.unparse(node.func)
            is_logger_call = re.fullmatch(rf"(self\.)?_log\.({'|'.join(LOGGER_METHODS)})", callee)
            if is_logger_call or callee in ("write", "bind", "bound") or callee.endswith(".record_failure"):
                for keyword in node.keywords:
                    if keyword.arg is not None and keyword.arg not in IGNORED_KEYWORDS:
                        yield keyword.arg, path.relative_to(SOURCE).as_posix()


def test_every_logged_key_is_registered(logged_keys):
    unknown = [f"{file}: {key}" for key, file in logged_keys if key not in FIELDS]
    assert unknown == [], "use a key of observability/fields.py, or add one there with its meaning"


def test_every_registered_key_is_logged(logged_keys):
    """The pipeline derives `exception` from `exc_info`, so no call passes it."""
    assert FIELDS.keys() - {key for key, _ in logged_keys} == {"exception"}


def test_no_registered_key_is_masked():
    """A key that looks like personal data would be masked.

    `ALWAYS` documents the keys that start every line.
    """
    assert [key for key in FIELDS if is_masked_key(key)] == []
    assert tuple(ALWAYS) == FIRST_KEYS
