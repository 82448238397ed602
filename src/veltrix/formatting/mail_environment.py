"""The Jinja environment of all mails: those of notices, and the direct mails that features send.

A mail is a template in `texts/LANGUAGE/mails`, which is rendered as text and as HTML. It fills these blocks
of `templates/mail.*.j2`: `subject`, `headline`, `lead` (paragraphs), `body` (macros of `parts`), `action`
(the button's label) and `note` (small print).
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from jinja2 import ChoiceLoader, PackageLoader, StrictUndefined, pass_context
from jinja2.ext import Extension
from jinja2.lexer import TOKEN_DATA, TOKEN_STRING, Token, TokenStream
from jinja2.sandbox import ImmutableSandboxedEnvironment

from veltrix.texts import with_no_break_spaces
from veltrix.texts.plurals import plural

_LINE_BREAK: Final = re.compile(r" *\n[ \n]*")
_SELF_EXPLAINING: Final = ("refunded", "kept")
"""The labels of amounts that need not be shown, because the headline says the same."""


def mail_environment(*packages: str, autoescape: bool) -> ImmutableSandboxedEnvironment:
    """Finds the mails, their layout, and the `templates` of these packages."""
    loaders = [PackageLoader(package) for package in (*packages, "veltrix.formatting")]
    environment = ImmutableSandboxedEnvironment(
        loader=ChoiceLoader([*loaders, PackageLoader("veltrix.texts", "")]),
        autoescape=autoescape,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
        auto_reload=False,  # they only change with the code
        extensions=[_NoBreakSpaces],
    )
    environment.globals.update(plural=pass_context(plural), self_explaining=_SELF_EXPLAINING)
    environment.filters.update(one_line=one_line, paragraphs=_paragraphs)
    return environment


def one_line(text: str) -> str:
    """Join the lines with spaces. Text that was already escaped (`Markup`) keeps its type."""
    return type(text)(_LINE_BREAK.sub(" ", text).strip(" "))


def without_blank_lines(html: str) -> str:
    """Without the blank lines that template statements leave."""
    return "\n".join(line for line in html.split("\n") if line.strip()) + "\n"


def _paragraphs(text: str) -> list[str]:
    """Blank lines separate them."""
    return [one_line(paragraph) for paragraph in text.split("\n\n") if paragraph.strip()]


class _NoBreakSpaces(Extension):
    """Gives the wording of a template the no-break spaces that other texts get. Values stay as they are."""

    def filter_stream(self, stream: TokenStream) -> Iterator[Token]:
        """Called by Jinja when it compiles a template."""
        is_layout = "/" not in (stream.name or "")
        for token in stream:
            is_wording = token.type in (TOKEN_DATA, TOKEN_STRING) and not is_layout
            yield token._replace(value=with_no_break_spaces(token.value)) if is_wording else token
