"""The meanings of statuses and kinds, whose only source is the docstring below each member of an enum."""

from __future__ import annotations

import ast
import inspect
from enum import StrEnum
from itertools import pairwise


def meanings_of(words: type[StrEnum]) -> dict[str, str]:
    """The values that have a docstring, in the code's order, each with its docstring on one line."""
    (definition,) = ast.parse(inspect.getsource(words)).body
    assert isinstance(definition, ast.ClassDef)
    meanings = {}
    for statements in pairwise(definition.body):
        match statements:
            case ast.Assign(value=ast.Constant(str(word))), ast.Expr(ast.Constant(str(meaning))):
                meanings[word] = " ".join(meaning.split())
    return meanings
