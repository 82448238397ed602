"""The pages of webhooks: endpoints, their secrets, and what was posted lately."""

from __future__ import annotations

from typing import Any, Final

from veltrix.console.common.forms import new_key
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.messaging.webhook_endpoints import KNOWN_KINDS
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse

_ENDPOINTS: Final = "/v1/endpoints"
_ACTIONS: Final = ("ping", "enable")
_DELIVERIES_SHOWN: Final = 20


class WebhookPages:
    """Handlers of the list, and of the page of one endpoint."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/webhooks", "webhooks", Scope.READ)
    @signed_in
    async def listed(self, visitor: Visitor) -> HttpResponse:
        """All endpoints, and a form for a new one."""
        return await self._list(visitor, {})

    @console_page("POST", "/webhooks", "createWebhook", Scope.WRITE)
    @signed_in
    async def create(self, visitor: Visitor) -> HttpResponse:
        """Create an endpoint, and show its secret once."""
        fields = await visitor.form()
        try:
            made = await visitor.api.post(_ENDPOINTS, _body(fields), key=fields.get("key", ""))
        except Problem as problem:
            return await self._list(visitor, fields, problem)
        return await self._one(visitor, made["endpoint"], secret=made["secret"])

    @console_page("GET", "/webhooks/{endpoint}", "webhook", Scope.READ)
    @signed_in
    async def one(self, visitor: Visitor) -> HttpResponse:
        """An endpoint with its state and the latest deliveries."""
        return await self._one(visitor, await visitor.api.get(_operation(visitor)))

    @console_page("POST", "/webhooks/{endpoint}", "changeWebhook", Scope.WRITE)
    @signed_in
    async def change(self, visitor: Visitor) -> HttpResponse:
        """Change, test, enable or delete an endpoint, or replace its secret."""
        fields = await visitor.form()
        path, action = _operation(visitor), fields.get("action", "")
        page = f"/console/webhooks/{visitor.call.params['endpoint']}"
        before = await visitor.api.get(path)
        try:
            if action == "delete":
                await visitor.api.ask("DELETE", path)
                return visitor.go("/console/webhooks", "deleted")
            if action == "rotate":
                made = await visitor.api.post(f"{path}/secrets", {}, key=fields.get("key", ""))
                return await self._one(visitor, made["endpoint"], secret=made["secret"])
            if action in _ACTIONS:
                await visitor.api.post(f"{path}/{action}", key=fields.get("key", ""))
                return visitor.go(page, f"webhook_{action}")
            body = _body(fields) | {"enabled": bool(fields.get("enabled"))}
            await visitor.api.patch(path, body)
        except Problem as problem:
            return await self._one(visitor, before, problem, fields)
        return visitor.go(page, "saved")

    async def _list(self, visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
        found = await visitor.api.get(_ENDPOINTS)
        return visitor.page(
            "webhooks.html", problem, endpoints=found["items"], fields=fields, kinds=KNOWN_KINDS,
            faults=_faults(visitor, problem), key=new_key(visitor),
        )  # fmt: skip

    async def _one(
        self,
        visitor: Visitor,
        endpoint: dict[str, Any],
        problem: Problem | None = None,
        fields: Fields | None = None,
        *,
        secret: str = "",
    ) -> HttpResponse:
        sent = await visitor.api.get("/v1/notices", endpoint=endpoint["id"], limit=_DELIVERIES_SHOWN)
        if fields is None:
            fields = {"url": endpoint["url"], "description": endpoint["description"]}
            fields |= {"enabled": "1" if endpoint["enabled"] else ""} | dict.fromkeys(endpoint["kinds"], "1")
        return visitor.page(
            "webhook.html", problem, it=endpoint, fields=fields, kinds=KNOWN_KINDS, notices=sent["items"],
            secret=secret, faults=_faults(visitor, problem), key=new_key(visitor),
        )  # fmt: skip


def _operation(visitor: Visitor) -> str:
    return f"{_ENDPOINTS}/{visitor.call.params['endpoint']}"


def _body(fields: Fields) -> dict[str, Any]:
    """The endpoint as the form has it. Without chosen kinds it gets everything."""
    return {
        "url": fields.get("url", "").strip(),
        "description": fields.get("description", "").strip(),
        "kinds": [kind for kind in KNOWN_KINDS if fields.get(kind)],
    }


def _faults(visitor: Visitor, problem: Problem | None) -> dict[str, str]:
    """Faults by the inputs of the form."""
    faults = {} if problem is None else visitor.faults(problem)
    return {pointer.split("/")[1] if "/" in pointer else "": text for pointer, text in faults.items()}
