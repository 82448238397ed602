"""Veltrix's built-in mail texts, translated and rendered in the notice layout.

A template is rendered once for all recipients, with a blank (a placeholder) for each personal value, such as
the name or the tickets. A template can place a blank but not read its value, and unknown names are errors.
The event's title, times and prices are filled in afterwards, so that many events share one rendering.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache
from typing import Any, Final, NamedTuple

from cachetools import LRUCache
from markupsafe import escape

from veltrix.domain.mail.kinds import NoticeKind
from veltrix.formats.formatting.formats import NO_BREAK
from veltrix.formats.formatting.mail_environment import compile_layouts, render_template
from veltrix.services.notification.mail.mime import TextWithBlanks, blank, fill_blanks

_MAIL_BLANKS: Final = (
    "name",
    "link",
    "deadline",
    "amount",
    "payment",
    "seats",
    "unsubscribe",
    "giver",  # who registered the recipient, or transferred the ticket to them
    "earlier",  # the URL of the recipient's earlier registration for the event
    "decline_note",
    "entry_id",
    "entry_code",
    "place",  # the rank of the recipient's entry in a draw
)
"""The names of a mail's blanks. The next three tuples name the blanks of parts of a mail."""
_TICKET_BLANKS: Final = ("number", "attendee", "ticket_code", "picture", "addons", "seat")
_TOTAL_BLANKS: Final = ("total",)
_BANK_TRANSFER_BLANKS: Final = ("due", "deadline", "reference", "picture")
_EVENT_VALUES: Final = frozenset(
    {
        *("title", "venue", "when", "zone", "date", "time", "end_date", "end_time", "addon", "series_date"),
        *("venue_url", "venue_name", "venue_address", "join_url", "month", "day"),
        *("brand", "logo", "logo_width", "logo_height", "cover", "imprint", "privacy"),
        *("all_tickets", "instead_of", "day_date", "moved_from", "change", "change_instead", "change_note"),
        *("draw_time", "commitment", "entries"),
        *("moved_slots", "overlapped_slots", "other_times"),
        *("ticket_type", "price", "full", "tax", "holder", "iban", "bic", "note"),
    }
)
"""The variables that are filled in after rendering, so their values are not in the cache key."""
_CACHE_SIZE: Final = 1_024


class MailText(NamedTuple):
    """A text in plain text and in HTML. `subject` is empty for a part of a mail."""

    subject: str
    text: TextWithBlanks
    html: TextWithBlanks


class BuiltInTexts:
    """The templates of every kind of notice and language. In file names, `{}` stands for txt or html."""

    def __init__(self) -> None:
        self._rendered: LRUCache[tuple[object, ...], tuple[str, str, str]] = LRUCache(_CACHE_SIZE)
        self._loaded = False

    def load(self) -> None:
        """Compile the layouts at startup, so that the first mail is not delayed."""
        if not self._loaded:
            self._loaded = True
            compile_layouts()

    def mail(self, kind: NoticeKind, language: str, values: Mapping[str, Any]) -> MailText:
        """Return the template for a kind of mail. `values` are the same for all recipients."""
        values = {**values, "kind": kind.value, "url": blank("link") if values["has_link"] else ""}
        return self._render(f"mails/{kind.template}.j2", language, values, _MAIL_BLANKS)

    def ticket(self, language: str, values: Mapping[str, Any]) -> MailText:
        """Return the template for one ticket."""
        return self._render("ticket.{}.j2", language, values, _TICKET_BLANKS)

    def addon(self, language: str, values: Mapping[str, Any]) -> MailText:
        """Return the template for an add-on within its ticket."""
        return self._render("addon.{}.j2", language, values, ())

    def total(self, language: str, label: str) -> MailText:
        """A line with an amount of money. `label` is a text of `mails/amounts`, such as `total` or `paid`."""
        return self._render("total.{}.j2", language, {"label": label}, _TOTAL_BLANKS)

    def sentence(self, language: str) -> MailText:
        """Return the template for a paragraph in the ticket list."""
        return self._render("sentence.{}.j2", language, {}, ("sentence",))

    def file(self, language: str) -> MailText:
        """Return the template for a link to an invoice."""
        return self._render("file.{}.j2", language, {}, ("title", "url"))

    def transfer(self, language: str, values: Mapping[str, Any]) -> MailText:
        """Return the template for bank transfer instructions."""
        return self._render("transfer.{}.j2", language, values, _BANK_TRANSFER_BLANKS)

    def _render(
        self, path: str, language: str, values: Mapping[str, Any], blank_names: tuple[str, ...]
    ) -> MailText:
        """Render a template with blanks, using the cache, and then fill in the event's values."""
        event_values = {name: value for name, value in values.items() if value and name in _EVENT_VALUES}
        template_values = {name: value for name, value in values.items() if name not in event_values}
        key = (path, language, *event_values, *template_values.values())
        rendered = self._rendered.get(key)
        if rendered is None:
            template_values |= _blanks((*event_values, *blank_names))
            rendered = self._rendered[key] = render_template(path, "notice.{}.j2", language, template_values)
        subject, plain, html = rendered
        escaped = {name: escape(value) for name, value in event_values.items()}
        return MailText(
            fill_blanks(subject, event_values).strip(),
            TextWithBlanks(_with_plain_spaces(fill_blanks(plain, event_values))),
            TextWithBlanks(fill_blanks(html, escaped)),
        )


@lru_cache(maxsize=1)
def built_in_texts() -> BuiltInTexts:
    """The texts, compiled once for all services of this process."""
    return BuiltInTexts()


def _blanks(names: tuple[str, ...]) -> dict[str, str]:
    return {name: blank(name) for name in names}


def _with_plain_spaces(text: str) -> str:
    """Replace no-break spaces, which hinder searching and copying plain text."""
    return text.replace(NO_BREAK, " ")
