"""The messages that the source code logs."""

from __future__ import annotations

import ast
import re

from tests.support.docs import pages
from tests.support.paths import ROOT

LEVELS = {
    "info": "info",
    "warning": "warning",
    "backoff": "warning",
    "error": "error",
    "exception": "error",
}


def logged() -> dict[str, str]:
    """Return the level of every literal log message in the source code."""
    levels: dict[str, str] = {}
    for path in sorted((ROOT / "src" / "veltrix").rglob("*.py")):
        source = pages.read(path)
        for node in ast.walk(ast.parse(source)) if "_log." in source else ():
            if not (isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.args):
                continue
            logger = node.func.value
            message = node.args[0]
            if isinstance(message, ast.Call) and message.args:  # a lookup of a more specific name
                message = message.args[0]
            is_logger = ast.unparse(logger) in ("_log", "self._log")
            if is_logger and node.func.attr in LEVELS and isinstance(message, ast.Constant):
                levels[str(message.value)] = LEVELS[node.func.attr]
    return {message: level for message, level in levels.items() if re.fullmatch(r"[a-z_]+", message)}
