"""Validates, compiles and caches custom texts: the mail templates that organizers write.

For example, an organizer replaces the built-in confirmation with "Hello {{ name }}, see you at {{ title }}".
The text is rendered once for all recipients: `title` is filled in, and the personal value `name` becomes a
blank, a placeholder that is filled for each mail. If the organizer wrote no HTML, it is derived from the
plain text. One-off messages to attendees (`NoticeKind.MESSAGE`) work the same way, but use Markdown.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from html import escape
from typing import Any, Final

from cachetools import LRUCache
from jinja2 import Template
from markupsafe import Markup

from veltrix.domain import limits
from veltrix.domain.languages import best_tag
from veltrix.domain.mail.kinds import TEMPLATED, NoticeKind
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.formats.formatting.formats import NO_BREAK
from veltrix.formats.formatting.markdown import markdown_to_html, markdown_to_text
from veltrix.formats.formatting.sanitizing import is_right_to_left, sanitize_multiline
from veltrix.observability.logging import get_logger
from veltrix.ports.notification.previews import Draft, Variable
from veltrix.ports.notification.settings import NoticeTemplate, NotificationSettingsStore
from veltrix.services.notification.mail.built_in_texts import MailText
from veltrix.services.notification.mail.custom_text_language import (
    TemplateFault,
    Vocabulary,
    compile_template,
    render_custom_template,
    variables_in,
)
from veltrix.services.notification.mail.mime import BLANK_END, BLANK_START, TextWithBlanks, blank, clean

_log = get_logger("notification")

# A recipient who reads one of these languages gets the built-in text rather than an organizer's text in
# another language. All other recipients get the organizer's text.
_BUILT_IN_FIRST: Final = ("en", "de")
# The size limits of `CustomTextCache`: organizers, compiled templates, and results of `find`.
_ORGANIZERS_MAX: Final = 1_000
_COMPILED_MAX: Final = 256
_LOOKUPS_MAX: Final = 4_096

# The variables that templates can use, with their descriptions for organizers. The "reader" is the mail's
# recipient. A `personal` value differs by recipient, so a template can insert it but not test it.
VARIABLES: Final = (
    Variable("title", "The event's title, in the reader's language as far as there is one.", personal=False),
    Variable("venue", "Where it takes place; may be empty.", personal=False),
    Variable(
        "join_url", "The link to join online; empty unless the reader has a valid ticket.", personal=False
    ),
    Variable("when", "Day and time, written out in the language of the mail.", personal=False),
    Variable("zone", "The time zone with its offset.", personal=False),
    Variable("date", "The day it begins, as 2027-05-01.", personal=False),
    Variable("time", "The time it begins, as 10:00.", personal=False),
    Variable("end_date", "The day it ends.", personal=False),
    Variable("end_time", "The time it ends.", personal=False),
    Variable("moved_from", "When a day that was moved would have begun; otherwise empty.", personal=False),
    Variable("change", "What changed, such as `New place: Town hall`; may be empty.", personal=False),
    Variable(
        "change_instead", "The previous time or place, as `Instead of …`; may be empty.", personal=False
    ),
    Variable("change_note", "Your note on a new time or place; may be empty.", personal=False),
    Variable("reduced", "Whether the price is lower because a day is cancelled.", personal=False),
    Variable(
        "status",
        "Of the registration: `confirmed`, `held`, `waitlisted`, `applied`, `declined`, `unverified`,"
        " `entered`, `cancelled` or `expired`.",
        personal=False,
    ),
    Variable(
        "single", "Whether the reader holds a single seat of somebody else's registration.", personal=False
    ),
    Variable("may_confirm", "Whether the reader may confirm the hold.", personal=False),
    Variable("priced", "Whether any ticket of the event costs something.", personal=False),
    Variable("addon", "The add-on that the mail is about, such as a workshop; may be empty.", personal=False),
    Variable(
        "addon_status",
        "Of that add-on: `given`, `held` until it is paid, `waiting` or empty.",
        personal=False,
    ),
    Variable("by_transfer", "Whether the registration is paid by bank transfer.", personal=False),
    Variable("by_online", "Whether the registration is paid online.", personal=False),
    Variable("approved", "Whether the mail says that an application was approved.", personal=False),
    Variable("draw_time", "When entries for the draw close; empty without a draw.", personal=False),
    Variable("commitment", "The hash of the draw's secret; empty without a draw.", personal=False),
    Variable("entries", "How many entries the draw had; empty before it has closed.", personal=False),
    Variable("is_late", "Whether the reader entered after the draw had closed.", personal=False),
    Variable("has_decline_note", "Whether there is a `decline_note`.", personal=False),
    Variable("has_giver", "Whether there is a `giver`.", personal=False),
    Variable("has_earlier", "Whether there is an `earlier`.", personal=False),
    Variable("has_link", "Whether there is a `link`.", personal=False),
    Variable("has_seats", "Whether there are `seats`.", personal=False),
    Variable("has_deadline", "Whether there is a `deadline`.", personal=False),
    Variable("has_card", "Whether they bought a card with several visits.", personal=False),
    Variable("has_invite", "Whether a calendar file is attached.", personal=False),
    Variable(
        "has_unsubscribe",
        "Whether there is an `unsubscribe`: the reader can do without such mails.",
        personal=False,
    ),
    Variable("name", "The reader's name.", personal=True),
    Variable("link", "The address of their registration, which is the only key to it.", personal=True),
    Variable("deadline", "Until when their seats are held.", personal=True),
    Variable(
        "seats",
        "Their seats with prices and ticket codes, and how to pay: lines in text, rows of a table in HTML.",
        personal=True,
    ),
    Variable("giver", "Who registered the reader, or passed the ticket on to them.", personal=True),
    Variable(
        "earlier", "The address of an earlier registration of the reader for the same event.", personal=True
    ),
    Variable("decline_note", "What you wrote when you declined their application.", personal=True),
    Variable("entry_id", "The id of their entry on the draw's public list.", personal=True),
    Variable("entry_code", "Its short form, such as 7KQ4-9XWD.", personal=True),
    Variable("place", "Their place in the drawn order.", personal=True),
    Variable("registration", "The registration's id.", personal=True),
    Variable("unsubscribe", "Where the reader says that they do not want such mails.", personal=True),
)
TEMPLATE_VOCABULARY: Final = Vocabulary(
    frozenset(variable.name for variable in VARIABLES if not variable.personal),
    frozenset(variable.name for variable in VARIABLES if variable.personal),
)
BOOLEAN_VARIABLES: Final = tuple(
    name
    for name in sorted(TEMPLATE_VOCABULARY.common)
    if name.startswith("has_")
    or name in ("single", "may_confirm", "priced", "by_transfer", "by_online", "approved", "is_late")
)
_SUBJECT_VOCABULARY: Final = Vocabulary(
    TEMPLATE_VOCABULARY.common, TEMPLATE_VOCABULARY.personal, allows_personal=False
)

_SAMPLE_STATUSES: Final = (
    RegistrationStatus.CONFIRMED,
    RegistrationStatus.HELD,
    RegistrationStatus.WAITLISTED,
)
_ACTIVE_HTML: Final = re.compile(
    r"<\s*(script|iframe|object|embed|form|base|meta)\b|javascript:|\son[a-z]+\s*=", re.IGNORECASE
)
"""Active HTML content, which a custom text must not contain."""
_LOCALE: Final = re.compile(r"[a-z]{2,8}(?:-[A-Za-z0-9]{1,8})*")


class CustomText:
    """An organizer's compiled mail template.

    The constructor raises `TemplateFault` if the draft is invalid.
    """

    def __init__(self, draft: Draft) -> None:
        self.draft = draft
        for field, source in (("subject", draft.subject), ("text", draft.text), ("html", draft.html)):
            _check_source(field, source)
        if not draft.text.strip():
            raise TemplateFault("text", "template_empty")
        self._subject = compile_template("subject", draft.subject, _SUBJECT_VOCABULARY, html=False)
        self._text = compile_template("text", draft.text, TEMPLATE_VOCABULARY, html=False)
        self._html: Template | None = None
        if draft.html:
            rejected = _ACTIVE_HTML.search(draft.html)
            if rejected is not None:
                raise TemplateFault("html", "mail_html", given=rejected.group(0).strip())
            self._html = compile_template("html", draft.html, TEMPLATE_VOCABULARY, html=True)

    @cached_property
    def used_personal_variables(self) -> frozenset[str]:
        """The personal variables that both the plain text and the HTML use, so that every reader sees
        them.
        """
        sources = self.draft.text, self.draft.html or self.draft.text
        return TEMPLATE_VOCABULARY.personal.intersection(*map(variables_in, sources))

    def render_samples(self) -> None:
        """Render the text with sample values for every variant of its kind. Raises `TemplateFault`."""
        for values in samples(NoticeKind(self.draft.kind)):
            self.render(values)

    def render(self, values: Mapping[str, Any]) -> MailText:
        """Render the template. `values` are the same for all recipients."""
        subject, text, html = self.with_blanks(values)
        return MailText(subject, TextWithBlanks(text), TextWithBlanks(html))

    def with_blanks(self, values: Mapping[str, Any]) -> tuple[str, str, str]:
        """The subject, plain text and HTML, with blanks for the personal values."""
        subject = clean(render_custom_template("subject", self._subject, values))
        if not subject:
            raise TemplateFault("subject", "subject_empty")
        if len(subject) > limits.TEXT_MAX_CHARS * 2:
            raise TemplateFault("subject", "subject_long", count=len(subject))
        blanks = {name: blank(name) for name in TEMPLATE_VOCABULARY.personal}
        text = sanitize_multiline(render_custom_template("text", self._text, {**values, **blanks})).replace(
            NO_BREAK, " "
        )
        if self.draft.kind == NoticeKind.MESSAGE and self._html is None:
            text, html = _render_markdown(text, _brand_html(values), values.get("accent", ""))
        elif self._html is None:
            html = _text_to_html_page(escape(text), _brand_html(values))
        else:
            html_blanks = {name: Markup(placeholder) for name, placeholder in blanks.items()}  # noqa: S704 - a fixed text
            html = render_custom_template("html", self._html, {**values, **html_blanks})
        if self._html is None and is_right_to_left(self.draft.text):
            html = _BLOCK_TAG.sub(r'\g<0> dir="auto"', html)
        return subject, _with_final_newline(text), _with_final_newline(html)

    def render_for_page(self, values: Mapping[str, Any], name: str, link: str) -> tuple[str, Markup]:
        """Render the subject and HTML of a message that is shown on the recipient's order page.

        Of the personal values, only name and link are set. The name is inserted last, so that it is not read
        as Markdown.
        """
        personal = dict.fromkeys(TEMPLATE_VOCABULARY.personal, "") | {"name": blank("name"), "link": link}
        html = markdown_to_html(
            sanitize_multiline(render_custom_template("text", self._text, {**values, **personal}))
        )
        return clean(render_custom_template("subject", self._subject, values)), html.replace(
            blank("name"), name
        )


class CustomTextCache:
    """A cache of organizers' compiled templates. `prepare` fills it, so that `find` needs no I/O."""

    def __init__(self, notification_settings: NotificationSettingsStore | None = None) -> None:
        self._notification_settings = notification_settings
        self._revision: int | None = None
        # Each organizer's stored templates, by (kind of mail, language tag).
        self._by_organizer: dict[str, dict[tuple[str, str], NoticeTemplate]] = {}
        self._compiled: LRUCache[tuple[str, str, str, int, int], CustomText | None] = LRUCache(_COMPILED_MAX)
        self._lookups: LRUCache[tuple[str, str, str, str], CustomText | None] = LRUCache(_LOOKUPS_MAX)

    async def prepare(self, organizers: Iterable[str]) -> None:
        """Load the organizers' templates unless the cache is current. Storage errors propagate."""
        if self._notification_settings is None:
            return
        revision = await self._notification_settings.revision()
        needed = set(organizers)
        if revision != self._revision or len(needed.union(self._by_organizer)) > _ORGANIZERS_MAX:
            self._by_organizer.clear()
            self._lookups.clear()
            self._revision = revision
        for organizer in needed - self._by_organizer.keys():
            self._by_organizer[organizer] = {
                (template.kind, template.locale.lower()): template
                for template in await self._notification_settings.templates(organizer)
            }

    def find(self, organizer: str, kind: str, locale: str, default: str) -> CustomText | None:
        """Return the organizer's template for a recipient, or None to use the built-in text.

        The order of preference is: the organizer's template in the recipient's `locale`, the built-in text if
        that language is in `_BUILT_IN_FIRST`, and the organizer's template in the event's language
        (`default`).
        """
        templates = self._by_organizer.get(organizer)
        if not templates:
            return None
        key = (organizer, kind, locale, default)
        if key not in self._lookups:
            self._lookups[key] = self.best(templates.values(), kind, locale, default)
        return self._lookups[key]

    def best(
        self, templates: Iterable[NoticeTemplate], kind: str, locale: str, default: str
    ) -> CustomText | None:
        """Return the best of these templates for a recipient, in the order of preference of `find`."""
        candidates = {template.locale: template for template in templates if template.kind == kind}
        for preferred in (locale, default):
            # If a template does not compile, try the next best match for the language.
            while language_tag := best_tag((preferred,), candidates):
                custom_text = self._compile(candidates.pop(language_tag))
                if custom_text is not None:
                    return custom_text
            if best_tag((preferred,), _BUILT_IN_FIRST) is not None:
                return None
        return None

    def _compile(self, template: NoticeTemplate) -> CustomText | None:
        # The key includes the creation time, because versions restart at 1 when a template is recreated.
        key = (template.organizer, template.kind, template.locale, template.version, template.created_ms)
        if key not in self._compiled:
            draft = Draft(template.kind, template.locale, template.subject, template.text, template.html)
            try:
                self._compiled[key] = CustomText(draft)
            except TemplateFault as fault:  # another version of Veltrix accepted it
                _log.warning(
                    "template_unusable", organizer=template.organizer, kind=template.kind, error=str(fault)
                )
                self._compiled[key] = None
        return self._compiled[key]


def check_kind_and_locale(draft: Draft) -> Iterator[TemplateFault]:
    """Yield an error if the draft's kind of mail is unknown, and if its language tag is invalid."""
    if draft.kind not in TEMPLATED:
        yield TemplateFault("kind", "unknown_kind", given=draft.kind[:64], expected=", ".join(TEMPLATED))
    yield from check_locale(draft)


def check_locale(draft: Draft) -> Iterator[TemplateFault]:
    """Yield an error if the draft's language tag is invalid."""
    # The length limit comes from RFC 5646, 4.4.1.
    if not _LOCALE.fullmatch(draft.locale) or len(draft.locale) > 35:
        yield TemplateFault("locale", "mail_language", given=draft.locale[:64])


def status_of(kind: NoticeKind) -> RegistrationStatus:
    """The usual status of the registration in a notice of this kind."""
    return kind.spec.status or RegistrationStatus.CONFIRMED


def samples(kind: NoticeKind) -> Iterator[dict[str, Any]]:
    """Yield the sample values with which a template for this kind of mail is tested before it is saved.

    They cover each registration status, buyers and their guests (`single`), with and without optional values.
    """
    statuses = (kind.spec.status,) if kind.spec.status else _SAMPLE_STATUSES
    for status in statuses:
        for single in (False, True):
            for has_optional_values in (True, False):
                yield {
                    "title": "Conference" * (20 if has_optional_values else 1),
                    "venue": "Town hall" if has_optional_values else "",
                    "join_url": "https://meet.example.org/conference" if has_optional_values else "",
                    "when": "Saturday, 1 May 2027, 10:00–18:00",
                    "zone": "Europe/Berlin, UTC+02:00",
                    "date": "2027-05-01",
                    "time": "10:00",
                    "end_date": "2027-05-01",
                    "end_time": "18:00",
                    "moved_from": "Friday 30 April, 10:00" if has_optional_values else "",
                    "change": "New place: Town hall" if has_optional_values else "",
                    "change_instead": "Instead of Library" if has_optional_values else "",
                    "change_note": "It is next door." if has_optional_values else "",
                    "reduced": has_optional_values,
                    "draw_time": "Friday 12 March, 18:00" if has_optional_values else "",
                    "commitment": "5e" * 32 if has_optional_values else "",
                    "entries": "48,120" if has_optional_values else "",
                    "status": status.value,
                    "addon": "Workshop" if has_optional_values else "",
                    "addon_status": "waiting" if has_optional_values else "",
                    **dict.fromkeys(BOOLEAN_VARIABLES, has_optional_values),
                    "single": single,
                }


def _check_source(field: str, source: str) -> None:
    max_chars = limits.TEMPLATE_SUBJECT_MAX_CHARS if field == "subject" else limits.TEMPLATE_MAX_CHARS
    if len(source) > max_chars:
        raise TemplateFault(field, "many_characters", count=len(source), most=max_chars)
    if BLANK_START in source or BLANK_END in source or "\0" in source:
        raise TemplateFault(field, "mail_character")
    if field == "subject" and ("\n" in source or "\r" in source):
        raise TemplateFault(field, "several_lines")


_PARAGRAPH: Final = '<p style="margin:0 0 14px">{}</p>'
_LOGO: Final = (
    '<p style="margin:0 0 20px">'
    '<img src="{}" alt="{}" width="{}" height="{}" style="border:0;max-width:100%"></p>'
)
_TABLE: Final = (
    '<table role="presentation" style="border-collapse:collapse;width:100%;margin:0 0 14px">{}</table>'
)
_LINKS: Final = {
    blank(name): f'<a href="{blank(name)}" style="color:#3346b8;word-break:break-all">{blank(name)}</a>'
    for name in ("link", "unsubscribe")
}
_STYLES: Final = {
    "<p>": '<p style="margin:0 0 14px">',
    "<a ": '<a style="color:#3346b8;word-break:break-word" ',
    "<blockquote>": '<blockquote style="margin:0 0 14px;padding-left:14px;border-left:3px solid #c5cad3">',
    "<pre>": '<pre style="white-space:pre-wrap">',
    "<table>": '<table cellpadding="6" style="border-collapse:collapse;margin:0 0 14px">',
}
_EVENT_LINK: Final = re.compile(
    r'<p\b[^<>]*><a [^<>]*href="(?P<url>[^"]+/e/evt_\w+)"[^<>]*>(?P<label>[^</]+)</a></p>'
)
"""A paragraph with nothing but a labelled link to an event's page, which becomes a button."""
_BUTTON: Final = (
    '<table role="presentation" width="100%" style="margin:22px 0"><tr><td align="center" bgcolor="{accent}" '
    'style="border-radius:10px;mso-padding-alt:13px"><a href="{url}" style="display:block;padding:13px 20px;'
    'color:#ffffff;font-weight:600;text-decoration:none">{label}</a></td></tr></table>'
)
_BLOCK_TAG: Final = re.compile(r"<(?:p|h\d|[ou]l|table)\b(?![^>]* dir=)")
"""Matches the start of a block element that has no text direction yet."""
_URL_BLANK: Final = re.compile("|".join(map(blank, ("link", "unsubscribe", "earlier"))))
_SCHEME_OF_BLANK: Final = re.compile(f"https://(?={_URL_BLANK.pattern})")
_PAGE: Final = (
    '<!DOCTYPE html>\n<html>\n<head><meta charset="utf-8">'
    '<meta name="viewport" content="width=device-width, initial-scale=1"></head>\n'
    '<body style="margin:0 auto;max-width:600px;padding:24px 16px;font:16px/24px -apple-system,'
    "BlinkMacSystemFont,'Segoe UI',Roboto,Helvetica,Arial,sans-serif\">\n{}\n</body>\n</html>"
)


def _brand_html(values: Mapping[str, Any]) -> str:
    """The organizer's logo, or name, as HTML; empty without one."""
    if not values.get("logo"):
        return _PARAGRAPH.format(f"<b>{escape(values['brand'])}</b>") if values.get("brand") else ""
    names = ("logo", "brand", "logo_width", "logo_height")
    return _LOGO.format(*(escape(str(values[name])) for name in names))


def _render_markdown(source: str, brand: str, accent: str) -> tuple[str, str]:
    """Render a Markdown message as plain text and as HTML.

    The `seats` blank will be filled with table rows that list the tickets, so it is wrapped in a table.
    """
    source = _URL_BLANK.sub(r"https://\g<0>", source)  # so that Markdown treats these blanks as URLs
    parts = [str(markdown_to_html(part)) for part in source.split(blank("seats"))]
    html = _TABLE.format(blank("seats")).join(parts)
    for tag, styled in _STYLES.items():
        html = html.replace(tag, styled)
    html = _EVENT_LINK.sub(lambda link: _BUTTON.format(accent=accent, **link.groupdict()), html)
    text = _SCHEME_OF_BLANK.sub("", markdown_to_text(source))
    return text, _PAGE.format(brand + _SCHEME_OF_BLANK.sub("", html))


def _text_to_html_page(text: str, brand: str) -> str:
    """Convert escaped plain text to an HTML page with the brand, paragraphs, links and the ticket table."""
    blocks = [brand] if brand else []
    for paragraph in re.split(r"\n[ \t]*\n", text.strip()):
        before, tickets_blank, after = paragraph.partition(blank("seats"))
        blocks += _html_paragraph(before)
        if tickets_blank:
            blocks.append(_TABLE.format(tickets_blank))
        blocks += _html_paragraph(after)
    return _PAGE.format("\n".join(blocks))


def _html_paragraph(text: str) -> list[str]:
    lines = "<br>\n".join(text.strip().split("\n"))
    for url_blank, link in _LINKS.items():
        lines = lines.replace(url_blank, link)
    return [_PARAGRAPH.format(lines)] if lines else []


def _with_final_newline(text: str) -> str:
    return text if text.endswith("\n") else f"{text}\n"
