"""Lets the organizer named `veltrix-doctor` choose a public alias, which replaces that name in links.

The name is meant for the test events of `veltrix doctor`, but a real organizer may be stored under it. No
other organizer can have an alias.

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
        """Validate the `typed` alias, and return it followed by the `earlier` aliases. Raises `Problem`.

        An empty alias means that links use the stored name again.
        """
        alias = typed.strip().lower()
        if alias and alias not in earlier:
            if not ORGANIZER_PATTERN.fullmatch(alias):
                raise invalid_body(FieldFault("/alias", "no_short_address", {"most": limits.SLUG_MAX_CHARS}))
            if len(earlier) >= limits.ALIASES_MAX:
                counts = {"count": len(earlier) + 1, "most": limits.ALIASES_MAX}
                raise invalid_body(FieldFault("/alias", "many_entries", counts))
            if await self._is_organizer(alias):
                raise invalid_body(FieldFault("/alias", "short_address_taken"))
        other_aliases = (name for name in earlier if name)
        # `dict.fromkeys` drops the duplicate if an earlier alias is chosen again.
        return tuple(dict.fromkeys([alias, *other_aliases]))

    async def _is_organizer(self, name: str) -> bool:
        """Whether the name is reserved, or an organizer has data under it.

        Accounting data and sent mails are not checked, because they imply an event or a record.
        """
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
    """Wrap the handler of a public page, so that an alias in the path becomes the stored name."""
    if not operation.path.startswith(("/e/", "/series/", "/embed/{organizer}", "/follow/{organizer}")):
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
