"""Lists who attended on which day of an event: GET /v1/events/{event}/attendance.

Each row is one admission ticket. Transferred (`passed_on`) tickets and test mode orders are omitted.
"""

from __future__ import annotations

from typing import Final

from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.features.registrations.rows import days_attended
from veltrix.foundation.schemas.days import AttendancePage, AttendanceRow
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_responses import attendee_out
from veltrix.foundation.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.foundation.web.operations import CURSOR, LIMIT, ORGANIZER, Operation
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.vault import Vault

_LISTED_STATUSES: Final = frozenset({RegistrationStatus.CONFIRMED, RegistrationStatus.CANCELLED})


class AttendanceOperations:
    def __init__(self, queries: Queries, vault: Vault) -> None:
        self._queries = queries
        self._vault = vault

    @Operation(
        "GET",
        "/v1/events/{event}/attendance",
        "listAttendance",
        "List attendance by day",
        ORGANIZER,
        "A page has the tickets of up to `limit` registrations. Cancelled ones are listed if they were used.",
        scope=Scope.READ,
        query=(CURSOR, LIMIT),
        returns="A page",
        problems=("unknown_event", "bad_cursor"),
    )
    async def list_attendance(self, query: Query, event: Event) -> AttendancePage:
        limit = page_size(query)
        # The cursor is the arrival (sequence) number of the last listed registration; -1 precedes all.
        after = parse_cursor(query, "attendance", event.id, int)
        registrations = await self._queries.registrations(
            Filter(event.id, _LISTED_STATUSES), -1 if after is None else after, limit + 1
        )
        page = registrations[:limit]
        rows = []
        for registration, decrypted in zip(page, await decrypt_registrations(self._vault, page), strict=True):
            for index, ticket in registration.indexed(registration.tickets(with_ended=True)):
                if ticket.passed_on or registration.is_test_mode:
                    continue
                days = days_attended(event.spec, ticket)
                cancelled = not ticket.active or registration.status is RegistrationStatus.CANCELLED
                if days or not cancelled:
                    attendee = attendee_out(registration, index, decrypted)
                    name = attendee.name if attendee else None
                    rows.append(
                        AttendanceRow(
                            registration.id, ticket.number, name, ticket.ticket_type, days, cancelled
                        )
                    )
        has_more = len(registrations) > limit
        next_cursor = encode_cursor("attendance", event.id, page[-1].arrival) if has_more else None
        return AttendancePage(rows, next_cursor)
