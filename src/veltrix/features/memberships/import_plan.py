"""Compares a spreadsheet with a membership list, and works out what importing it changes.

A row continues the membership with the same address and name. Among the rest at that address, the same first
name or a missing name is enough, so that a new surname adds no member, but a new child does.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from datetime import date

from msgspec import UNSET
from msgspec.structs import replace

from veltrix.features.memberships.schemas import (
    ImportedMembership,
    MembershipImportIn,
    MembershipImportOut,
    RowFault,
)
from veltrix.features.memberships.spreadsheet import Sheet, SheetRow
from veltrix.features.memberships.store import Household, Membership
from veltrix.formats.formatting.name_matching import fold_name


def name_words(name: str) -> tuple[str, ...]:
    """A key that is equal for `Curie, Marie` and `marie curie`."""
    return tuple(sorted(fold_name(name.replace(",", " ")).split()))


def _is_same_name(first: str, second: str) -> bool:
    return first == second or name_words(first) == name_words(second)


def _may_be_same_person(first: str, second: str) -> bool:
    return not (first and second) or fold_name(first).split()[:1] == fold_name(second).split()[:1]


class ImportPlan:
    """Collects the `report` and the `changed` households, one address at a time."""

    def __init__(
        self,
        sheet: Sheet,
        options: MembershipImportIn,
        now_ms: int,
        today: date,
        id_of_row: Callable[[int], str],
    ) -> None:
        self._options = options
        self._now_ms = now_ms
        self._today = today
        self._id_of_row = id_of_row
        self._has_last_days = sheet.has("last_day")
        self.report = MembershipImportOut(len(sheet.rows), sheet.columns, encoding=sheet.encoding or UNSET)
        self.changed: dict[str, Household] = {}
        self.rows: defaultdict[str, list[SheetRow]] = defaultdict(list)
        """The usable rows by address."""
        self._unclear_addresses = set[str]()
        """Addresses of rows with an unreadable date. These people do not count as missing."""
        for row in sheet.rows:
            if row.fault is None:
                self.rows[row.address].append(row)
            else:
                self._skip(row, row.fault)

    def compare(self, address: str, stored: Household) -> None:
        rows = self._without_duplicates(self.rows.get(address, ()))
        unmatched = list(stored)
        continued: dict[int, Membership] = {}
        for is_match in (_is_same_name, _may_be_same_person):
            for row in rows:
                match = next((each for each in unmatched if is_match(each.name, row.name)), None)
                if match is not None and row.number not in continued:
                    continued[row.number] = match
                    unmatched.remove(match)
        household = [self._imported(row, continued.get(row.number)) for row in rows]
        household += [self._not_in_file(address, membership) for membership in unmatched]
        if set(household) != set(stored):
            self.changed[address] = tuple(household)

    def _without_duplicates(self, rows: Sequence[SheetRow]) -> list[SheetRow]:
        """Keep the longest membership of a person who is listed twice. Rows without a name each count."""
        if len(rows) == 1:
            return list(rows)
        kept = []
        seen_names = set[tuple[str, ...]]()
        for row in sorted(rows, key=lambda row: row.last_day or date.max, reverse=True):
            words = name_words(row.name)
            if words and words in seen_names:
                self._skip(row, RowFault.DUPLICATE)
            else:
                seen_names.add(words)
                kept.append(row)
        return kept

    def _imported(self, row: SheetRow, before: Membership | None) -> Membership:
        last_day = row.last_day or self._options.last_day
        if before is None:
            membership = Membership(self._id_of_row(row.number), row.name, last_day, created_ms=self._now_ms)
        else:
            if last_day is None and not self._has_last_days:  # the file says nothing about it
                last_day = before.last_day
            membership = replace(before, name=row.name or before.name, last_day=last_day, ended_ms=0)
        if membership == before:
            self.report.unchanged += 1
        else:
            group = self.report.added if before is None else self.report.updated
            group.add(ImportedMembership(row.number, row.address, membership.name, last_day))
        if not membership.covers(self._today):
            self.report.expired += 1
        return membership

    def _not_in_file(self, address: str, membership: Membership) -> Membership:
        if not membership.covers(self._today) or address in self._unclear_addresses:
            return membership
        self.report.missing.add(ImportedMembership(None, address, membership.name, membership.last_day))
        if not self._options.end_missing:
            return membership
        return replace(membership, ended_ms=self._now_ms)

    def _skip(self, row: SheetRow, fault: RowFault) -> None:
        if fault in (RowFault.INVALID_DATE, RowFault.AMBIGUOUS_DATE):
            self._unclear_addresses.add(row.address)
        if fault is RowFault.AMBIGUOUS_DATE:
            self.report.ambiguous_dates = True
        self.report.skipped.add(ImportedMembership(row.number, row.address, row.name, None, fault, row.given))
