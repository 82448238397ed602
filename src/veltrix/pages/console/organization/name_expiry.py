"""The pages on which an organization lets names expire: it enters the months, sees a count, and confirms."""

from __future__ import annotations

from urllib.parse import quote

from veltrix.domain import limits
from veltrix.features.bulk.job_operations import JobOut
from veltrix.features.people.expiry import COUNT_JOB
from veltrix.features.people.expiry_operations import NAME_EXPIRY_PATH, NameExpiryOut
from veltrix.features.people.schemas import ExpiringPersonPage
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.pages import Fields, PageGroup, Visitor, console_form, console_page
from veltrix.pages.console.organization.seller import ORGANIZATION_SETTINGS_PAGE
from veltrix.ports.access import Scope


class NameExpiryPages(PageGroup):
    @console_page("GET", "/name-expiry", "nameExpiry", Scope.WRITE)
    async def dialog(self, visitor: Visitor) -> HttpResponse:
        return await _dialog(visitor, {})

    @console_page("GET", "/name-expiry/people", "expiringPeople", Scope.READ)
    async def people(self, visitor: Visitor) -> HttpResponse:
        expiry = await visitor.api.read(NameExpiryOut, NAME_EXPIRY_PATH)
        cursor = visitor.query.get("cursor")
        page = await visitor.api.read(ExpiringPersonPage, f"{NAME_EXPIRY_PATH}/people", cursor=cursor)
        return visitor.page("expiring_people.html", expiry=expiry, page=page)

    @console_form("/name-expiry", "countNames", Scope.WRITE)
    async def count(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        typed = fields.get("months", "").strip()
        body = {"months": whole_number(typed) or typed}
        try:
            job = await visitor.api.call(JobOut, "POST", f"{NAME_EXPIRY_PATH}/counts", body)
        except Problem as problem:
            return await _dialog(visitor, fields, problem)
        return visitor.redirect(f"/console/name-expiry/counts/{job.id}")

    @console_page("GET", "/name-expiry/counts/{job}", "nameCount", Scope.WRITE)
    async def result(self, visitor: Visitor) -> HttpResponse:
        return visitor.page("name_count.html", job=await _count_job(visitor))

    @console_form("/name-expiry/counts/{job}", "startNameExpiry", Scope.WRITE)
    async def turn_on(self, visitor: Visitor, _fields: Fields) -> HttpResponse:
        await visitor.api.put(NAME_EXPIRY_PATH, {"months": (await _count_job(visitor)).order["months"]})
        return visitor.redirect(ORGANIZATION_SETTINGS_PAGE, "saved")

    @console_form("/name-expiry/stop", "stopNameExpiry", Scope.WRITE)
    async def turn_off(self, visitor: Visitor, _fields: Fields) -> HttpResponse:
        await visitor.api.put(NAME_EXPIRY_PATH, {"months": None})
        return visitor.redirect(ORGANIZATION_SETTINGS_PAGE, "saved")


async def _dialog(visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
    expiry = await visitor.api.read(NameExpiryOut, NAME_EXPIRY_PATH)
    fields = {"months": str(expiry.months or "")} | fields
    return visitor.page(
        "name_expiry.html", problem, expiry=expiry, fields=fields, months_max=limits.NAME_EXPIRY_MONTHS_MAX
    )


async def _count_job(visitor: Visitor) -> JobOut:
    job = await visitor.api.read(JobOut, f"/v1/jobs/{quote(visitor.request.params['job'])}")
    if job.kind != COUNT_JOB:
        raise Problem("unknown_job")
    return job
