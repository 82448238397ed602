"""Builds the navigation of the organizers' admin console.

On `/console/events/evt_1/guests`, for example, the top-level section "events" is highlighted. The header has
the event's title, buttons, menu and tabs, and highlights the tab "people", to which the page "guests"
belongs. A series (a repeating event) has a similar header for all its occurrences.

A team member sees only the links that their role allows. A member who is restricted to the events listed in
`member.events` does not see the organization's settings.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from veltrix.domain.events.event import Text
from veltrix.features.series.slugs import series_path
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import texts
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.payment_methods import TextOut
from veltrix.pages.console.common.api import SCOPES_BY_ROLE
from veltrix.pages.console.common.event_days import schedule_of
from veltrix.pages.console.common.sale_status import sale_of
from veltrix.pages.console.common.whole_series import SERIES_WIDE_PAGES, WholeSeries
from veltrix.pages.kit.parts import Badge, Link, Notice, Tone
from veltrix.ports.access import Scope
from veltrix.ports.members import Member, Role
from veltrix.ports.notification.accounts import MailState

REPORTS_PAGE: Final = "/console/reports"
_EVENT_SECTIONS: Final = ("", "events", "series", "restore")
_PEOPLE_SECTIONS: Final = ("people", "followers", "memberships", "news")
_FINANCE_SECTIONS: Final = ("finances",)
_TEAM_SECTIONS: Final = ("team", "keys", "changes")
_SETTINGS_SECTIONS: Final = (
    "legal",
    "mail-account",
    "name-expiry",
    "saved-mails",
    "suppressions",
    "webhooks",
)
"""The sections that have no tab of their own, and highlight the organization's first tab, "branding"."""
_TAB_OF_PAGE: Final = {
    "actions": "people",
    "add": "people",
    "files": "people",
    "guests": "people",
    "invitations": "people",
    "invite": "people",
    "jobs": "people",
    "lists": "people",
    "print": "people",
    "privacy": "settings",
    "give-up-beacon": "",
    "live": "",
    "plan": "",
    "vat": "tickets",
    "doors": "door",
    "class-list": "door",
    "attendance": "door",
    "days": "settings",
    "reports": "",
    "invoice-numbers": "payments",
    "branding": "settings",
    "picture": "settings",
    "opening": "",
    "programme": "settings",
}
"""The tab to highlight for event pages that are not tabs themselves. "" is the overview tab."""
_TABS: Final = ("slots", "seating", "people", "tickets", "payments", "messages", "door", "settings")
"""The tabs after an event's overview, or after the dates of a series."""
_SERIES_PAGE_OF_TAB: Final = {"people": "attendees", "payments": "money"}
"""The tabs whose URL has another name for a series than for an event."""
_BADGE_TONES: Final[Mapping[str, Tone]] = {"open": "good", "planned": "warn", "cancelled": "bad"}
_FINISHED_STATUSES: Final = ("ended", "cancelled")


@dataclass(frozen=True, slots=True)
class Header:
    """The page header shared by all tabs of an event, a series or a section.

    On phones, `buttons` and `main_action` move into the menu, and `back` replaces the section bar.
    """

    title: str
    tabs: Sequence[Link] = ()
    status: Badge | None = None
    subtitle: str = ""
    back: Link | None = None
    buttons: Sequence[Link] = ()
    main_action: Link | None = None
    menu: Sequence[Link] = ()
    parent: Link | None = None
    """The link from an occurrence to its series."""


def public_url(event: EventOut, organizer_slug: str) -> str:
    """Return the event page's URL with the slug instead of the id."""
    if event.series:  # the slug may resolve to the whole series
        return event.url
    return f"{event.url.removesuffix(event.id)}{organizer_slug}/{event.slug}"


def _unused_tabs(event: EventOut) -> set[str]:
    """Return the tabs to hide because the event has no content for them.

    An event that offers only free appointments (`slots`) with a single ticket type needs no Tickets tab.
    """
    appointment_type_keys = {key for item in event.programme if item.slots for key in item.slots.ticket_types}
    # `days == []` marks a ticket that admits to nothing by itself and only carries appointments as add-ons.
    admission_types = [
        ticket_type
        for ticket_type in event.ticket_types
        if ticket_type.key not in appointment_type_keys and ticket_type.days != []
    ]
    ticket_type_count = sum(ticket_type.addon_to is None for ticket_type in event.ticket_types)
    has_money = event.payment or any(ticket_type.price.amount_minor for ticket_type in event.ticket_types)
    has_codes = event.access_codes or event.code_batches
    content_by_tab = {
        "slots": appointment_type_keys,
        "seating": event.hall,
        "tickets": has_money or admission_types or ticket_type_count > 1 or has_codes,
        "payments": has_money,
    }
    return {tab for tab, has_content in content_by_tab.items() if not has_content}


class Navigation:
    """The links of one member on the page at `path`."""

    def __init__(self, member: Member, organizer_slug: str, path: str, fmt: Formatter) -> None:
        self._member = member
        self._organizer_slug = organizer_slug
        self.may_revive = False
        """Whether the page's event has ended, but can still be rescheduled or cancelled."""
        self._fmt = fmt
        self._text = texts(fmt.language, "console")
        self._may_write = Scope.WRITE in SCOPES_BY_ROLE[member.role]
        # The path is /console/{section}/{id}/{page}. Missing segments become empty strings.
        self._section, _, self._page = (*path.split("/")[2:], "", "", "")[:3]

    @property
    def all_events(self) -> Link:
        return Link(self._text["nav"]["all_events"], "/console")

    @property
    def edits_event(self) -> bool:
        """Whether this page edits event settings that can be copied to later occurrences of the series."""
        return self._page in ("", "tickets", "settings", "programme", "slots", "seating")

    def sections(self) -> list[Link]:
        labels = self._text["nav"]
        section = self._section
        links = [Link(labels["events"], "/console", current=section in _EVENT_SECTIONS)]
        if self._member.role is Role.DOOR:
            return links
        links.append(Link(labels["people"], "/console/people", current=section in _PEOPLE_SECTIONS))
        links.append(Link(self._text["reports"]["title"], REPORTS_PAGE, current=section == "reports"))
        links.append(Link(labels["finances"], "/console/finances", current=section in _FINANCE_SECTIONS))
        if not self._member.events:
            tabs = self._organization_tabs()
            links.append(Link(labels["team"], "/console/team", current=section in _TEAM_SECTIONS))
            links.append(Link(labels["organizer"], tabs[0].href, current=any(tab.current for tab in tabs)))
        return links

    def header(self, event: EventOut | None) -> Header | None:
        """Return the event's header or, without an event, the section's header.

        None if the section has no tabs.
        """
        if event is not None:
            return self._event_header(event)
        if self._section in _PEOPLE_SECTIONS:
            tabs = self._people_tabs()
            return Header(title=self._text["nav"]["people"], tabs=tabs if len(tabs) > 1 else ())
        if self._section in _TEAM_SECTIONS:
            return Header(title=self._text["nav"]["team"], tabs=self._team_tabs())
        tabs = self._organization_tabs()
        if any(tab.current for tab in tabs):
            return Header(title=self._text["nav"]["organizer"], tabs=tabs)
        return None

    def series_header(self, whole_series: WholeSeries) -> Header:
        # One occurrence supplies the settings, such as the venue, that are shown for the whole series.
        series, labels, representative = whole_series.series, self._text["series"], whole_series.model
        statuses = {occurrence.status for occurrence in whole_series.upcoming}
        # The series is open if any upcoming occurrence is; otherwise the next status in this order applies.
        state = next((name for name in ("open", "closed", "draft") if name in statuses), "ended")
        buttons = [Link(labels["share"], f"{whole_series.path}/share", icon="link", dialog=True)]
        if state != "draft":
            public_path = series_path(self._organizer_slug, series.id, series.slug or "")
            buttons.append(Link(self._text["nav"]["view_page"], public_path, icon="external"))
        drafts = [
            occurrence
            for occurrence in whole_series.upcoming
            if occurrence.status == "draft" and occurrence.starts_at >= whole_series.now
        ]
        main_action = None
        if drafts and self._may_write:
            # Prefer the first draft that was not edited individually (`by_hand`).
            draft_id = min(drafts, key=lambda occurrence: occurrence.by_hand).event
            open_sale_url = f"{whole_series.path}/later?what=open&event={draft_id}"
            main_action = Link(self._text["later"]["button_open"], open_sale_url, icon="check", dialog=True)
        dissolve = Link(
            labels["dissolve"],
            f"{whole_series.path}/options/dissolve",
            icon="close",
            dialog=True,
            danger=True,
        )
        exports = [
            Link(labels["export_tickets"], f"{whole_series.path}/people?by=seat", icon="download"),
            Link(labels["export_orders"], f"{whole_series.path}/people", icon="download"),
        ]
        report = Link(self._text["reports"]["title"], f"{REPORTS_PAGE}?scope={series.id}", icon="document")
        venue = [self._translated(representative.venue)] if representative and representative.venue else []
        return Header(
            title=self._translated(series.title),
            tabs=self._series_tabs(whole_series),
            status=Badge(self._text["status"][state], _BADGE_TONES.get(state, "plain")),
            subtitle=" · ".join([whole_series.describe(self._fmt.language), *venue]),
            back=self.all_events,
            buttons=buttons,
            main_action=main_action,
            menu=[report, *exports, dissolve] if self._may_write else [report, *exports],
        )

    def _series_tabs(self, whole_series: WholeSeries) -> list[Link]:
        current = _TAB_OF_PAGE.get(self._page, self._page)
        tabs = []
        hidden = _unused_tabs(whole_series.model) if whole_series.model else set()
        if not (whole_series.model and self._may_write):
            hidden |= {*SERIES_WIDE_PAGES, "door"}
        for tab in _TABS:
            page = _SERIES_PAGE_OF_TAB.get(tab, tab)
            # Series-wide pages reuse an event's pages, with the id of the series in place of an event id.
            base_path = (
                f"/console/events/{whole_series.series.id}"
                if page in SERIES_WIDE_PAGES
                else whole_series.path
            )
            if tab not in hidden or page == current:
                tabs.append(Link(self._text["tabs"][tab], f"{base_path}/{page}", current=page == current))
        is_dates_tab_current = not any(tab.current for tab in tabs)
        return [
            Link(self._text["series"]["dates_tab"], whole_series.path, current=is_dates_tab_current),
            *tabs,
        ]

    def status(self, event: EventOut) -> Badge:
        """The state of an event's sale."""
        sale = sale_of(event, self._fmt.now_ms)
        opens = self._fmt.when(sale.opens_ms, event.time_zone, short=True) if sale.opens_ms else ""
        return Badge(
            self._text["status"][sale.state].format(time=opens), _BADGE_TONES.get(sale.state, "plain")
        )

    def standing_notice(self, mail_state: MailState) -> Notice | None:
        """Return the warning shown on every page while mail delivery is not working."""
        if mail_state is MailState.WORKING or self._section == "mail-account":
            return None
        labels = self._text["mail"]
        fix_link = Link(labels["way_out"][mail_state], "/console/mail-account", dialog=True)
        may_open = not self._member.events and self._member.role is not Role.DOOR
        return Notice(
            labels["broken"], labels["consequence"][mail_state], "bad", fix_link if may_open else None
        )

    def saved_mails_notice(self) -> Notice | None:
        """Return the notice that mails are only saved as files. Only the console's start page shows it."""
        labels = self._text["saved_mails"]
        link = Link(labels["show"], "/console/saved-mails") if self._member.role is Role.OWNER else None
        return None if self._section else Notice("", labels["notice"], "plain", link)

    def apply_to_later(self, event: EventOut | None) -> Link | None:
        """Return the link that applies this occurrence's changes to later occurrences."""
        if not (event and event.series and self._may_write):
            return None
        if event.ticket_types[0].pass_terms:  # a series sells its passes in an event that is no occurrence
            return None
        href = f"/console/series/{event.series}/later?event={event.id}"
        return Link(self._text["later"]["change"], href, icon="copy", dialog=True)

    def _section_tab(self, label: str, section: str) -> Link:
        current = "branding" if self._section in _SETTINGS_SECTIONS else self._section
        return Link(label, f"/console/{section}", current=current == section)

    def _organization_tabs(self) -> list[Link]:
        return [self._section_tab(label, path) for path, label in self._text["organizer_tabs"].items()]

    def _people_tabs(self) -> list[Link]:
        tabs = [self._section_tab(self._text["all_people"]["everybody"], "people")]
        if not self._member.events:
            tabs.append(self._section_tab(self._text["followers"]["title"], "followers"))
            tabs.append(self._section_tab(self._text["memberships"]["lists"], "memberships"))
            tabs.append(self._section_tab(self._text["news"]["title"], "news"))
        return tabs

    def _team_tabs(self) -> list[Link]:
        tabs = [] if self._member.events else [self._section_tab(self._text["nav"]["members"], "team")]
        if self._member.role is Role.OWNER:
            tabs.append(self._section_tab(self._text["api_keys"]["title"], "keys"))
        if self._may_write:
            tabs.append(self._section_tab(self._text["audit"]["title"], "changes"))
        return tabs

    def _event_header(self, event: EventOut) -> Header:
        base_path = f"/console/events/{event.id}"
        schedule = schedule_of(event, self._fmt)
        days = schedule.brief if schedule else self._fmt.days(event.start, event.end, event.time_zone)
        series = Link(self._text["series"]["of_series"], f"/console/series/{event.series}")
        parent = series if event.series and self._member.role is not Role.DOOR else None
        return Header(
            title=self._translated(event.title),
            tabs=list(self._event_tabs(event, base_path)),
            status=self.status(event),
            subtitle=f"{days} · {self._translated(event.venue)}" if event.venue else days,
            back=parent or self.all_events,
            buttons=list(self._event_buttons(event, base_path)),
            main_action=self._main_action(event, base_path),
            menu=list(self._event_menu(event, base_path)),
            parent=parent,
        )

    def _event_tabs(self, event: EventOut, base_path: str) -> Iterator[Link]:
        current = _TAB_OF_PAGE.get(self._page, self._page)
        hidden = _unused_tabs(event) - {current}
        for tab in ("", *_TABS):
            # Without write access, door staff see only the check-in tab, and viewers see all other tabs.
            is_check_in_tab = tab == "door"
            fits_role = is_check_in_tab if self._member.role is Role.DOOR else not is_check_in_tab
            if tab not in hidden and (self._may_write or fits_role):
                label = self._text["tabs"][tab or "overview"]
                yield Link(label, f"{base_path}/{tab}".rstrip("/"), current=tab == current)

    def _event_buttons(self, event: EventOut, base_path: str) -> Iterator[Link]:
        is_office_member = self._member.role is not Role.DOOR
        if is_office_member:
            yield Link(self._text["share"]["title"], f"{base_path}/share", icon="link", dialog=True)
        if event.status != "draft":
            yield Link(
                self._text["nav"]["view_page"], public_url(event, self._organizer_slug), icon="external"
            )
        elif is_office_member:
            yield Link(self._text["new_event"]["preview"], f"{base_path}/preview", icon="external")

    def _main_action(self, event: EventOut, base_path: str) -> Link | None:
        """Return the button that opens or reopens the sale, if the member can do that now."""
        label = {"draft": "open", "closed": "reopen"}.get(event.status)
        if label is None or not self._may_write:
            return None
        if event.status == "draft":
            opening = Link(self._text["event"][label], f"{base_path}/opening", icon="check", dialog=True)
            return None if self._page in ("", "opening") else opening  # their checklists have this button
        if event.postponed_at:
            set_date = self._text["tasks"]["postponed"]["link"]
            return Link(set_date, f"{base_path}/settings/time?from=overview", icon="calendar", dialog=True)
        return Link(self._text["event"][label], base_path, icon="check", dialog=True, action="open")

    def _event_menu(self, event: EventOut, base_path: str) -> Iterator[Link]:
        if self._member.role is Role.DOOR:
            return
        if apply_to_later := self.apply_to_later(event):
            yield apply_to_later
        if self._may_write and not self._member.events:
            yield Link(self._text["nav"]["duplicate"], f"{base_path}/copy", icon="copy", dialog=True)
            sells_passes = event.ticket_types[0].pass_terms
            is_unrepeatable = event.series or event.days or event.draw or event.undated or sells_passes
            if not is_unrepeatable and event.status not in _FINISHED_STATUSES:
                yield Link(
                    self._text["series"]["repeat"], f"{base_path}/repeat", icon="calendar", dialog=True
                )
        if "tickets" in _unused_tabs(event):  # the hidden tab stays reachable through the menu
            yield Link(self._text["tabs"]["tickets"], f"{base_path}/tickets", icon="ticket")
        if event.days:
            yield Link(self._text["days"]["title"], f"{base_path}/days", icon="calendar")
            yield Link(self._text["days"]["attendance"], f"{base_path}/attendance", icon="people")
        if event.status != "draft":
            yield Link(self._text["reports"]["title"], f"{base_path}/reports", icon="document")
        if event.status == "open":
            yield Link(self._text["live"]["title"], f"{base_path}/live", icon="clock")
        if event.status not in _FINISHED_STATUSES:
            yield Link(self._text["plan"]["title"], f"{base_path}/plan", icon="shield")
        yield Link(self._text["print"]["title"], f"{base_path}/print", icon="print")
        yield Link(self._text["files"]["title"], f"{base_path}/files", icon="download", dialog=True)
        if self._may_write:
            yield from self._ending_actions(event, base_path)

    def _ending_actions(self, event: EventOut, base_path: str) -> Iterator[Link]:
        """Yield the menu's last items, which archive, delete, reschedule, close or cancel the event."""
        labels = self._text["event"]
        status = event.status
        if status in _FINISHED_STATUSES:
            action = "restore" if event.archived else "archive"
            yield Link(labels[action], base_path, icon="document", action=action)
            if not self.may_revive:
                return
        if status == "draft":
            yield Link(labels["delete"], base_path, icon="trash", dialog=True, action="delete", danger=True)
            return
        yield Link(
            self._text["reschedule"]["link"],
            f"{base_path}/settings/time?from=overview",
            icon="calendar",
            dialog=True,
        )
        if status == "open":
            yield Link(labels["close"], base_path, icon="minus", dialog=True, action="close")
        # The event that sells a series' passes is not one of its occurrences.
        is_occurrence = event.series and not event.ticket_types[0].pass_terms
        label = self._text["later"]["cancel_one"] if is_occurrence else labels["cancel"]
        yield Link(label, base_path, icon="close", dialog=True, action="cancel", danger=True)
        if is_occurrence and status != "ended":
            cancel_later_url = f"/console/series/{event.series}/later?event={event.id}&what=cancel"
            yield Link(
                self._text["later"]["cancel"], cancel_later_url, icon="close", dialog=True, danger=True
            )

    def _translated(self, text: TextOut) -> str:
        return Text(text.default, text.values).best(self._fmt.language)
