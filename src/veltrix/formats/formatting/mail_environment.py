"""Renders the templates of all mails, as text and as HTML.

A mail has one template in `templates/mails` for all languages. It fills these blocks of the layout:
`subject`, `headline`, `lead` (paragraphs), `body` (macros of `parts`), `action` (the button's label) and
`note` (small print). Templates have no wording: `_("held/deadline")` is the text `mails/held/deadline` of the
catalogues. Its placeholders are filled from keyword arguments, or else from the mail's variables.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import cache
from typing import Any, Final, NamedTuple

from jinja2 import Environment, PackageLoader, StrictUndefined, pass_context
from jinja2.runtime import Context

from veltrix.formats.formatting.plain_text import plain_to_html
from veltrix.formats.texts import direction, texts

_FORMATS: Final = ("txt", "html")
_LINE_BREAK: Final = re.compile(r" *\n[ \n]*")
_SELF_EXPLAINING: Final = ("refunded", "kept")
"""The labels of amounts that need not be shown, because the headline says the same."""


class RenderedText(NamedTuple):
    """A rendered mail, or a part of one, in which case `subject` is empty."""

    subject: str
    text: str
    html: str


class _BidiIsolatingDict(dict[str, object]):
    """A dict that wraps its values in Unicode bidi isolates, for insertion into right-to-left text."""

    def __getitem__(self, name: str) -> str:
        return f"\u2068{super().__getitem__(name)}\u2069"


def render_template(path: str, layout: str, language: str, values: Mapping[str, Any]) -> RenderedText:
    """Render a template as text and HTML. `{}` in `path` and `layout` stands for `txt` or `html`."""
    rtl = direction(language) == "rtl"
    start, end = ("right", "left") if rtl else ("left", "right")
    colon = texts(language, "formats")["colon"]
    context = {
        **values,
        "comma": texts(language, "formats")["comma"],
        "language": language,
        "colon": colon,
        "rtl": rtl,
        "start": start,
        "end": end,
    }
    text, html = (_environment(suffix).get_template(path.format(suffix)) for suffix in _FORMATS)
    subject = text.blocks.get("subject")
    return RenderedText(
        _one_line("".join(subject(text.new_context(context)))) if subject else "",
        text.render(context, layout=layout.format("txt")),
        _without_blank_lines(html.render(context, layout=layout.format("html"))),
    )


def mail_wording(language: str, key: str, values: Mapping[str, object] = {}) -> str:
    """The text `mails/KEY` of the catalogues, filled in."""
    group, name = key.split("/")
    group_texts = texts(language, "mails")[group]
    text = group_texts[int(name) if isinstance(group_texts, list) else name]
    return str(text.format_map(_BidiIsolatingDict(values) if direction(language) == "rtl" else values))


def compile_layouts() -> None:
    """Precompile the shared layouts. The template of each kind of mail is compiled on first use."""
    for suffix in _FORMATS:
        environment = _environment(suffix)
        for path in environment.list_templates():
            if path.endswith(f".{suffix}.j2"):
                environment.get_template(path)


@cache
def _environment(suffix: str) -> Environment:
    environment = Environment(
        loader=PackageLoader("veltrix.formats.formatting"),
        autoescape=suffix == "html",  # noqa: S701 - plain text has no markup
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
        auto_reload=False,  # they only change with the code
    )
    environment.globals.update(_=_translate, self_explaining=_SELF_EXPLAINING)
    environment.filters.update(one_line=_one_line, paragraphs=_paragraphs, as_typed=plain_to_html)
    return environment


@pass_context
def _translate(context: Context, key: str, **values: object) -> str:
    return mail_wording(context["language"], key, context.parent | values)


def _one_line(text: str) -> str:
    """Join the lines with spaces. Text that was already escaped (`Markup`) keeps its type."""
    return type(text)(_LINE_BREAK.sub(" ", text).strip(" "))


def _without_blank_lines(html: str) -> str:
    """Remove the blank lines that template statements leave."""
    return "\n".join(line for line in html.split("\n") if line.strip()) + "\n"


def _paragraphs(text: str) -> list[str]:
    """Split a text at blank lines, and join the lines of each paragraph."""
    return [_one_line(paragraph) for paragraph in text.split("\n\n") if paragraph.strip()]
