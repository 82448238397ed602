"""The pages of membership lists, and the dialogs that change a list or one of its memberships."""

from __future__ import annotations

import re
from datetime import date
from typing import Final
from urllib.parse import quote, urlencode

from veltrix.domain import limits
from veltrix.features.memberships.editing import LISTS_PATH
from veltrix.features.memberships.schemas import (
    MembershipListOut,
    MembershipListPage,
    MembershipOut,
    MembershipPage,
)
from veltrix.formats.formatting.date_parsing import parse_date
from veltrix.formats.formatting.number_parsing import ParseFailure
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.pages import Fields, PageGroup, Visitor, console_form, console_page
from veltrix.ports.access import Scope

LIST_PAGE: Final = "/memberships/{membership_list}"
_ENTRY_PAGE: Final = LIST_PAGE + "/entries/{membership}"
_DOMAIN: Final = re.compile(r"[^\s,;]+")


class MembershipListPages(PageGroup):
    @console_page("GET", "/memberships", "membershipLists", Scope.READ)
    async def index(self, visitor: Visitor) -> HttpResponse:
        page = await visitor.api.read(MembershipListPage, LISTS_PATH)
        return visitor.page("membership_lists.html", lists=page.items)

    @console_page("GET", "/memberships/new", "newMembershipList", Scope.WRITE)
    async def new(self, visitor: Visitor) -> HttpResponse:
        return _list_dialog(visitor, "/console/memberships", {})

    @console_form("/memberships/new", "createMembershipList", Scope.WRITE)
    async def create(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        created = await visitor.api.call(
            MembershipListOut, "POST", LISTS_PATH, _list_body(fields), key=fields.get("key", "")
        )
        return visitor.redirect(f"/console/memberships/{created.id}")

    @console_page("GET", LIST_PAGE, "membershipList", Scope.READ)
    async def show(self, visitor: Visitor) -> HttpResponse:
        search = visitor.query.get("q", "").strip()[: limits.SEARCH_TEXT_MAX_CHARS]
        page = await visitor.api.read(
            MembershipPage, f"{api_path(visitor)}/memberships", q=search, cursor=visitor.query.get("cursor")
        )
        return visitor.page(
            "membership_list.html",
            membership_list=await read_list(visitor),
            page=page,
            search=search,
            more=f"?{urlencode({'q': search, 'cursor': page.next_cursor})}" if page.next_cursor else "",
        )

    @console_form(LIST_PAGE, "removeMembershipList", Scope.WRITE)
    async def remove(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        if not has_confirmed(fields):
            name = (await read_list(visitor)).name
            return ask_confirmation(visitor, None, fields, "delete_membership_list", people=0, who=name)
        await visitor.api.delete(api_path(visitor))
        return visitor.redirect("/console/memberships", "deleted")

    @console_page("GET", LIST_PAGE + "/export", "exportMemberships", Scope.READ)
    async def export(self, visitor: Visitor) -> Sendable:
        return await visitor.api.send("GET", f"{api_path(visitor)}/export")

    @console_page("GET", LIST_PAGE + "/settings", "membershipListSettings", Scope.WRITE)
    async def settings(self, visitor: Visitor) -> HttpResponse:
        membership_list = await read_list(visitor)
        fields = {"name": membership_list.name, "domains": "\n".join(membership_list.domains)}
        return _list_dialog(visitor, list_url(visitor), fields)

    @console_form(LIST_PAGE + "/settings", "saveMembershipList", Scope.WRITE)
    async def save(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        await visitor.api.put(api_path(visitor), _list_body(fields))
        return visitor.redirect(list_url(visitor), "saved")

    @console_page("GET", LIST_PAGE + "/add", "newMembership", Scope.WRITE)
    async def new_membership(self, visitor: Visitor) -> HttpResponse:
        return await _membership_dialog(visitor, None, {})

    @console_form(LIST_PAGE + "/add", "addMembership", Scope.WRITE)
    async def add_membership(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        path = f"{api_path(visitor)}/memberships"
        await visitor.api.post(path, _membership_body(fields), key=fields.get("key", ""))
        return visitor.redirect(list_url(visitor), "added")

    @console_page("GET", _ENTRY_PAGE, "membership", Scope.WRITE)
    async def edit_membership(self, visitor: Visitor) -> HttpResponse:
        membership = await visitor.api.read(MembershipOut, _membership_path(visitor))
        fields = {
            "email": membership.email,
            "name": membership.name,
            "last_day": "" if membership.last_day is None else membership.last_day.isoformat(),
            "ended": "1" if membership.ended else "",
        }
        return await _membership_dialog(visitor, membership, fields)

    @console_form(_ENTRY_PAGE, "changeMembership", Scope.WRITE)
    async def change_membership(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        path = _membership_path(visitor)
        if fields.get("action") != "delete":
            await visitor.api.patch(path, _membership_body(fields) | {"ended": bool(fields.get("ended"))})
            return visitor.redirect(list_url(visitor), "saved")
        if not has_confirmed(fields):
            membership = await visitor.api.read(MembershipOut, path)
            who = membership.name or membership.email
            return ask_confirmation(visitor, None, fields, "delete_membership", people=0, who=who)
        await visitor.api.delete(path)
        return visitor.redirect(list_url(visitor), "deleted")


def api_path(visitor: Visitor) -> str:
    return f"{LISTS_PATH}/{quote(visitor.request.params['membership_list'])}"


def list_url(visitor: Visitor) -> str:
    return f"/console/memberships/{quote(visitor.request.params['membership_list'])}"


async def read_list(visitor: Visitor) -> MembershipListOut:
    return await visitor.api.read(MembershipListOut, api_path(visitor))


def typed_last_day(fields: Fields) -> date | ParseFailure | None:
    text = fields.get("last_day", "").strip()
    if not text:
        return None
    return parse_date(text, fields["lang"]) or ParseFailure("answer_date")


def _membership_path(visitor: Visitor) -> str:
    return f"{api_path(visitor)}/memberships/{quote(visitor.request.params['membership'])}"


def _list_dialog(visitor: Visitor, back: str, fields: Fields) -> HttpResponse:
    return visitor.page(
        "membership_list_settings.html",
        back=back,
        is_new=not fields,
        fields=fields,
        name_max_chars=limits.MEMBERSHIP_LIST_NAME_MAX_CHARS,
    )


async def _membership_dialog(
    visitor: Visitor, membership: MembershipOut | None, fields: Fields
) -> HttpResponse:
    return visitor.page(
        "membership.html",
        back=list_url(visitor),
        membership_list=await read_list(visitor),
        membership=membership,
        fields=fields,
        name_max_chars=limits.NAME_MAX_CHARS,
    )


def _list_body(fields: Fields) -> dict[str, object]:
    return {"name": fields.get("name", ""), "domains": _DOMAIN.findall(fields.get("domains", ""))}


def _membership_body(fields: Fields) -> dict[str, object]:
    return {
        "email": fields.get("email", "").strip(),
        "name": fields.get("name", ""),
        "last_day": typed_last_day(fields),
    }
