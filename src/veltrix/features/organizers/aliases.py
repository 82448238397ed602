"""The public alias that replaces the name `veltrix-doctor` in the links of that organizer.

The stored name and earlier aliases keep working, because printed posters cannot change.
"""

from __future__ import annotations

from functools import wraps

import msgspec

from veltrix.domain import limits
from veltrix.domain.organizer_names import FORMER_CANARY_ORGANIZER, ORGANIZER_PATTERN, RESERVED_ORGANIZERS
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.web.operations import Operation
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.foundation.web.requests import HttpRequest, Sendable
from veltrix.ports.event_query import EventQuery
from veltrix.ports.members import Members
from veltrix.ports.registration import NotificationPorts, Ports


class AliasChoice:
    def __init__(self, ports: Ports, notification: NotificationPorts, members: Members | None) -> None:
        self._ports = ports
        self._notification_settings = notification.notification_settings
        self._members = members

    async def choose(self, earlier: tuple[str, ...], typed: str) -> tuple[str, ...]:
        """Return all aliases, with the chosen one first; "" chooses the stored name. Raises `Problem`."""
        alias = typed.strip().lower()
        if alias and alias not in earlier:
            if not ORGANIZER_PATTERN.fullmatch(alias):
                raise invalid_body(FieldFault("/alias", "no_short_address", {"most": limits.SLUG_MAX_CHARS}))
            if len(earlier) >= limits.ALIASES_MAX:
                counts = {"count": len(earlier) + 1, "most": limits.ALIASES_MAX}
                raise invalid_body(FieldFault("/alias", "many_entries", counts))
            if await self._is_organizer(alias):
                raise invalid_body(FieldFault("/alias", "short_address_taken"))
        return tuple(dict.fromkeys([alias, *filter(None, earlier)]))

    async def _is_organizer(self, name: str) -> bool:
        """Whether any store knows the name. Books and sent mails need an event or a record, which count."""
        return bool(
            name in RESERVED_ORGANIZERS
            or await self._ports.queries.events(EventQuery(name), "", 1)
            or any(key.organizer == name for key in await self._ports.access.keys())
            or (self._members and await self._members.members(name))
            or await self._ports.documents.has_any(name)
            or await self._notification_settings.endpoints(name)
            or await self._notification_settings.templates(name)
            or await self._notification_settings.suppressions(name, None, 1)
        )


def accept_aliases(brandings: BrandingStore, operation: Operation) -> Operation:
    """Give the handler of an event's or series' page the stored name for an alias in its path."""
    if not operation.path.startswith(("/e/", "/series/")):
        return operation
    # The route `/e/{event}` also lists an organizer's events.
    parameter = "organizer" if "{organizer}" in operation.path else "event"

    @wraps(operation.handler)
    async def handler(request: HttpRequest) -> Sendable:
        name = request.params[parameter]
        if ORGANIZER_PATTERN.fullmatch(name) and name in await brandings.aliases():
            request.params = {**request.params, parameter: FORMER_CANARY_ORGANIZER}
        return await operation.handler(request)

    return msgspec.structs.replace(operation, handler=handler)
