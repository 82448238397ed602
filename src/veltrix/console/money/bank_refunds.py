"""The page for refunds by bank transfer: who is owed one, and the files for the bank."""

from __future__ import annotations

from datetime import datetime
from typing import Any, Final
from urllib.parse import quote

from veltrix.console.common.confirmation import ask, confirmed
from veltrix.console.common.events import event_of
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.formatting.formats import amount, format_short_instant
from veltrix.ports.access import Scope
from veltrix.texts import LANGUAGES, texts
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse, Sendable
from veltrix.web.url_repair import lenient_query

_LISTED: Final = 100
_QUESTIONS: Final = ("sent", "discard", "ask", "returned", "were_sent", "were_not_sent")


class BankRefundPages:
    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/payments/refunds", "bankRefunds", Scope.READ)
    @signed_in
    async def show(self, visitor: Visitor) -> HttpResponse:
        return await self._page(visitor)

    @console_page("GET", "/events/{event}/payments/refunds/{file}", "bankRefundFile", Scope.WRITE)
    @signed_in
    async def file(self, visitor: Visitor) -> Sendable:
        return await visitor.api.send("GET", f"{_path(visitor)}/{quote(visitor.call.params['file'])}")

    @console_page("POST", "/events/{event}/payments/refunds", "changeBankRefunds", Scope.WRITE)
    @signed_in
    async def change(self, visitor: Visitor) -> HttpResponse:
        """Make a file, say that the bank has it or returned a refund, discard it, ask for accounts, or
        say whether unconfirmed refunds were sent."""
        fields = await visitor.form()
        action, event = fields.get("action", ""), await event_of(visitor)
        try:
            if action in _QUESTIONS and not confirmed(fields):
                question, people, money = await self._question(visitor, event, fields)
                return ask(visitor, event, fields, question, people, money=money)
            if action == "make":
                await visitor.api.post(_path(visitor), {})
            elif action == "sent":
                await visitor.api.post(f"{_path(visitor)}/{quote(fields.get('file', ''))}/sent")
            elif action == "returned":
                body = {"transfer": (await _chosen_transfer(visitor, fields))["number"]}
                await visitor.api.post(f"{_path(visitor)}/{quote(fields['file'])}/returned", body)
            elif action == "discard":
                await visitor.api.ask("DELETE", f"{_path(visitor)}/{quote(fields.get('file', ''))}")
            elif action == "ask":
                await self._ask_for_accounts(visitor, event)
            elif action in ("were_sent", "were_not_sent"):
                path = f"/v1/events/{event['id']}/transfer-refunds/confirm"
                await visitor.api.post(path, {"sent": action == "were_sent", **_selection(fields)})
            else:
                raise Problem("not_found")
        except Problem as problem:
            return await self._page(visitor, problem)
        return visitor.go(visitor.call.scope["path"], "saved")

    async def _question(
        self, visitor: Visitor, event: dict[str, Any], fields: Fields
    ) -> tuple[str, int, str]:
        """The question's name, how many people get a mail, and how much money it is about."""
        action, language = fields["action"], visitor.language
        if action == "ask":
            return "ask_accounts", len(await self._without_account(visitor, event)), ""
        if action in ("were_sent", "were_not_sent"):
            return f"refunds_{action}", 0, fields.get("money", "")
        if action == "returned":
            transfer = await _chosen_transfer(visitor, fields)
            return "refund_returned", 1, amount(transfer["amount_minor"], transfer["currency"], language)
        files = (await visitor.api.get(_path(visitor)))["items"]
        chosen = next((file for file in files if file["id"] == fields.get("file")), None)
        if chosen is None:
            raise Problem("not_found")
        money = amount(chosen["amount_minor"], chosen["currency"], language)
        if action == "discard":
            return "discard_refunds", 0, money
        if chosen["unconfirmed"]:
            return "refunds_were_sent", 0, money
        return "outdated_refunds_sent" if chosen["outdated"] else "refunds_sent", chosen["people"], money

    @staticmethod
    async def _without_account(visitor: Visitor, event: dict[str, Any]) -> list[str]:
        """The first registrations whose holder can be asked for an account."""
        path = f"/v1/events/{event['id']}/transfer-refunds"
        items = (await visitor.api.get(path, limit=_LISTED))["items"]
        return list(dict.fromkeys(refund["registration"] for refund in items if _can_be_asked(refund)))

    async def _ask_for_accounts(self, visitor: Visitor, event: dict[str, Any]) -> None:
        """Ask people to enter their account on their page."""
        written = {}
        for language in LANGUAGES:
            words = texts(language, "console")["account_request"]
            written[language] = {"subject": words["subject"], "text": words["text"]}
        people = ",".join(await self._without_account(visitor, event))
        message = {"to": {"registrations": people}, "texts": written, "guests": False}
        await visitor.api.post(f"/v1/events/{event['id']}/messages", message | {"send": {"when": "now"}})

    async def _page(self, visitor: Visitor, problem: Problem | None = None) -> HttpResponse:
        event, cursor = await event_of(visitor), lenient_query(visitor.call.scope).get("cursor", "")
        path = f"/v1/events/{event['id']}/transfer-refunds"
        owed = await visitor.api.get(path, cursor=cursor, limit=_LISTED)
        items, files = owed["items"], (await visitor.api.get(_path(visitor)))["items"]
        wanted = lenient_query(visitor.call.scope).get("file")
        shown = [file["id"] for file in files if file["id"] == wanted or file["outdated"]]
        unconfirmed = [refund for refund in items if refund["unconfirmed"] and not refund["file"]]
        since = ""
        if unconfirmed or any(file["unconfirmed"] for file in files):
            since = backup_time(
                visitor, event, await visitor.api.get(f"/v1/events/{event['id']}/restore-tasks")
            )
        return visitor.page(
            "bank_refunds.html",
            problem,
            event=event,
            owed=owed,
            ready=any(
                not refund["obstacle"] and not refund["file"] and not refund["unconfirmed"]
                for refund in items
            ),
            unconfirmed=unconfirmed,
            since=since,
            unknown=any(map(_can_be_asked, items)),
            files=files,
            transfers={file: await _transfers(visitor, file) for file in shown},
        )


def backup_time(visitor: Visitor, event: dict[str, Any], restore_tasks: dict[str, Any]) -> str:
    backup_ms = int(datetime.fromisoformat(restore_tasks["backup_at"]).timestamp() * 1000)
    return format_short_instant(backup_ms, event["time_zone"], visitor.language)


def _selection(fields: Fields) -> dict[str, Any]:
    """The refunds that the page showed: others may have become owed since."""
    order = {"order": fields["order"]} if fields.get("order") else {}
    return {"registrations": fields.get("registrations", "").split(), **order}


async def _transfers(visitor: Visitor, file: str) -> list[dict[str, Any]]:
    return list((await visitor.api.get(f"{_path(visitor)}/{quote(file)}/transfers"))["items"])


async def _chosen_transfer(visitor: Visitor, fields: Fields) -> dict[str, Any]:
    for transfer in await _transfers(visitor, fields["file"]) if fields.get("file") else ():
        if str(transfer["number"]) == fields.get("transfer"):
            return transfer
    raise Problem("not_found")


def _can_be_asked(refund: dict[str, Any]) -> bool:
    """A message goes to a registration's holder. Previous holders are asked in their refund mail."""
    lacks_account = refund["obstacle"] in ("no_account", "no_name", "own_account")
    return bool(refund["name"]) and lacks_account and not (refund["previous_holder"] or refund["unconfirmed"])


def _path(visitor: Visitor) -> str:
    """The path of the files in the API."""
    return f"/v1/events/{visitor.call.params['event']}/refund-files"
