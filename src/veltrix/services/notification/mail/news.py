"""Renders news: an organizer's message that belongs to no event, and may present upcoming ones.

A text is rendered once in the layout of all mails, with blanks for what differs by reader.
"""

from __future__ import annotations

from functools import lru_cache
from html import escape
from typing import Final

from veltrix.domain import limits
from veltrix.formats.formatting.formats import language_of
from veltrix.formats.formatting.mail_environment import RenderedText, mail_wording, render_template
from veltrix.formats.formatting.markdown import markdown_to_html, markdown_to_text
from veltrix.formats.formatting.sanitizing import sanitize_multiline
from veltrix.ports.branding import Branding
from veltrix.ports.notification.admin_actions import MessageText
from veltrix.ports.notification.mail_branding import branding_values
from veltrix.ports.notification.news import NewsReader
from veltrix.ports.notification.previews import Letter
from veltrix.services.notification.mail.custom_text_language import (
    Vocabulary,
    compile_template,
    render_custom_template,
)
from veltrix.services.notification.mail.mime import blank, clean, fill_blanks

_PERSONAL_VARIABLES: Final = frozenset({"name"})


def news_words(subject: str, text: str) -> tuple[str, str]:
    """Return the subject, and the Markdown text with a blank for the name. Raises `TemplateFault`."""

    def rendered(field: str, source: str) -> str:
        vocabulary = Vocabulary(frozenset(), _PERSONAL_VARIABLES, allows_personal=field == "text")
        template = compile_template(field, source, vocabulary, html=False)
        return render_custom_template(field, template, {"name": blank("name")})

    return clean(rendered("subject", subject)), sanitize_multiline(rendered("text", text))


def news_letter(
    text: MessageText, reader: NewsReader, branding: Branding, base_url: str, unsubscribe: str
) -> Letter:
    language, name = language_of(text.locale), clean(reader.name)
    subject, plain, html = _with_blanks(text, branding, base_url, has_name=bool(name))
    reason = mail_wording(language, f"news/{reader.role}", {"origin": clean(reader.origin)})
    values = {"name": name, "reason": reason, "unsubscribe": unsubscribe}
    html = fill_blanks(html, {key: escape(value) for key, value in values.items()})
    return Letter(subject, fill_blanks(plain, values), html, text.locale, name, (), branding, unsubscribe)


@lru_cache(limits.MESSAGES_CACHED)
def _with_blanks(text: MessageText, branding: Branding, base_url: str, *, has_name: bool) -> RenderedText:
    subject, markdown = news_words(text.subject, text.text)
    if not has_name:  # "Hello {{ name }}," becomes "Hello,"
        markdown = markdown.replace(f" {blank('name')}", "")
    values = branding_values(branding, base_url, "", with_cover=False) | {
        "subject": subject,
        "text": markdown_to_text(markdown).strip(),
        "html": markdown_to_html(markdown),
        "events": text.events,
        "reason": blank("reason"),
        "unsubscribe": blank("unsubscribe"),
    }
    values |= dict.fromkeys(("all_tickets", "amount_label", "calendar", "card", "url"), "")  # unused parts
    rendered = render_template("news.{}.j2", "mail.{}.j2", language_of(text.locale), values)
    return rendered._replace(subject=subject)
