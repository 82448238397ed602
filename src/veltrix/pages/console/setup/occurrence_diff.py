"""Formats changed event settings for confirmation pages, such as "Regular: €10" → "Regular: €12".

The console shows these before it saves an edit, and before it copies the settings of one occurrence of a
recurring event to the later occurrences. Events and their values are the API's JSON.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from veltrix.domain import limits
from veltrix.formats.formatting.formats import format_percent
from veltrix.formats.texts import texts
from veltrix.foundation.web.form_merging import merge_patch
from veltrix.pages.console.common.events import localize_text
from veltrix.pages.console.common.pages import Visitor

_EMPTY_VALUE: Final = "–"
_HOURS_PER_DAY: Final = 24


class FieldChange(NamedTuple):
    """The formatted old and new value of an API field."""

    name: str
    before: str
    """The old value; empty if both values format alike."""
    now: str
    """The new value or, if both values format alike, a text that only says that they differ."""


def diff_with_later_occurrences(
    visitor: Visitor, event: Mapping[str, Any], preview: Mapping[str, Any]
) -> list[FieldChange]:
    """Return what would change in the later occurrences if they took over the settings of `event`.

    The API's `preview` names the differing `fields`, and has the later occurrences' values in `before`.
    """
    formatter = _ValueFormatter(visitor, event)
    changes = []
    for name in preview["fields"]:
        old, new = preview["before"].get(name), event.get(name)
        old_text, new_text = formatter.format_value(name, old, new), formatter.format_value(name, new, old)
        if old_text == new_text:
            old_text = ""
            new_text = formatter.words["other"]
        changes.append(FieldChange(name, old_text, new_text))
    return changes


def describe_patch(visitor: Visitor, event: Mapping[str, Any], patch: Mapping[str, Any]) -> list[FieldChange]:
    """Return the visible changes that a merge patch makes to an event."""
    formatter = _ValueFormatter(visitor, event)
    patched = merge_patch(event, patch)
    changes = []
    # Only fields that have a translated label can be shown.
    for name in visitor.text["later"]["fields"]:
        old, new = event.get(name), patched.get(name)
        old_text, new_text = formatter.format_value(name, old, new), formatter.format_value(name, new, old)
        if old_text != new_text:
            changes.append(FieldChange(name, old_text, new_text))
    return changes


class _ValueFormatter:
    """Formats an event's setting values in the language of the signed-in user."""

    def __init__(self, visitor: Visitor, event: Mapping[str, Any]) -> None:
        self._visitor = visitor
        self._event = event
        self._zone: str = event["time_zone"]
        self.words: Mapping[str, str] = visitor.text["later"]

    def format_value(self, name: str, value: Any, counterpart: Any) -> str:
        """Format one side of a change to the field `name`. `counterpart` is the other side.

        List items and translations that both sides share are left out, so a new price for one of five ticket
        types shows only that type.
        """
        # The cancellation deadline and the reminders are given in hours before the start.
        if name in ("returning_until", "reminders"):
            hours: Iterable[int]
            if value is None:
                hours = limits.REMINDERS_DEFAULT_H if name == "reminders" else (0,)
            else:
                hours = value if isinstance(value, list) else [value]
            return ", ".join(map(self._format_lead_time, hours)) or _EMPTY_VALUE
        if isinstance(value, bool):
            return self.words["yes" if value else "no"]
        if not value:
            return _EMPTY_VALUE
        if name in ("starts_at", "ends_at"):
            return self._visitor.fmt.when(value, self._zone)
        if isinstance(value, dict):
            return self._format_dict(name, value, counterpart or {})
        if isinstance(value, list):
            differing_items = [item for item in value if item not in (counterpart or ())]
            return ", ".join(self._format_items(name, differing_items)) or _EMPTY_VALUE
        return str(value)

    def _format_dict(self, name: str, value: Mapping[str, Any], counterpart: Mapping[str, Any]) -> str:
        # A translated text, such as {"values": {"en": "Hall", "de": "Saal"}}.
        if "values" in value:
            counterpart_translations = counterpart.get("values", {})
            return " / ".join(
                text
                for language, text in value["values"].items()
                if text != counterpart_translations.get(language)
            )
        if name == "payment":
            return ", ".join(self._payment_methods(value))
        if name == "form":
            return self.format_value("questions", value["questions"], counterpart.get("questions"))
        # A waitlist is shown by its size.
        return str(value.get("size", ""))

    def _payment_methods(self, payment: Mapping[str, Any]) -> Iterable[str]:
        """Yield a label for each enabled payment method.

        After a merge patch, disabled methods may have no key.
        """
        words = self.words
        transfer = payment.get("transfer")
        if payment.get("online"):
            yield words["online"]
        if transfer:
            yield words["transfer"].format(count=transfer["days"], holder=transfer["account_holder"])
        if payment.get("at_door"):
            yield words["at_door"]

    def _format_capacity(self, pool: Mapping[str, Any]) -> str:
        """Format a pool (a capacity that ticket types share), naming its types if the event has several
        pools.
        """
        ticket_types = [
            ticket_type for ticket_type in self._event["categories"] if pool["key"] in ticket_type["pools"]
        ]
        if len(self._event["pools"]) == 1 or not ticket_types:
            return str(pool["capacity"])
        titles = ", ".join(localize_text(ticket_type["title"], self._visitor) for ticket_type in ticket_types)
        return f"{pool['capacity']} ({titles})"

    def _format_items(self, name: str, items: Sequence[Any]) -> Iterable[str]:
        for item in items:
            if not isinstance(item, dict):
                yield str(item)
            elif name == "categories":  # ticket types
                colon = texts(self._visitor.language, "formats")["colon"]
                yield f"{localize_text(item['title'], self._visitor)}{colon} {self._format_price(item)}"
            elif name == "pools":
                yield self._format_capacity(item)
            elif name == "refund_steps":
                # The share refunded until a deadline. `format_percent` takes hundredths of a percent.
                rate = format_percent(item["percent"] * 100, self._visitor.language)
                yield f"{rate} ({self._format_lead_time(item['hours'])})"
            elif name == "windows":  # sale periods
                bounds = (item["opens_at"], item["closes_at"])
                yield " – ".join(
                    self._visitor.fmt.when(instant, self._zone) if instant else "" for instant in bounds
                ).strip()
            else:
                title = (
                    item.get("title")
                    or item.get("label")
                    or item.get("code")
                    or item.get("key", _EMPTY_VALUE)
                )
                yield title if isinstance(title, str) else localize_text(title, self._visitor)

    def _format_price(self, ticket_type: Mapping[str, Any]) -> str:
        language = self._visitor.language
        price = ticket_type["price"]
        price_text = self._visitor.fmt.price(price["amount_minor"], price["currency"])
        if not price["amount_minor"]:
            return price_text
        return self.words["taxed"].format(
            price=price_text, rate=format_percent(round(ticket_type["tax_percent"] * 100), language)
        )

    def _format_lead_time(self, hours: int) -> str:
        if not hours:
            return str(self.words["at_start"])
        is_whole_days = hours > _HOURS_PER_DAY and hours % _HOURS_PER_DAY == 0
        return str(
            self.words["days"].format(count=hours // _HOURS_PER_DAY)
            if is_whole_days
            else self.words["hours"].format(count=hours)
        )
