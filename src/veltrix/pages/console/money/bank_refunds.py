"""The page for refunds by bank transfer.

It lists the refunds that are owed. The organizer collects them in a transfer file, uploads the file to their
bank, and then marks it as sent. A refund with an `obstacle`, such as an unknown account, stays out of files.

Restoring a backup loses the record of what was sent after the backup. So that nobody is paid twice, the
affected refunds and files are `unconfirmed` until the organizer says whether they had been sent.
"""

from __future__ import annotations

from typing import Any, Final
from urllib.parse import quote

from veltrix.features.payments.bank.refund_file_operations import (
    FileTransfer,
    FileTransferList,
    RefundFileList,
    RefundFileOut,
    TransferRefund,
    TransferRefundPage,
)
from veltrix.features.payments.bank.restore_operations import RestoreTasks
from veltrix.formats.formatting.formats import written_languages
from veltrix.formats.texts import as_message_template, texts
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.events import read_event
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.ports.access import Scope

_PAGE_SIZE: Final = 100
_ACTIONS_TO_CONFIRM: Final = (
    "sent",  # a transfer file was uploaded to the bank
    "discard",  # a transfer file will not be used
    "ask",  # mail people a request for their bank details
    "returned",  # the bank could not deliver one transfer of a sent file
    "were_sent",  # unconfirmed refunds had been sent before the restore
    "were_not_sent",
)


class BankRefundPages(PageGroup):
    @console_page("GET", "/events/{event}/payments/refunds", "bankRefunds", Scope.READ)
    async def show(self, visitor: Visitor) -> HttpResponse:
        return await _page(visitor)

    @console_page("GET", "/events/{event}/payments/refunds/{file}", "bankRefundFile", Scope.WRITE)
    async def file(self, visitor: Visitor) -> Sendable:
        return await visitor.api.send(
            "GET", f"{_files_path(visitor)}/{quote(visitor.request.params['file'])}"
        )

    @console_form("/events/{event}/payments/refunds", "changeBankRefunds", Scope.WRITE)
    async def change(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Create or discard a transfer file, mark refunds as sent or returned, or request bank details."""
        action = fields.get("action", "")
        event = await read_event(visitor)
        with on_problem(_page, visitor):
            if action in _ACTIONS_TO_CONFIRM and not has_confirmed(fields):
                confirmation_name, recipient_count, amount = await _confirmation_details(visitor, fields)
                return ask_confirmation(
                    visitor, event, fields, confirmation_name, recipient_count, money=amount
                )
            if action == "make":
                await visitor.api.post(_files_path(visitor), {})
            elif action == "sent":
                await visitor.api.post(f"{_files_path(visitor)}/{quote(fields.get('file', ''))}/sent")
            elif action == "returned":
                body = {"transfer": (await _chosen_transfer(visitor, fields)).number}
                await visitor.api.post(f"{_files_path(visitor)}/{quote(fields['file'])}/returned", body)
            elif action == "discard":
                await visitor.api.delete(f"{_files_path(visitor)}/{quote(fields.get('file', ''))}")
            elif action == "ask":
                await _ask_for_accounts(visitor)
            elif action in ("were_sent", "were_not_sent"):
                path = f"{_event_path(visitor)}/transfer-refunds/confirm"
                await visitor.api.post(path, {"sent": action == "were_sent", **_selection(fields)})
            else:
                raise Problem("not_found")
        return visitor.redirect(visitor.request.scope["path"], "saved")


async def _confirmation_details(visitor: Visitor, fields: Fields) -> tuple[str, int, str]:
    """Return the confirmation's name, the number of mail recipients and the amount involved."""
    action = fields["action"]
    if action == "ask":
        return "ask_accounts", len(await _registrations_without_account(visitor)), ""
    if action in ("were_sent", "were_not_sent"):
        return f"refunds_{action}", 0, fields.get("money", "")
    if action == "returned":
        transfer = await _chosen_transfer(visitor, fields)
        return "refund_returned", 1, visitor.fmt.money(transfer.amount_minor, transfer.currency)
    chosen_file = next((file for file in await _files(visitor) if file.id == fields.get("file")), None)
    if chosen_file is None:
        raise Problem("not_found")
    amount = visitor.fmt.money(chosen_file.amount_minor, chosen_file.currency)
    if action == "discard":
        return "discard_refunds", 0, amount
    if chosen_file.unconfirmed:
        return "refunds_were_sent", 0, amount
    # A file is outdated if some of its transfers must no longer be sent.
    return "outdated_refunds_sent" if chosen_file.outdated else "refunds_sent", chosen_file.people, amount


async def _registrations_without_account(visitor: Visitor) -> list[str]:
    """Return the ids of the registrations to ask for bank details, from the first page of refunds."""
    refunds = (await _refunds(visitor)).items
    return list(dict.fromkeys(refund.registration for refund in refunds if _can_be_asked(refund)))


async def _ask_for_accounts(visitor: Visitor) -> None:
    """Mail people a request to enter their bank account on their order page."""
    event = await read_event(visitor)
    localized = {
        language: {
            name: as_message_template(text)
            for name, text in texts(language, "console")["account_request"].items()
        }
        for language in written_languages(visitor.offered_languages, event.languages)
    }
    registration_ids = ",".join(await _registrations_without_account(visitor))
    message = {
        "to": {"registrations": registration_ids},
        "texts": localized,
        "guests": False,
        "send": {"when": "now"},
    }
    await visitor.api.post(f"{_event_path(visitor)}/messages", message)


async def _page(visitor: Visitor, problem: Problem | None = None) -> HttpResponse:
    """Render the refunds and files, or the transfers of the sent file that the `file` parameter names."""
    event = await read_event(visitor)
    query = visitor.query
    files = await _files(visitor)
    for file in files:
        if file.id == query.get("file") and file.state == "sent":
            transfers = await _transfers(visitor, file.id)
            return visitor.page("refund_file.html", problem, event=event, file=file, transfers=transfers)
    refund_page = await _refunds(visitor, query.get("cursor", ""))
    unconfirmed = [refund for refund in refund_page.items if refund.unconfirmed and not refund.file]
    unsent_files = [file for file in files if file.state != "sent"]
    backup_time = ""
    if unconfirmed or any(file.unconfirmed for file in files):
        tasks = await visitor.api.read(RestoreTasks, f"{_event_path(visitor)}/restore-tasks")
        backup_time = visitor.fmt.when(tasks.backup_at or 0, event.time_zone, short=True)
    return visitor.page(
        "bank_refunds.html",
        problem,
        event=event,
        refunds=[refund for refund in refund_page.items if refund not in unconfirmed],
        next_cursor=refund_page.next_cursor,
        can_make_file=any(
            not (refund.obstacle or refund.file or refund.unconfirmed) for refund in refund_page.items
        ),
        can_ask=any(map(_can_be_asked, refund_page.items)),
        unconfirmed=unconfirmed,
        since=backup_time,
        unsent_files=unsent_files,
        sent_files=[file for file in files if file.state == "sent"],
        outdated={
            file.id: [transfer for transfer in await _transfers(visitor, file.id) if transfer.outdated]
            for file in unsent_files
            if file.outdated
        },
    )


def _selection(fields: Fields) -> dict[str, Any]:
    """Return the request fields that select only the refunds the page showed, as more may be owed by now.

    A registration has several payers if its ticket changed hands. `order` identifies one of them.
    """
    payer_filter = {"order": fields["order"]} if fields.get("order") else {}
    return {"registrations": fields.get("registrations", "").split(), **payer_filter}


async def _refunds(visitor: Visitor, cursor: str = "") -> TransferRefundPage:
    path = f"{_event_path(visitor)}/transfer-refunds"
    return await visitor.api.read(TransferRefundPage, path, cursor=cursor, limit=_PAGE_SIZE)


async def _files(visitor: Visitor) -> list[RefundFileOut]:
    return (await visitor.api.read(RefundFileList, _files_path(visitor))).items


async def _transfers(visitor: Visitor, file: str) -> list[FileTransfer]:
    return (await visitor.api.read(FileTransferList, f"{_files_path(visitor)}/{quote(file)}/transfers")).items


async def _chosen_transfer(visitor: Visitor, fields: Fields) -> FileTransfer:
    if not fields.get("file"):
        raise Problem("not_found")
    for transfer in await _transfers(visitor, fields["file"]):
        if str(transfer.number) == fields.get("transfer"):
            return transfer
    raise Problem("not_found")


def _can_be_asked(refund: TransferRefund) -> bool:
    """Whether a message to the current ticket holder can obtain the missing bank details.

    A refund has no name if the payer's data was erased. A payer who has passed the ticket on
    (`previous_holder`) is asked in the refund mail instead.
    """
    lacks_account = refund.obstacle in ("no_account", "no_name", "own_account")
    return bool(refund.name) and lacks_account and not (refund.previous_holder or refund.unconfirmed)


def _event_path(visitor: Visitor) -> str:
    return f"/v1/events/{visitor.event_id}"


def _files_path(visitor: Visitor) -> str:
    return f"{_event_path(visitor)}/refund-files"
