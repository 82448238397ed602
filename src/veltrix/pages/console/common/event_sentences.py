"""An event's settings as short sentences, for its Settings tab and its checklist."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.event import Text
from veltrix.formats.formatting.formats import format_percents
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.payment_methods import TextOut
from veltrix.pages.console.common.events import takes_applications
from veltrix.pages.console.common.pages import Visitor

_FULL_PERCENT: Final = 100
_MINUTES_PER_UNIT: Final = (("days", 24 * 60), ("hours", 60), ("minutes", 1))
_LISTED_NAMES_MAX: Final = 3


class EventSentences:
    """Describes an event's settings in the member's language, with one method per setting."""

    def __init__(self, visitor: Visitor, event: EventOut) -> None:
        self._event = event
        self._fmt = visitor.fmt
        self._words = visitor.text["sentences"]

    @property
    def is_paid(self) -> bool:
        return any(ticket_type.price.amount_minor for ticket_type in self._event.ticket_types)

    @property
    def tax_rates_bp(self) -> list[int]:
        """The distinct non-zero tax rates of the paid ticket types, in basis points."""
        paid = [ticket_type for ticket_type in self._event.ticket_types if ticket_type.price.amount_minor]
        rates = [ticket_type.tax_percent for ticket_type in paid]
        rates += [part.tax_percent for ticket_type in paid for part in ticket_type.tax_parts]
        return sorted({round(rate * 100) for rate in rates} - {0})

    def say(self, name: str, /, **values: object) -> str:
        """Format the translated sentence with the key `name`."""
        return str(self._words[name].format(**values))

    def translated(self, text: TextOut) -> str:
        return Text(text.default, text.values).best(self._fmt.language)

    def duration(self, minutes: int) -> str:
        unit, size = next((unit, size) for unit, size in _MINUTES_PER_UNIT if minutes % size == 0)
        return self.say(unit, count=minutes // size)

    def before_start(self, hours: int) -> str:
        """Describe a time before the start, such as "2 days before"."""
        unit, count = ("hours", hours) if hours % 24 else ("days", hours // 24)
        return self.say(f"{unit}_before", count=count)

    def until(self, hours: int | None) -> str:
        """Describe a deadline, such as "until 2 days before"."""
        return self.say("until", time=self.before_start(hours)) if hours else self.say("until_start")

    def tickets(self) -> str:
        labels = []
        for ticket_type in self._event.ticket_types:
            if ticket_type.addon_to is not None:
                continue
            title = self.translated(ticket_type.title)
            price = ticket_type.price
            if price.amount_minor:
                labels.append(f"{title} {self._fmt.money(price.amount_minor, price.currency)}")
            else:
                labels.append(self.say("free_ticket", title=title))
        return self._join_truncated(labels)

    def sale_period(self) -> str:
        event = self._event
        zone = self._event.time_zone
        if len(event.windows) > 1:
            return self.say("periods", count=len(event.windows))
        opens = event.windows[0].opens_at if event.windows else None
        closes = event.windows[0].closes_at if event.windows else None
        return self.say(
            "sale_from" if opens else "sale",
            who=self.say("with_code" if event.needs_access_code else "everyone"),
            opens=opens and self._fmt.when(opens, zone, short=True),
            until=self._fmt.deadline(closes, zone) if closes else self.say("until_end"),
        )

    def questions(self) -> str:
        labels = (self.translated(question.label) for question in self._event.form.questions)
        return self._join_truncated(labels, " · ") or self.say("no_questions")

    def waitlist(self) -> str:
        waitlist = self._event.waitlist
        return self.say("waitlist", count=waitlist.size) if waitlist else self.say("no_waitlist")

    def allocation(self) -> str:
        """Describe how seats are allocated: in order of arrival, or by a draw.

        A draw may take its random number from a public randomness beacon.
        """
        draw = self._event.draw
        if draw is None:
            return self.say("by_arrival")
        time = self._fmt.when(draw.closes_at, self._event.time_zone, short=True)
        return self.say("draw" if draw.beacon else "draw_without_beacon", time=time)

    def approval(self) -> str:
        if self._event.needs_approval:
            return self.say("approval")
        return self.say("approval_some" if takes_applications(self._event) else "no_approval")

    def payment_methods(self) -> str:
        """Describe the payment methods; empty if there are none."""
        payment = self._event.payment
        if payment is None:
            return ""
        transfer_text_key = "by_transfer" if self._event.draw else "transfer"  # a draw sets its own deadline
        methods = (
            self.say("online") if payment.online else "",
            self.say(transfer_text_key, count=payment.transfer.days) if payment.transfer else "",
            self.say("at_door") if payment.at_door else "",
        )
        return _sentence(filter(None, methods))

    def refunds(self) -> str:
        """Describe the cancellation terms.

        `returning` is whether buyers may cancel, and `returning_until` is the deadline in hours before the
        start.
        """
        event = self._event
        if not event.returning:
            return self.say("no_cancelling")
        if not (self.is_paid and event.refund_steps):
            text_key = "cancelling_undecided" if self.is_paid else "cancelling"
            return self.say(text_key, until=self.until(event.returning_until))
        deadline_hours = event.returning_until or 0
        steps = []
        for step in event.refund_steps:
            text_key = "full_refund" if step.percent == _FULL_PERCENT else "partial_refund"
            steps.append(
                self.say(text_key, percent=step.percent, until=self.until(max(step.hours, deadline_hours)))
            )
            if step.hours <= deadline_hours:
                break
        return _sentence(steps)

    def vat(self) -> str:
        rates = self.tax_rates_bp
        if not rates:
            return self.say("no_vat")
        return self.say("vat", rates=format_percents(rates, self._fmt.language))

    def reminders(self) -> str:
        hours = limits.REMINDERS_DEFAULT_H if self._event.reminders is None else self._event.reminders
        times = ", ".join(map(self.before_start, sorted(hours, reverse=True)))
        return self.say("reminders", times=times) if times else self.say("no_reminders")

    def check_in(self) -> str:
        titles = (self.translated(check_in_list.title) for check_in_list in self._event.check_in_lists)
        return self._join_truncated(titles) or self.say(
            "check_in_daily" if self._event.days else "check_in_once"
        )

    def _join_truncated(self, names: Iterable[str], separator: str = ", ") -> str:
        listed = list(names)
        text = separator.join(listed[:_LISTED_NAMES_MAX])
        rest = len(listed) - _LISTED_NAMES_MAX
        return self.say("and_more", names=text, count=rest) if rest > 0 else text


def _sentence(parts: Iterable[str]) -> str:
    text = ", ".join(parts)
    return text[:1].upper() + text[1:]
