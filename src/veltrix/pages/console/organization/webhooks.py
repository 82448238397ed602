"""The pages of webhooks: endpoints, their secrets, and their latest deliveries."""

from __future__ import annotations

from typing import Final

from veltrix.features.messaging.notices import NoticePage
from veltrix.features.messaging.webhook_endpoints import KNOWN_KINDS, EndpointMade, EndpointOut, EndpointPage
from veltrix.formats.formatting.number_parsing import ParseFailure
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.ports.access import Scope
from veltrix.ports.notification.settings import WebhookFormat

_ENDPOINTS: Final = "/v1/endpoints"
_DELIVERIES_SHOWN: Final = 20


class WebhookPages(PageGroup):
    @console_page("GET", "/webhooks", "webhooks", Scope.READ)
    async def list_endpoints(self, visitor: Visitor) -> HttpResponse:
        return visitor.page(
            "webhooks.html", endpoints=(await visitor.api.read(EndpointPage, _ENDPOINTS)).items
        )

    @console_page("GET", "/webhooks/new", "newWebhook", Scope.WRITE)
    async def new(self, visitor: Visitor) -> HttpResponse:
        return _dialog(visitor, None, {"receives": "all"})

    @console_form("/webhooks", "createWebhook", Scope.WRITE)
    async def create(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Create an endpoint, and show its secret once."""
        with on_problem(_dialog, visitor, None, fields):
            created = await visitor.api.call(
                EndpointMade, "POST", _ENDPOINTS, _body(fields), key=fields.get("key", "")
            )
        if created.endpoint.format is not WebhookFormat.CLOUDEVENTS:  # chat services need no secret
            return visitor.redirect(f"/console/webhooks/{created.endpoint.id}", "saved")
        return visitor.page("webhook_secret.html", created=created)

    @console_page("GET", "/webhooks/{endpoint}", "webhook", Scope.READ)
    async def show(self, visitor: Visitor) -> HttpResponse:
        endpoint = await visitor.api.read(EndpointOut, _api_path(visitor))
        notices = await visitor.api.read(
            NoticePage, "/v1/notices", endpoint=endpoint.id, limit=_DELIVERIES_SHOWN
        )
        return visitor.page("webhook.html", endpoint=endpoint, notices=notices.items)

    @console_page("GET", "/webhooks/{endpoint}/settings", "webhookSettings", Scope.WRITE)
    async def settings(self, visitor: Visitor) -> HttpResponse:
        endpoint = await visitor.api.read(EndpointOut, _api_path(visitor))
        fields = {
            "url": endpoint.url,
            "description": endpoint.description,
            "enabled": "1" if endpoint.enabled else "",
            "receives": "chosen" if endpoint.kinds else "all",
        }
        if endpoint.format is not WebhookFormat.CLOUDEVENTS:
            fields["receives"] = endpoint.format.value
        return _dialog(visitor, endpoint, fields | dict.fromkeys(endpoint.kinds, "1"))

    @console_form("/webhooks/{endpoint}", "changeWebhook", Scope.WRITE)
    async def change(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Change, test, enable or delete an endpoint, or replace its secret."""
        path = _api_path(visitor)
        endpoint = await visitor.api.read(EndpointOut, path)
        action = fields.get("action", "")
        key = fields.get("key", "")
        page = f"/console/webhooks/{endpoint.id}"
        if action in ("delete", "rotate") and not has_confirmed(fields):
            return ask_confirmation(visitor, None, fields, f"{action}_webhook", people=0)
        if action == "delete":
            await visitor.api.delete(path)
            return visitor.redirect("/console/webhooks", "deleted")
        if action == "rotate":
            created = await visitor.api.call(EndpointMade, "POST", f"{path}/secrets", {}, key=key)
            return visitor.page("webhook_secret.html", created=created)
        if action in ("ping", "enable"):
            await visitor.api.post(f"{path}/{action}", key=key)
            return visitor.redirect(page, f"webhook_{action}")
        with on_problem(_dialog, visitor, endpoint, fields):
            await visitor.api.patch(path, _body(fields) | {"enabled": bool(fields.get("enabled"))})
        return visitor.redirect(page, "saved")


def _dialog(
    visitor: Visitor, endpoint: EndpointOut | None, fields: Fields, problem: Problem | None = None
) -> HttpResponse:
    faults = visitor.faults(problem)
    return visitor.page(
        "webhook_settings.html",
        problem,
        endpoint=endpoint,
        fields=fields,
        faults={pointer.removeprefix("/").partition("/")[0]: text for pointer, text in faults.items()},
        kinds=KNOWN_KINDS,
    )


def _api_path(visitor: Visitor) -> str:
    return f"{_ENDPOINTS}/{visitor.request.params['endpoint']}"


def _body(fields: Fields) -> dict[str, object]:
    receives = fields.get("receives")
    is_chat_format = receives in (WebhookFormat.SLACK, WebhookFormat.NTFY)
    kinds = [] if is_chat_format or receives == "all" else [kind for kind in KNOWN_KINDS if fields.get(kind)]
    return {
        "url": fields.get("url", "").strip(),
        "description": fields.get("description", "").strip(),
        "format": receives if is_chat_format else WebhookFormat.CLOUDEVENTS,
        # The API reads an empty list as all kinds.
        "kinds": ParseFailure("missing") if receives == "chosen" and not kinds else kinds,
    }
