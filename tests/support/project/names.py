"""Finds stored and public names that are used in place of the glossary's terms.

Strings may have these names. So may keyword arguments, with which tests write JSON.
"""

import ast
import re
from collections.abc import Iterator

from tests.support.project.rules import nodes_of

TERMS = {"spots?": "seat", "practi[cs]ed?": "test mode", "categor(y|ies)": "ticket type"}
"""The glossary's term for each word that no name may contain."""
OTHER_CATEGORIES = re.compile(
    r"(?i)suppress(ion|ed_)|unsubscri|mail_choices|no_mail|category of mail"
    r"|MailSpec|spec(_of\(.*\))?\.category|unicodedata|plural categor|pretix|reporting_category"
)
"""Matches a file about other categories: of mails, characters, plurals, or in another product's format."""
TERMS_BY_TYPE = (
    ("seat", r"\b(int|Ticket\w*)\b", "ticket"),
    ("seats", r"\[(int|Ticket\w*)(\]|, \.\.\.)", "tickets"),
    ("cards?", r"\bPass", "pass"),
    ("box(es)?", r"Payload", "payload"),
    ("ticket", r"^(Annotated\[)?str\b", "ticket code or ticket type"),
)
"""Words that have a proper meaning too, each with the annotation that gives it away, and the right term."""

_TEMPLATE_CODE = re.compile(r"\{\{.*?\}\}|\{%.*?%\}", re.DOTALL)
# Strings, keyword arguments, and the keys of texts (`t.key`, or `w.key` after `set w = t.group`) are skipped.
_TEMPLATE_NAME = re.compile(r""""[^"]*"|'[^']*'|\w+=(?!=)|\b(?:[a-z]|words|said)\.[\w.]+|([\w.]+)""")


def _word_findings(name: str, line: int, source: str) -> Iterator[str]:
    words = re.findall(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])", name)
    for pattern, term in TERMS.items():
        is_old = any(re.fullmatch(pattern, word.lower()) for word in words)
        if is_old and not (term == "ticket type" and OTHER_CATEGORIES.search(source)):
            yield f"{line}: {name} needs the term {term}"


def _name_of(node: ast.AST) -> tuple[str, ast.expr | None]:
    """Return the name that a node defines or reads, and its annotation."""
    match node:
        case ast.AnnAssign(target=ast.Name(id=name) | ast.Attribute(attr=name), annotation=annotation):
            return name, annotation
        case ast.arg(arg=name, annotation=annotation):
            return name, annotation
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return name, None
        case ast.ClassDef(name=name) | ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name):
            return name, None
    return "", None


def python_findings(source: str) -> Iterator[str]:
    suspect = re.compile(r"(?i)spot|practi|categor")
    for node in nodes_of(source):
        name, annotation = _name_of(node)
        if not isinstance(node, ast.AnnAssign) and suspect.search(name):
            yield from _word_findings(name, node.lineno, source)
        for word, type_pattern, term in TERMS_BY_TYPE if annotation else ():
            if re.fullmatch(word, name) and re.search(type_pattern, ast.unparse(annotation)):
                yield f"{node.lineno}: {name} needs the term {term}"


def template_findings(source: str) -> Iterator[str]:
    for code in _TEMPLATE_CODE.finditer(source):
        for name in filter(None, _TEMPLATE_NAME.findall(code[0])):
            yield from _word_findings(name, source.count("\n", 0, code.start()) + 1, source)
