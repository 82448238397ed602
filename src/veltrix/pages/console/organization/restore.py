"""The page that organizers see after the server was restored from a backup.

A restore pauses ticket sales and draws, because recent orders may be missing. On this page the organizer
resumes them or keeps the sales closed. Access that was revoked after the backup may be valid again, so an
owner also checks who has access, and confirms what the restore has suspended.
"""

from __future__ import annotations

from veltrix.features.organizers.restores import RestoreOut
from veltrix.features.tasks.kinds import RESTORE_PAGE
from veltrix.foundation.records.restores import end_of_minute
from veltrix.foundation.schemas.events import EventOut, EventPage
from veltrix.foundation.schemas.registration_requests import parse_instant
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.access.remaining_access import RemainingAccess, all_access
from veltrix.pages.console.common.confirmation import ask_confirmation, count_recipients, has_confirmed
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.money.unaccounted_payments import count_unaccounted
from veltrix.ports.access import Scope


class RestorePages(PageGroup):
    @console_page("GET", "/restore", "restorePage", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        """List the paused sales, and the paused draws with their numbers of entrants."""
        restore = await visitor.api.read(RestoreOut, "/v1/restore")
        # Times are shown in the time zone of one of the organizer's events.
        any_event = await visitor.api.read(EventPage, "/v1/events", limit=1)
        draw_events = await _events(visitor, restore.paused_draws)
        was_restored = bool(restore.lost_from)  # `lost_from` is None without a restore
        has_access_list = was_restored and visitor.api.may(Scope.ADMIN)
        access = await all_access(visitor.api) if has_access_list else []
        return visitor.page(
            "restore.html",
            restore=restore,
            lost_until_ms=end_of_minute(parse_instant(restore.lost_until or "") or 0),
            access=[(each, _page_of(each)) for each in access],
            zone=next((event.time_zone for event in any_event.items), "UTC"),
            sales=await _events(visitor, restore.paused_sales),
            draws=[(event, await count_recipients(visitor, event, ["entered"])) for event in draw_events],
            # Payments and refunds at the payment provider that the restored data does not explain.
            unaccounted=await count_unaccounted(visitor),
        )

    @console_form("/restore", "resumeAfterRestore", Scope.WRITE)
    async def submit(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        if fields.get("remove"):
            return await _remove_access(visitor, fields)
        lists = ("resume_sales", "keep_closed", "run_draws", "confirm")
        ids = {name: fields.get(name, "").split() for name in lists}
        await visitor.api.post("/v1/restore/resolve", {**ids, "acknowledge": "acknowledge" in fields})
        # Confirming a suspended check-in link also replaces its secret, which may have been stolen.
        done = "link_replaced" if fields.get("is_link") else "saved"
        return visitor.redirect("/console" if "acknowledge" in fields else RESTORE_PAGE, done)


async def _remove_access(visitor: Visitor, fields: Fields) -> HttpResponse:
    """Revoke a key or a helpers' link, or delete an endpoint."""
    for access in await all_access(visitor.api):
        if access.id == fields["remove"]:
            if not has_confirmed(fields):
                who = access.label or access.id
                return ask_confirmation(
                    visitor, None, fields, "remove_access", people=0, who=who, back_url=RESTORE_PAGE
                )
            await visitor.api.delete(access.path)
    return visitor.redirect(RESTORE_PAGE, "saved")


def _page_of(access: RemainingAccess) -> str:
    """Return the page on which the access can be revoked."""
    pages = {"key": "keys", "link": f"events/{access.event}/door", "webhook": f"webhooks/{access.id}"}
    return "/console/" + pages.get(access.kind, f"team/{access.id}")


async def _events(visitor: Visitor, ids: list[str]) -> list[EventOut]:
    return [await visitor.api.read(EventOut, f"/v1/events/{event}") for event in ids]
