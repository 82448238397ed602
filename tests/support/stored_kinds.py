"""Finds every kind of record and every table in the source."""

import ast
import importlib
import re
from pathlib import Path

import veltrix

SOURCE = Path(veltrix.__file__).parent


def record_kinds():
    """Yield the kind of every `RecordStore` in the source."""
    for path in SOURCE.rglob("*.py"):
        text = path.read_text("utf-8")
        for node in ast.walk(ast.parse(text)) if re.search(r"RecordStore(\[.*\])?\(", text) else ():
            if isinstance(node, ast.Call) and ast.unparse(node.func).startswith("RecordStore"):
                kind = node.args[3]  # RecordStore(documents, signer, entropy, kind, type_)
                name = ".".join(("veltrix", *path.relative_to(SOURCE).with_suffix("").parts))
                module = importlib.import_module(name)
                if isinstance(kind, ast.Name):
                    yield getattr(module, kind.id)
                else:  # for an f-string, use its constant prefix
                    yield (kind.values[0] if isinstance(kind, ast.JoinedStr) else kind).value.rstrip("-_.:/")


def tables():
    for path in (SOURCE / "adapters/sqlite/sql").glob("*.sql"):
        for table in re.findall(r"CREATE TABLE (\w+)", path.read_text("utf-8")):
            yield f"{path.stem}.{table}"
