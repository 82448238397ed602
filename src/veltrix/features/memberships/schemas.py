"""The requests and responses of the API for membership lists."""

from __future__ import annotations

from datetime import date
from enum import StrEnum
from typing import Annotated, Literal

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.features.memberships.store import Membership
from veltrix.formats.formatting.date_parsing import DayMonth
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.spreadsheets.file_overview import CodePage, SeenColumn, TextEncoding

ColumnField = Literal["email", "name", "first", "last", "last_day", "status"]
_Email = Annotated[str, Meta(max_length=limits.EMAIL_MAX_CHARS)]
_Name = Annotated[str, Meta(max_length=limits.NAME_MAX_CHARS)]


class MembershipListIn(msgspec.Struct, forbid_unknown_fields=True):
    """A list's name, which buyers see. Every address at one of the `domains` counts as a membership."""

    name: Annotated[str, Meta(max_length=limits.MEMBERSHIP_LIST_NAME_MAX_CHARS)]
    domains: Annotated[list[str], Meta(max_length=limits.MEMBERSHIP_DOMAINS_MAX)] = []


class MembershipListOut(msgspec.Struct):
    """A membership list, such as a club's. It is unrelated to the members of your team."""

    id: str
    name: str
    domains: list[str]
    current: int
    time_zone: str


class MembershipListPage(msgspec.Struct):
    """Membership lists, the oldest first."""

    items: list[MembershipListOut]
    next_cursor: str | None = None


class MembershipIn(msgspec.Struct, forbid_unknown_fields=True):
    """A person's membership. Without a `last_day`, it lasts until you end it."""

    email: _Email
    name: _Name = ""
    last_day: date | None = None


class MembershipChange(msgspec.Struct, forbid_unknown_fields=True):
    """The fields of a membership to change. `ended` ends it now or resumes it; tickets stay valid."""

    email: _Email | UnsetType = UNSET
    name: _Name | UnsetType = UNSET
    last_day: date | UnsetType | None = UNSET
    ended: bool | UnsetType = UNSET


class MembershipOut(msgspec.Struct):
    """A person's entry in a membership list."""

    id: str
    email: str
    name: str
    last_day: date | None
    ended: bool
    ended_at: str | None
    current: bool

    @classmethod
    def of(cls, address: str, membership: Membership, today: date) -> MembershipOut:
        return cls(
            membership.id,
            address,
            membership.name,
            membership.last_day,
            ended=bool(membership.ended_ms),
            ended_at=format_timestamp(membership.ended_ms) if membership.ended_ms else None,
            current=membership.covers(today),
        )


class MembershipPage(msgspec.Struct):
    """Memberships by name. `total` counts those on all pages."""

    items: list[MembershipOut]
    total: int
    next_cursor: str | None = None


class MembershipUploadOut(msgspec.Struct):
    """An uploaded spreadsheet of memberships."""

    id: str
    rows: int
    encoding: TextEncoding | UnsetType = UNSET


class MembershipImportIn(msgspec.Struct, forbid_unknown_fields=True):
    """How to read an uploaded spreadsheet.

    `columns` has the field of each column by its letter; by default, the headings and cells decide.
    `dates`: whether day or month comes first in dates such as 3/10/2031, if the file does not show it.
    `last_day` applies to rows without one.
    `end_missing`: end the current memberships that the file lacks.
    `encoding`: of a text file that is not Unicode; by default, a guess that fits your region.
    """

    columns: Annotated[
        dict[Annotated[str, Meta(pattern="^[A-Z]{1,3}$")], ColumnField],
        Meta(max_length=limits.SPREADSHEET_COLUMNS_MAX),
    ] = {}
    dates: DayMonth | None = None
    last_day: date | None = None
    end_missing: bool = False
    encoding: CodePage | None = None


class RowFault(StrEnum):
    """Why a row of a spreadsheet of memberships is skipped."""

    NO_ADDRESS = "no_address"
    INVALID_ADDRESS = "invalid_address"
    INVALID_DATE = "invalid_date"
    AMBIGUOUS_DATE = "ambiguous_date"
    FORMER_MEMBER = "former_member"
    DUPLICATE = "duplicate"


class ImportedMembership(msgspec.Struct):
    """A person in an import. `row` counts from the top of the sheet, and is null for a missing person.

    A skipped row has a `reason`, and the cell that caused it as `given`.
    """

    row: int | None
    email: str
    name: str
    last_day: date | None
    reason: RowFault | None = None
    given: str = ""


class ImportedMemberships(msgspec.Struct):
    """The number of people with one result, and the first of them."""

    count: int = 0
    people: list[ImportedMembership] = []

    def add(self, person: ImportedMembership) -> None:
        self.count += 1
        if len(self.people) < limits.MEMBERSHIP_IMPORT_LISTED_MAX:
            self.people.append(person)


class MembershipImportOut(msgspec.Struct):
    """What an import changes.

    `missing` are the current memberships that the file lacks, which only `end_missing` ends.
    `expired` counts the rows whose last day has passed.
    """

    rows: int
    columns: list[SeenColumn]
    added: ImportedMemberships = msgspec.field(default_factory=ImportedMemberships)
    updated: ImportedMemberships = msgspec.field(default_factory=ImportedMemberships)
    skipped: ImportedMemberships = msgspec.field(default_factory=ImportedMemberships)
    missing: ImportedMemberships = msgspec.field(default_factory=ImportedMemberships)
    unchanged: int = 0
    expired: int = 0
    ambiguous_dates: bool = False
    encoding: TextEncoding | UnsetType = UNSET
