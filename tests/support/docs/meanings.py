"""Reads the docstrings of enum members, from which the manual's tables of statuses are generated."""

from __future__ import annotations

import ast
import inspect
from enum import StrEnum
from itertools import pairwise


def meanings_of(enum: type[StrEnum]) -> dict[str, str]:
    """Map each documented value of an enum to its docstring, in source order."""
    (definition,) = ast.parse(inspect.getsource(enum)).body
    assert isinstance(definition, ast.ClassDef)
    meanings = {}
    for statements in pairwise(definition.body):
        match statements:
            case ast.Assign(value=ast.Constant(str(word))), ast.Expr(ast.Constant(str(meaning))):
                meanings[word] = " ".join(meaning.split())
    return meanings
