"""The audit log page, which lists changes made by members and API keys."""

from __future__ import annotations

from typing import Final
from urllib.parse import urlencode

from veltrix.features.organizers.audit_log import AuditPage
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.member_events import menu_events, older_events_link
from veltrix.pages.console.common.pages import PageGroup, Visitor, console_page
from veltrix.ports.access import Scope

_FILTERS: Final = ("by", "event", "operation")
_PAGE_SIZE: Final = 50


class AuditPages(PageGroup):
    """The handler of the audit log's page."""

    @console_page("GET", "/changes", "changes", Scope.WRITE)
    async def list_changes(self, visitor: Visitor) -> HttpResponse:
        """List the changes that match the filters in the query string."""
        query = visitor.query
        filters = {name: query[name] for name in _FILTERS if query.get(name)}
        problem: Problem | None = None
        page = AuditPage([], None)
        try:
            page = await visitor.api.read(
                AuditPage, "/v1/audit-log", **filters, limit=_PAGE_SIZE, cursor=query.get("cursor", "")
            )
        except Problem as error:
            problem = error
        events = await menu_events(
            visitor, [filters.get("event", ""), *(change.event or "" for change in page.items)]
        )
        operations_by_label: dict[str, list[str]] = {}
        for operation, label in visitor.text["changes"].items():
            operations_by_label.setdefault(label, []).append(operation)
        return visitor.page(
            "changes.html",
            problem,
            changes=page.items,
            fields=filters,
            operations=[(",".join(names), label) for label, names in operations_by_label.items()],
            events={event.id: event for event in events},
            older_events=await older_events_link(visitor),
            usual_zone=events[0].time_zone if events else "UTC",
            more=urlencode(filters | {"cursor": page.next_cursor}) if page.next_cursor else "",
        )
