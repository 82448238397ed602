"""Renders direct mails: those that a feature or page sends itself, because no fact causes them.

Each is a template in `texts/LANGUAGE/mails` that extends the layout in `templates`. It fills the blocks
`subject`, `lead`, `body` and `note`, and may replace `greeting`. The body is a sequence of the layout's
macros `button` and `paragraph`; the lines of `subject`, `lead` and `note` are joined.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import ClassVar, Final

from jinja2 import Environment
from jinja2.ext import Extension
from jinja2.lexer import TOKEN_DATA, TOKEN_STRING, Token, TokenStream

from veltrix.formatting.mail_environment import mail_environment
from veltrix.ports.branding import NO_BRANDING, Branding
from veltrix.ports.notification.previews import CalendarEntry, Letter
from veltrix.texts import texts, with_no_break_spaces

_LINE_BREAK: Final = re.compile(r" *\n[ \n]*")


@dataclass(frozen=True)
class DirectMail:
    """Each kind of mail is a subclass. Its fields are the variables of its template, with amounts and times
    already formatted in `language`. The entries of `calendar` are attached."""

    template: ClassVar[str]
    language: str
    calendar: Sequence[CalendarEntry] = field(default=(), kw_only=True)


def render_mail(mail: DirectMail, name: str, branding: Branding = NO_BRANDING) -> Letter:
    """`name` is the recipient's, and may be empty. The footer has the contact and imprint of `branding`."""
    path = f"{mail.language}/mails/{mail.template}.j2"
    values = {**vars(mail), "name": name, "branding": branding}
    values["colon"] = texts(mail.language, "formats")["colon"]
    text = _environment(autoescape=False).get_template(path)
    html = _environment(autoescape=True).get_template(path)
    return Letter(
        _one_line("".join(text.blocks["subject"](text.new_context(values)))),
        text.render(values, layout="layout.txt.j2"),
        html.render(values, layout="layout.html.j2"),
        mail.language,
        name,
        mail.calendar,
        branding,
    )


@cache
def _environment(*, autoescape: bool) -> Environment:
    environment = mail_environment("veltrix.messaging", autoescape=autoescape)
    environment.add_extension(_NoBreakSpaces)
    environment.filters["one_line"] = _one_line
    return environment


def _one_line(text: str) -> str:
    """Join the lines with spaces. Text that was already escaped (`Markup`) keeps its type."""
    return type(text)(_LINE_BREAK.sub(" ", text).strip(" "))


class _NoBreakSpaces(Extension):
    """Gives the wording of a template the no-break spaces that other texts get. Values stay as they are."""

    def filter_stream(self, stream: TokenStream) -> Iterator[Token]:
        """Called by Jinja when it compiles a template."""
        for token in stream:
            is_wording = token.type in (TOKEN_DATA, TOKEN_STRING)
            yield token._replace(value=with_no_break_spaces(token.value)) if is_wording else token
