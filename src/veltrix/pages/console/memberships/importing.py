"""The dialog that imports a spreadsheet into a membership list. Nothing changes before its last button."""

from __future__ import annotations

from typing import Final, get_args
from urllib.parse import quote

import msgspec

from veltrix.features.memberships.schemas import ColumnField, MembershipImportOut, MembershipUploadOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.common.uploads import chosen_encoding, post_file, read_upload
from veltrix.pages.console.memberships.lists import LIST_PAGE, api_path, list_url, read_list, typed_last_day
from veltrix.ports.access import Scope

_COLUMN_PREFIX: Final = "column_"


class MembershipImportPages(PageGroup):
    @console_page("GET", LIST_PAGE + "/import", "chooseMembershipFile", Scope.WRITE)
    async def choose_file(self, visitor: Visitor) -> HttpResponse:
        return await _file_dialog(visitor, "")

    @console_page("POST", LIST_PAGE + "/import", "uploadMemberships", Scope.WRITE)
    async def upload(self, visitor: Visitor) -> HttpResponse:
        submitted = await read_upload(visitor)
        if not submitted.content:
            return await _file_dialog(visitor, visitor.text["files"]["missing"])
        with on_problem(_file_dialog, visitor, ""):
            upload = await post_file(visitor, MembershipUploadOut, f"{api_path(visitor)}/uploads", submitted)
        return visitor.redirect(f"{list_url(visitor)}/import/{upload.id}")

    @console_page("GET", LIST_PAGE + "/import/{upload}", "previewMembershipImport", Scope.WRITE)
    async def preview(self, visitor: Visitor) -> HttpResponse:
        try:
            return await _preview(visitor, {})
        except Problem as problem:  # the upload has expired, or the list would become too large
            return await _file_dialog(visitor, "", problem)

    @console_form(LIST_PAGE + "/import/{upload}", "importMemberships", Scope.WRITE)
    async def run(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Import the file, but only with the choices whose result the organizer has seen."""
        if fields.get("action") == "preview" or fields.get("previewed") != _fingerprint(fields):
            return await _preview(visitor, fields)
        body = _choices(fields) | {"end_missing": bool(fields.get("end_missing"))}
        await visitor.api.post(f"{_upload_path(visitor)}/import", body, key=fields.get("key", ""))
        return visitor.redirect(list_url(visitor), "memberships_imported")


async def _file_dialog(visitor: Visitor, fault: str, problem: Problem | None = None) -> HttpResponse:
    return visitor.page(
        "membership_file.html",
        problem,
        back=list_url(visitor),
        membership_list=await read_list(visitor),
        fault=fault or " ".join(visitor.fault_texts(problem)),
    )


async def _preview(visitor: Visitor, fields: Fields) -> HttpResponse:
    path = f"{_upload_path(visitor)}/preview"
    report = await visitor.api.call(MembershipImportOut, "POST", path, _choices(fields))
    shown = fields | {_COLUMN_PREFIX + column.column: column.field or "" for column in report.columns}
    if report.encoding:
        shown["encoding"] = report.encoding.name
    return visitor.page(
        "membership_import.html",
        back=list_url(visitor),
        membership_list=await read_list(visitor),
        report=report,
        fields=shown,
        previewed=_fingerprint(shown),
        has_last_days=any(column.field == "last_day" for column in report.columns),
        left_out=[column.heading or column.column for column in report.columns if not column.field],
        column_options=_column_options(visitor),
    )


def _column_options(visitor: Visitor) -> list[tuple[str, str]]:
    labels = {**visitor.text["columns"], "last_day": visitor.text["memberships"]["last_day"]}
    return [("", labels["ignore"]), *((field, labels[field]) for field in get_args(ColumnField))]


def _upload_path(visitor: Visitor) -> str:
    return f"{api_path(visitor)}/uploads/{quote(visitor.request.params['upload'])}"


def _choices(fields: Fields) -> dict[str, object]:
    """Return how the form says that the file is to be read."""
    columns = {
        name.removeprefix(_COLUMN_PREFIX): field
        for name, field in fields.items()
        if name.startswith(_COLUMN_PREFIX) and field
    }
    return {
        "columns": columns,
        "dates": fields.get("dates") or None,
        "last_day": typed_last_day(fields),
        **chosen_encoding(fields),
    }


def _fingerprint(fields: Fields) -> str:
    return msgspec.json.encode(_choices(fields), order="sorted", enc_hook=str).decode()
