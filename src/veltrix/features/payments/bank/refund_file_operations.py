"""API operations for refunds by bank transfer.

The organizer lists the refunds, creates a SEPA file from them, downloads it for the bank, and then marks it
as sent or discards it. Until then the file is "open". Payers can enter the account for their refund.

A file stores one entry per refunded registration. If a buyer booked three occurrences of a series together,
their three entries form a single bank transfer.
"""

from __future__ import annotations

from collections import Counter
from datetime import datetime
from typing import Annotated, Final
from zoneinfo import ZoneInfo

import msgspec
from msgspec import Meta

from veltrix.domain.events.event import Event
from veltrix.domain.money.currencies import SEPA_CURRENCY
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Refusal
from veltrix.features.events.operations import load_own_event
from veltrix.features.payments.bank.refund_account_store import BankAccount
from veltrix.features.payments.bank.refund_accounts import RefundAccounts, RefundDestination
from veltrix.features.payments.bank.refund_file_records import (
    FileState,
    PendingEntry,
    RefundFile,
    RefundFileEntry,
    RefundFileStore,
)
from veltrix.features.payments.bank.refund_files import RefundFiles
from veltrix.features.payments.bank.refund_list import (
    BankRefund,
    BankRefundList,
    RefundObstacle,
    find_obstacle,
)
from veltrix.features.payments.bank.sepa import (
    SepaCreditTransfer,
    SepaDebtorAccount,
    credit_transfers,
    is_sepa_name,
)
from veltrix.features.payments.bank.unconfirmed_refunds import UnconfirmedRefunds
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.formats.formatting.bank_accounts import parse_iban
from veltrix.formats.formatting.postal_addresses import PostalAddress
from veltrix.foundation.commands.buyers import find_buyer
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.payment_methods import IbanIn, is_sepa
from veltrix.foundation.schemas.registration_requests import check_line
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.foundation.web.operations import (
    CURSOR,
    LIMIT,
    ORGANIZER,
    PUBLIC,
    REGISTRATION_READ_ERRORS,
    BodySchema,
    Operation,
    QueryParam,
)
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, attachment
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

XML: Final = "application/xml"
_ORDER_PARAM: Final = QueryParam(
    "order",
    "For organizers: a previous holder's `order`, from the list of refunds. Default: the current holder.",
    {"type": "string", "maxLength": 64},
)


class BankAccountIn(msgspec.Struct, forbid_unknown_fields=True):
    """The account for a refund. It must be in a SEPA country."""

    account_holder: Annotated[str, Meta(min_length=1, max_length=70, examples=["Ada Example"])]
    iban: IbanIn


class BankAccountOut(msgspec.Struct):
    """A bank account."""

    account_holder: str
    iban: str


class RefundDestinationOut(msgspec.Struct):
    """A part of a refund, and the account that it goes to; null if that is not known. `file` is the refund
    file that has it. `outdated`: its account there no longer applies."""

    account: BankAccountOut | None
    amount_minor: int
    paid_from: list[BankAccountOut]  # the accounts that paid, if the refund goes to another one
    other_account: bool  # whether the refund goes to an account that is not known to have paid
    file: str | None
    outdated: bool


class RefundAccountOut(msgspec.Struct):
    """The account for a payer's refunds; null if it is not known. `refunds` lists the destination of each
    part of the refund due, starting with parts in a refund file. If there are several, `account` is that of
    the first."""

    account: BankAccountOut | None
    paid_from: list[BankAccountOut]  # the accounts that paid, if the refund goes to another one
    refunds: list[RefundDestinationOut]


class TransferRefund(msgspec.Struct):
    """A refund by bank transfer to one payer and account. `name` is the payer's; null if they were erased.
    `account` is null if it is not known yet. `file`: the refund is in this file, which is not marked as sent,
    of the event `file_event`. It is one transfer for `date_count` dates that were booked together.
    `unconfirmed`: it may have been sent before a backup was restored, and goes into no file."""

    registration: str
    name: str | None
    amount_minor: int
    currency: str
    account: BankAccountOut | None
    file: str | None
    file_event: str | None
    date_count: int
    order: str  # the id of the payer's order
    previous_holder: bool  # whether the payer has since transferred the tickets to somebody else
    unknown_payer: bool  # if true, `name` and `order` are those of the current ticket holder
    other_account: bool  # whether the refund goes to an account that is not known to have paid
    paid_from: list[BankAccountOut]  # the accounts that paid, if the refund goes to another one
    unconfirmed: bool
    obstacle: RefundObstacle | None  # why the refund cannot go into a file


class TransferRefundPage(msgspec.Struct):
    """A page of refunds, by arrival."""

    items: list[TransferRefund]
    next_cursor: str | None


class RefundFileBody(msgspec.Struct, forbid_unknown_fields=True):
    """Create a refund file."""


class RefundFileOut(msgspec.Struct):
    """A file for the bank. `refused` are registrations in a sent file whose money had been refunded in
    another way: these people were paid twice. `outdated` are those in an open file whose bank transfer must
    not be sent any more. `unconfirmed`: it is older than a restore, so the bank may have it already."""

    id: str
    state: FileState
    people: int
    amount_minor: int
    currency: str
    created_at: str
    sent_at: str | None
    refused: list[str]
    outdated: list[str]
    unconfirmed: bool


class FileTransfer(msgspec.Struct):
    """A bank transfer as it is in a file. `account` is null if the payer was erased. `outdated`: it must not
    be sent any more. `returned`: the bank has sent it back."""

    number: int
    registration: str
    account: BankAccountOut | None
    amount_minor: int
    currency: str
    outdated: bool
    returned: bool


class FileTransferList(msgspec.Struct):
    """The bank transfers of a file."""

    items: list[FileTransfer]
    next_cursor: str | None = None


class ReturnedBody(msgspec.Struct, forbid_unknown_fields=True):
    """The `number` of the bank transfer that was returned."""

    transfer: Annotated[int, Meta(ge=1, examples=[1])]


class RefundFileList(msgspec.Struct):
    """The files of an event, the newest first."""

    items: list[RefundFileOut]
    next_cursor: str | None = None


class RefundFileOperations:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        event_cache: EventCache,
        accounts: RefundAccounts,
        refunds: BankRefundList,
        store: RefundFileStore,
        files: RefundFiles,
        unconfirmed: UnconfirmedRefunds,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._event_cache = event_cache
        self._accounts = accounts
        self._refunds = refunds
        self._store = store
        self._files = files
        self._unconfirmed = unconfirmed

    @Operation(
        "GET",
        "/v1/events/{event}/transfer-refunds",
        "listTransferRefunds",
        "List the refunds by bank transfer",
        ORGANIZER,
        "Refunds due in euros for bank transfer orders and payments, by payer and account. Undecided "
        "refunds are not listed. Dates that were booked together have one refund, which is listed for each "
        "date and included in one file.",
        scope=Scope.READ,
        query=(CURSOR, LIMIT),
        masks_ibans=True,
        returns="A page of refunds",
        problems=("unknown_event", "bad_cursor"),
    )
    async def list_refunds(self, key: ApiKey, query: Query, event: Event) -> TransferRefundPage:
        after = parse_cursor(query, "transfer-refunds", event.id, int)
        refunds, next_after = await self._refunds.page(
            event, key.can_access_event, -1 if after is None else after, page_size(query)
        )
        cursor = None if next_after is None else encode_cursor("transfer-refunds", event.id, next_after)
        return TransferRefundPage([_refund_out(refund) for refund in refunds], cursor)

    @Operation(
        "GET",
        "/v1/registrations/{ref}/refund-account",
        "getRefundAccount",
        "Read the bank account for refunds",
        ORGANIZER,
        "The account that the payer entered, or else the one that their payment came from.",
        scope=Scope.READ,
        query=(_ORDER_PARAM,),
        masks_ibans=True,
        returns="The account",
        problems=(*REGISTRATION_READ_ERRORS, "organizers_only", "not_found"),
    )
    async def read_account(self, query: Query, access: RegistrationAccess) -> RefundAccountOut:
        order = query.get("order", "")
        view = await self._accounts.view(access.registration, order)
        account = None if view.account is None else _account_out(view.account)
        destinations = [_destination_out(destination) for destination in view.destinations]
        paid_from = destinations[0].paid_from if destinations else []
        return RefundAccountOut(account, paid_from, destinations if view.is_needed else [])

    @Operation(
        "PUT",
        "/v1/registrations/{ref}/refund-account",
        "saveRefundAccount",
        "Set the bank account for refunds",
        PUBLIC,
        "Applies to this person's bank transfers for all dates of their order. The account is removed when "
        "their e-mail address is corrected. It cannot be changed while the refund is in a refund file.",
        scope=Scope.WRITE,
        open_to=Audience.CONTACT | Audience.FORMER_HOLDER,
        query=(_ORDER_PARAM,),
        example={"account_holder": "Ada Example", "iban": "DE89 3704 0044 0532 0130 00"},
        problems=(
            *REGISTRATION_READ_ERRORS,
            "person_erased",
            "refund_in_file",
            "organizers_only",
            "not_found",
        ),
    )
    async def save_account(self, query: Query, body: BankAccountIn, access: RegistrationAccess) -> None:
        order = query.get("order", "")
        # A caller with a link is a buyer, who may set only the account of their own order.
        if order and access.link is not None:
            raise Problem("organizers_only")
        account = parse_bank_account(body.account_holder, body.iban)
        await self._accounts.enter(
            access.registration, account, order or access.order, by_organizer=access.link is None
        )

    @Operation(
        "POST",
        "/v1/events/{event}/refund-files",
        "makeRefundFile",
        "Create a refund file",
        ORGANIZER,
        "A SEPA credit transfer (pain.001.001.09) with the listed refunds that have no `obstacle` and are "
        "in no other file. The amounts are reserved until the file is sent or discarded. The file never "
        "changes, and can be downloaded repeatedly.",
        scope=Scope.WRITE,
        replay="_replay_file",
        example={},
        body_required=False,
        returns="The file",
        problems=("unknown_event", "no_bank_account", "no_refund_by_file", "refunds_unconfirmed"),
    )
    async def create_file(
        self, request: HttpRequest, key: ApiKey, _body: RefundFileBody, event: Event
    ) -> RefundFileOut:
        # Fail early if the event has no bank account to pay from.
        _debtor_account(event)
        record = await self._files.create(event, key.can_access_event, request.derive_bytes("file", 8))
        if record is None:
            raise Problem("no_refund_by_file")
        # Remember the file's id, so that `_replay_file` can answer an idempotent retry.
        request.result = record.id
        return _file_out(record, outdated=[])

    async def _replay_file(self, request: HttpRequest) -> RefundFileOut:
        request.params = {"file": request.result, **request.params}
        event = (await load_own_event(self._event_cache, request)).event
        return _file_out(await self._find_file(event, request), outdated=[])

    @Operation(
        "GET",
        "/v1/events/{event}/refund-files",
        "listRefundFiles",
        "List refund files",
        ORGANIZER,
        scope=Scope.READ,
        returns="The files",
        problems=("unknown_event",),
    )
    async def list_files(self, event: Event) -> RefundFileList:
        files = []
        for record in await self._store.list_for_event(event):
            transfers = await self._transfers(record) if record.value.state is FileState.OPEN else []
            outdated = dict.fromkeys(transfer.registration for transfer in transfers if transfer.outdated)
            unconfirmed = await self._unconfirmed.is_file_unconfirmed(record)
            files.append(_file_out(record, list(outdated), unconfirmed=unconfirmed))
        return RefundFileList(files)

    @Operation(
        "GET",
        "/v1/events/{event}/refund-files/{file}/transfers",
        "listRefundFileTransfers",
        "List the bank transfers in a refund file",
        ORGANIZER,
        scope=Scope.READ,
        masks_ibans=True,
        returns="The bank transfers",
        problems=("unknown_event", "not_found"),
    )
    async def list_transfers(self, request: HttpRequest, event: Event) -> FileTransferList:
        return FileTransferList(await self._transfers(await self._find_file(event, request)))

    @Operation(
        "POST",
        "/v1/events/{event}/refund-files/{file}/returned",
        "markRefundReturned",
        "Mark a refund as returned by the bank",
        ORGANIZER,
        "The refund is due again, and the payer is notified. Repeating it changes nothing.",
        scope=Scope.WRITE,
        replay="_replay_return",
        example={"transfer": 1},
        returns="The bank transfer",
        problems=("unknown_event", "not_found", Refusal.PAYMENT_REFUSED, "upgrade_in_progress"),
    )
    async def mark_returned(self, request: HttpRequest, body: ReturnedBody, event: Event) -> FileTransfer:
        record = await self._files.mark_returned(await self._find_file(event, request), body.transfer)
        return (await self._transfers(record))[body.transfer - 1]

    async def _replay_return(self, request: HttpRequest, body: ReturnedBody, event: Event) -> FileTransfer:
        return (await self._transfers(await self._find_file(event, request)))[body.transfer - 1]

    @Operation(
        "GET",
        "/v1/events/{event}/refund-files/{file}",
        "getRefundFile",
        "Download a refund file",
        ORGANIZER,
        "Available until the file is marked as sent.",
        scope=Scope.WRITE,
        answers={200: BodySchema(None, XML, "The file")},
        problems=(
            "unknown_event",
            "not_found",
            "no_bank_account",
            "refund_file_closed",
            "refund_file_outdated",
            "refunds_unconfirmed",
        ),
    )
    async def download(self, request: HttpRequest, event: Event) -> HttpResponse:
        record = await self._files.resume(await self._find_file(event, request))
        if record.value.state is not FileState.OPEN:
            raise Problem("refund_file_closed")
        if await self._unconfirmed.is_file_unconfirmed(record):
            raise Problem("refunds_unconfirmed")
        debtor = _debtor_account(event, await self._refunds.addresses.postal_address(event.organizer))
        transfers = await self._sepa_transfers(record, event.spec.title.best(""))
        now = datetime.fromtimestamp(self._clock.now_ms() / 1000, ZoneInfo(event.spec.time_zone))
        headers = [attachment(f"{record.id}.xml"), (b"cache-control", b"no-store")]
        return HttpResponse(200, credit_transfers(record.id, debtor, transfers, now), headers, XML.encode())

    @Operation(
        "POST",
        "/v1/events/{event}/refund-files/{file}/sent",
        "markRefundFileSent",
        "Mark a refund file as sent",
        ORGANIZER,
        "Records all its refunds, also `outdated` ones, and notifies the payers. Repeating it changes"
        " nothing.",
        scope=Scope.WRITE,
        replay="_replay_file",
        returns="The file",
        problems=("unknown_event", "not_found", "refund_file_closed", "upgrade_in_progress"),
    )
    async def mark_sent(self, request: HttpRequest, event: Event) -> RefundFileOut:
        return _file_out(await self._files.mark_sent(await self._find_file(event, request)), outdated=[])

    @Operation(
        "DELETE",
        "/v1/events/{event}/refund-files/{file}",
        "discardRefundFile",
        "Discard a refund file",
        ORGANIZER,
        "Use this only if the file was not submitted to the bank. Its refunds are due again.",
        scope=Scope.WRITE,
        problems=("unknown_event", "not_found", "refund_file_closed"),
    )
    async def discard(self, request: HttpRequest, event: Event) -> None:
        await self._files.discard(await self._find_file(event, request))

    async def _find_file(self, event: Event, request: HttpRequest) -> Record[RefundFile]:
        """Load the file in the request's path, if the API key may access all its events. Raises `Problem`."""
        record = await self._store.get(event, request.params["file"])
        if record is None or not all(
            request.organizer_key.can_access_event(entry.event)
            for entry in record.value.entries
            if entry.event
        ):
            raise Problem("not_found")
        return record

    async def _transfers(self, record: Record[RefundFile]) -> list[FileTransfer]:
        entries_by_transfer = record.value.transfers()
        is_open = record.value.state is FileState.OPEN
        accounts = await self._accounts.accounts_in_files(
            [PendingEntry(record, group[0]) for group in entries_by_transfer]
        )
        event = (await self._event_cache.find(record.document.event)).event
        address = await self._refunds.addresses.postal_address(event.organizer)
        return [
            FileTransfer(
                number=number,
                registration=entries[0].listed or entries[0].registration,
                account=None if account is None else _account_out(account),
                amount_minor=sum(entry.amount_minor for entry in entries),
                currency=SEPA_CURRENCY,
                outdated=is_open and await self._is_outdated(event, address, record, entries, account),
                returned=entries[0].returned,
            )
            for number, (entries, account) in enumerate(zip(entries_by_transfer, accounts, strict=True), 1)
        ]

    async def _is_outdated(
        self,
        event: Event,
        address: PostalAddress | None,
        record: Record[RefundFile],
        entries: list[RefundFileEntry],
        account: BankAccount | None,
    ) -> bool:
        """Whether a bank transfer in an open file must no longer be sent, because its account is erased or
        unusable, or the refund is no longer owed.
        """
        # `account` is that of the first entry. Another entry's account is None if its payer was erased.
        other_accounts = await self._accounts.accounts_in_files(
            [PendingEntry(record, entry) for entry in entries[1:]]
        )
        if account is None or None in other_accounts or find_obstacle(event, account, address):
            return True
        # A stored entry may have the organizer's own account, taken from a statement as the payer's.
        is_from_statement = not entries[0].account.entered
        if is_from_statement and account.iban in await self._accounts.organizer_accounts.ibans(event):
            return True
        for entry in entries:
            is_still_owed = await self._files.is_still_owed(record.id, entry)
            if not is_still_owed or await self._accounts.is_account_outdated(entry):
                return True
        return False

    async def _sepa_transfers(self, record: Record[RefundFile], title: str) -> list[SepaCreditTransfer]:
        """Return the file's SEPA transfers. Raises `Problem` if any of them is outdated."""
        transfers = []
        reference_counts = Counter[str]()
        for transfer, entries in zip(await self._transfers(record), record.value.transfers(), strict=True):
            if (account := transfer.account) is None or transfer.outdated:
                raise Problem("refund_file_outdated")
            reference = await self._payers_reference(transfer.registration, entries[0].payer)
            # References must be unique within a file, so repeated ones get the suffixes "-2", "-3" and so on.
            reference_counts[reference] += 1
            unique_reference = (
                reference
                if reference_counts[reference] == 1
                else f"{reference}-{reference_counts[reference]}"
            )
            transfers.append(
                SepaCreditTransfer(
                    name=account.account_holder,
                    iban=account.iban,
                    cents=transfer.amount_minor,
                    reference=unique_reference,
                    text=f"{reference} {title}",
                )
            )
        return transfers

    async def _payers_reference(self, registration_id: str, payer: str) -> str:
        """Return the payment reference that the payer was given, even if the ticket was transferred since."""
        registration = await self._registration(registration_id)
        buyer = await find_buyer(self._queries, registration, payer)
        return payment_reference(registration if buyer is None else buyer.registration, payer)

    async def _registration(self, registration_id: str) -> Registration:
        registration = await self._queries.registration(registration_id, deleted=True)
        assert registration is not None, "registrations are never removed"
        return registration


def parse_bank_account(holder: str, iban: str) -> BankAccount:
    """Validate an account as it was typed. Raises `Problem`."""
    parsed_iban = parse_iban(iban) or ""
    faults = list(check_line("/account_holder", holder))
    if not faults and not is_sepa_name(holder):
        faults.append(FieldFault("/account_holder", "no_account_holder"))
    if not parsed_iban:
        faults.append(FieldFault("/iban", "no_iban"))
    elif not is_sepa(parsed_iban):
        faults.append(FieldFault("/iban", "no_sepa_iban"))
    if faults:
        raise invalid_body(*faults)
    return BankAccount(holder.strip(), parsed_iban)


def _debtor_account(event: Event, address: PostalAddress | None = None) -> SepaDebtorAccount:
    """Return the organizer's account, which refunds are sent from. Raises `Problem`."""
    terms = event.spec.payment
    if terms is None or terms.transfer is None:
        raise Problem("no_bank_account")
    return SepaDebtorAccount(terms.transfer.account_holder, terms.transfer.iban, terms.transfer.bic, address)


def _account_out(account: BankAccount) -> BankAccountOut:
    return BankAccountOut(account.holder, account.iban)


def _refund_out(refund: BankRefund) -> TransferRefund:
    # Parts are grouped into a transfer by payer, account and file, so the first stands for all.
    part = refund.parts[0]
    return TransferRefund(
        registration=refund.registration.id,
        name=None if part.payer.person is None else part.payer.person.name,
        amount_minor=refund.amount_minor,
        currency=SEPA_CURRENCY,
        account=None if part.account is None else _account_out(part.account),
        file=None if part.pending is None else part.pending.file.id,
        file_event=None if part.pending is None else part.pending.file.document.event,
        date_count=len({other.occurrence.registration.id for other in refund.parts}),
        order=part.payer.contact.order,
        previous_holder=part.is_for_previous_holder,
        unknown_payer=refund.has_unknown_payer,
        other_account=refund.is_to_other_account,
        paid_from=[_account_out(account) for account in refund.paid_from],
        unconfirmed=refund.is_unconfirmed,
        obstacle=refund.obstacle,
    )


def _destination_out(destination: RefundDestination) -> RefundDestinationOut:
    return RefundDestinationOut(
        account=None if destination.account is None else _account_out(destination.account),
        amount_minor=destination.amount_minor,
        paid_from=[_account_out(account) for account in destination.paid_from],
        other_account=destination.is_other_account,
        file=destination.file or None,
        outdated=destination.is_outdated,
    )


def _file_out(record: Record[RefundFile], outdated: list[str], *, unconfirmed: bool = False) -> RefundFileOut:
    file = record.value
    return RefundFileOut(
        id=record.id,
        state=file.state,
        people=len(file.transfers()),
        amount_minor=file.amount_minor,
        currency=SEPA_CURRENCY,
        created_at=format_timestamp(record.document.created_ms),
        sent_at=format_timestamp(file.sent_ms) if file.sent_ms else None,
        refused=[entry.registration for entry in file.entries if entry.refused],
        outdated=outdated,
        unconfirmed=unconfirmed,
    )
