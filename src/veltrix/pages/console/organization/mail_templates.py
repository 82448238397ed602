"""Pages on which an organizer replaces the default text of an automatic mail with a custom template.

There is at most one template per `kind` of mail, such as the confirmation, and `locale`. It has a subject, a
plain text and optional HTML. Deleting the template restores the default text.
"""

from __future__ import annotations

import re
from typing import Final
from urllib.parse import quote

from veltrix.features.messaging.mail_templates import Preview, TemplateList, TemplateOut
from veltrix.formats.texts import language_names
from veltrix.foundation.web.form_merging import field_hashes
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.edit_conflicts import EditConflict, form_error_messages, merge_edits
from veltrix.pages.console.common.pages import (
    HTML,
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.site.common.pages import SECURITY_HEADERS
from veltrix.ports.access import Scope

_PARTS: Final = ("subject", "text", "html")
_CONDITION: Final = re.compile(r"has_|single$|may_confirm$|priced$|by_(transfer|online)$|.*status$")
"""Matches the variables that are meant for conditions. The editor omits them from its placeholders."""
_MAIL_POLICY: Final = (
    b"default-src 'none'; style-src 'unsafe-inline'; img-src 'self' data:; base-uri 'none'; "
    b"form-action 'none'; frame-ancestors 'none'; sandbox"
)


class MailTextPages(PageGroup):
    @console_page("GET", "/templates", "templates", Scope.READ)
    async def list_templates(self, visitor: Visitor) -> HttpResponse:
        """List the custom templates, or redirect to the one selected in the query."""
        templates = await visitor.api.read(TemplateList, "/v1/templates")
        query = visitor.query
        if query.get("kind") in templates.kinds and query.get("locale"):
            # 35 characters are enough for a language tag.
            return visitor.redirect(
                f"/console/templates/{query['kind']}/{quote(query['locale'][:35], safe='')}"
            )
        return visitor.page("templates.html", templates=templates.items)

    @console_page("GET", "/templates/new", "newTemplate", Scope.READ)
    async def choose(self, visitor: Visitor) -> HttpResponse:
        kinds = (await visitor.api.read(TemplateList, "/v1/templates")).kinds
        names = visitor.text["mail_kinds"]
        return visitor.page(
            "choose_template.html",
            kinds=[(kind, names.get(kind, kind)) for kind in kinds],
            languages=list(language_names().items()),
        )

    @console_page("GET", "/templates/{kind}/{locale}", "template", Scope.READ)
    async def edit(self, visitor: Visitor) -> HttpResponse:
        """Show the template editor, previewing the default text if there is no custom one."""
        saved = await self._saved(visitor)
        return await self._form(visitor, _fields(saved), saved)

    @console_page("GET", "/templates/{kind}/{locale}/mail", "templateMail", Scope.READ)
    async def mail(self, visitor: Visitor) -> HttpResponse:
        """Show the branded mail."""
        preview = await visitor.api.call(Preview, "POST", f"{_api_path(visitor)}/preview")
        return mail_response(preview.html)

    @console_form("/templates/{kind}/{locale}", "saveTemplate", Scope.WRITE)
    async def save(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Preview, test, save or delete the text."""
        action = fields.get("action", "")
        path = _api_path(visitor)
        if action == "delete" and not has_confirmed(fields):
            return ask_confirmation(visitor, None, {"action": action}, "delete_template", people=0)
        if fields.get("own_html") == "":  # the checkbox for custom HTML is unticked
            fields["html"] = ""
        body = _body(fields)
        try:
            if action == "delete":
                await visitor.api.delete(path)
                return visitor.redirect("/console/templates", "deleted")
            if action == "save":
                saved = await self._saved(visitor)
                # Keep changes that somebody else saved while the form was open.
                merged = merge_edits(fields, _fields(saved))
                version = saved.version if saved else 0
                await visitor.api.put(path, {"subject": "", "text": ""} | _body(merged), version=version)
                return visitor.redirect("/console/templates", "saved")
            if action == "test":
                recipient = fields.get("email", "")
                await visitor.api.post(f"{path}/test", body | {"to": recipient}, key=visitor.new_key())
                return await self._form(visitor, fields, await self._saved(visitor), tested=recipient)
        except Problem as problem:
            if isinstance(problem, EditConflict):
                fields |= problem.merge.fields
            return await self._form(visitor, fields, await self._saved(visitor), problem)
        return await self._form(visitor, fields, await self._saved(visitor))

    @staticmethod
    async def _saved(visitor: Visitor) -> TemplateOut | None:
        return await visitor.api.find(TemplateOut, _api_path(visitor), "unknown_template")

    async def _form(
        self,
        visitor: Visitor,
        fields: Fields,
        saved: TemplateOut | None,
        problem: Problem | None = None,
        *,
        tested: str = "",
    ) -> HttpResponse:
        """Render the editor with a preview. `tested` is the address to which a test mail was just sent.

        The field `seen` holds hashes of the stored texts, by which saving detects concurrent edits.
        """
        preview = None
        saved_fields = _fields(saved)
        try:
            preview = await visitor.api.call(Preview, "POST", f"{_api_path(visitor)}/preview", _body(fields))
        except Problem as error:
            problem = problem or error
        faults = form_error_messages(visitor, problem)
        fields.setdefault("email", self.console.sign_ins.profile(visitor.member).email)
        variables = (await visitor.api.read(TemplateList, "/v1/templates")).variables
        return visitor.page(
            "template.html",
            problem,
            fields=fields,
            # The test mail's recipient is `to` in the API, but `email` in the form.
            faults={pointer.strip("/").replace("to", "email"): text for pointer, text in faults.items()},
            saved=saved,
            # Previews and tests keep the original hashes, or else edits made meanwhile would go unnoticed.
            seen=fields.get("seen")
            if fields.get("action") in ("preview", "test")
            else field_hashes(saved_fields),
            preview=preview,
            tested=tested,
            kind=visitor.request.params["kind"],
            locale=visitor.request.params["locale"],
            variables=[variable.name for variable in variables if not _CONDITION.match(variable.name)],
        )


def _api_path(visitor: Visitor) -> str:
    return "/v1/templates/{kind}/{locale}".format_map(visitor.request.params)


def _fields(saved: TemplateOut | None) -> Fields:
    return {name: getattr(saved, name) if saved else "" for name in _PARTS}


def _body(fields: Fields) -> dict[str, str]:
    """Build a template's request body. If it is empty, the API previews the template currently in use."""
    parts = {name: fields.get(name, "") for name in _PARTS}
    if not any(text.strip() for text in parts.values()):
        return {}
    # Only the HTML is optional, so it is the only part that is omitted when blank.
    return {name: text for name, text in parts.items() if text.strip() or name != "html"}


def mail_response(html: str) -> HttpResponse:
    """Show a mail under a content security policy that allows inline styles but no scripts."""
    headers = [(b"content-security-policy", _MAIL_POLICY)]
    headers += [header for header in SECURITY_HEADERS if header[0] != b"content-security-policy"]
    return HttpResponse(200, html.encode(), headers, HTML)
