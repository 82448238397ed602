"""API operations for refunds by bank transfer: list the refunds due, store the recipients' bank accounts, and
manage the SEPA files that the organizer uploads to the bank."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from copy import deepcopy
from datetime import datetime
from typing import Annotated, Final
from zoneinfo import ZoneInfo

import msgspec
from msgspec import Meta

from veltrix.commands.booked_occurrences import BookedOccurrence
from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter
from veltrix.domain.commands import RecordPayment
from veltrix.domain.identifiers import command_id
from veltrix.domain.money.bank_refunds import CURRENCY, owed_by_transfer
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.outcomes import Outcome
from veltrix.domain.registration import MoneySource, Registration
from veltrix.domain.rules_versions import MONEY_SOURCES
from veltrix.events.operations import load_own_event
from veltrix.payments.bank.refund_files import FileState, RefundFile, RefundFileEntry, RefundFileStore
from veltrix.payments.bank.sepa import SepaCreditTransfer, SepaDebtorAccount, credit_transfers
from veltrix.payments.bank.statement_recording import decided
from veltrix.ports.access import Scope
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault
from veltrix.records.refund_accounts import BankAccount
from veltrix.records.store import Record
from veltrix.registrations.actions import RegistrationOperations
from veltrix.schemas.payment_methods import is_iban, is_sepa
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.schemas.registration_requests import check_line
from veltrix.schemas.registration_responses import format_timestamp
from veltrix.series.bookings.mails import BookingMails
from veltrix.web.authorization import Audience
from veltrix.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.web.operations import (
    BY_REF,
    CURSOR,
    LIMIT,
    ORGANIZER,
    PUBLIC,
    BodySchema,
    Operation,
)
from veltrix.web.problems import FieldFault, Problem, invalid_body
from veltrix.web.requests import HttpRequest, HttpResponse, json_response

XML: Final = "application/xml"
_AT_ONCE: Final = 64
_CLOSED: Final = (FileState.SENT, FileState.DISCARDED)


class BankAccountIn(msgspec.Struct, forbid_unknown_fields=True):
    """The account to which money goes back. It must be in a country of SEPA."""

    account_holder: Annotated[str, Meta(min_length=1, max_length=70, examples=["Ada Example"])]
    iban: Annotated[str, Meta(min_length=15, max_length=42, examples=["DE89 3704 0044 0532 0130 00"])]


class BankAccountOut(msgspec.Struct):
    """The account to which money goes back."""

    account_holder: str
    iban: str


class RefundAccountOut(msgspec.Struct):
    """The account of one registration; null if it is not known."""

    account: BankAccountOut | None


class TransferRefund(msgspec.Struct):
    """Money that should go back by bank transfer. `name` is null if the person was erased, and `account` if
    it is not known yet. `file`: the refund is in this file, which is not marked as sent, of the event
    `file_event`. It is one transfer for `date_count` dates that were booked together."""

    registration: str
    name: str | None
    amount_minor: int
    currency: str
    account: BankAccountOut | None
    file: str | None
    file_event: str | None
    date_count: int


class TransferRefundPage(msgspec.Struct):
    """A page of refunds, by arrival."""

    items: list[TransferRefund]
    next_cursor: str | None


class RefundFileBody(msgspec.Struct, forbid_unknown_fields=True):
    """Make a file."""


class RefundFileOut(msgspec.Struct):
    """A file for the bank. `refused` are registrations in a sent file whose money had gone back otherwise:
    these people were paid twice."""

    id: str
    state: FileState
    people: int
    amount_minor: int
    currency: str
    created_at: str
    sent_at: str | None
    refused: list[str]


class RefundFileList(msgspec.Struct):
    """The files of an event, the newest first."""

    items: list[RefundFileOut]


_account = msgspec.json.Decoder(BankAccountIn)
_make = msgspec.json.Decoder(RefundFileBody)
_FILE: Final = {200: BodySchema(RefundFileOut, meaning="The file")}


class RefundFileOperations:
    """Handlers of refunds by bank transfer."""

    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        clock: Clock,
        settings: LiveSettings,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        refund_files: RefundFileStore,
        registrations: RegistrationOperations,
        mails: BookingMails | None,
    ) -> None:
        self._mails = mails
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._settings = settings
        self._event_cache = event_cache
        self._submitter = submitter
        self._registrations = registrations
        self._files = refund_files

    @Operation(
        "GET",
        "/v1/events/{event}/transfer-refunds",
        "listTransferRefunds",
        "List the money that should go back by bank transfer",
        ORGANIZER,
        "Euros that came by transfer and paid for nothing, or no longer. Dates that were booked together"
        " have one sum, which is listed with each of them, and gets into one file.",
        scope=Scope.READ,
        query=(CURSOR, LIMIT),
        answers={200: BodySchema(TransferRefundPage, meaning="A page of refunds")},
        problems=("unknown_event", "bad_cursor"),
    )
    async def owed(self, request: HttpRequest) -> HttpResponse:
        """Who is owed money, and the accounts that are known."""
        query = request.query("cursor", "limit")
        event = (await load_own_event(self._event_cache, request)).event
        after = parse_cursor(query, "transfer-refunds", event.id, int)
        found, following = await self._files.owed(
            event, request.organizer_key.sees, -1 if after is None else after, page_size(query)
        )
        opened = await decrypt_registrations(self._vault, [each.registration for each in found])
        items = [
            TransferRefund(
                each.registration.id,
                None if data.person is None else data.person.name,
                each.amount_minor,
                CURRENCY,
                _account_out(each.account),
                None if each.waiting is None else each.waiting.file,
                None if each.waiting is None else each.waiting.event,
                len(each.entries),
            )
            for each, data in zip(found, opened, strict=True)
        ]
        cursor = None if following is None else encode_cursor("transfer-refunds", event.id, following)
        return json_response(TransferRefundPage(items, cursor))

    @Operation(
        "GET",
        "/v1/registrations/{ref}/refund-account",
        "getRefundAccount",
        "Read to which bank account money goes back",
        ORGANIZER,
        "As the person entered it, or the bank named it with their payment.",
        scope=Scope.READ,
        answers={200: BodySchema(RefundAccountOut, meaning="The account")},
        problems=(*BY_REF, "organizers_only"),
    )
    async def account(self, request: HttpRequest) -> HttpResponse:
        """Somebody's account."""
        request.query()
        subject = await self._registrations.resolve(request)
        found, _ = await self._files.account(subject.entry.event, subject.registration)
        return json_response(RefundAccountOut(_account_out(found)))

    @Operation(
        "PUT",
        "/v1/registrations/{ref}/refund-account",
        "saveRefundAccount",
        "Say to which bank account money goes back",
        PUBLIC,
        "For what was paid by bank transfer. Not while the refund is in a file for the bank.",
        scope=Scope.WRITE,
        open_to=Audience.CONTACT,
        body=(
            BodySchema(
                BankAccountIn,
                example={"account_holder": "Ada Example", "iban": "DE89 3704 0044 0532 0130 00"},
            ),
        ),
        answers={204: None},
        problems=(*BY_REF, "person_erased", "refund_in_file"),
    )
    async def save_account(self, request: HttpRequest) -> HttpResponse:
        """Store somebody's account."""
        body = await request.json(_account, self._settings.current.body_max_bytes)
        subject = await self._registrations.resolve(request)
        account = account_of(body.account_holder, body.iban)
        await self._files.enter(subject.entry.event, subject.registration, account)
        return HttpResponse(204)

    @Operation(
        "POST",
        "/v1/events/{event}/refund-files",
        "makeRefundFile",
        "Make a file for the bank with refunds",
        ORGANIZER,
        "A SEPA credit transfer (pain.001.001.09) for everybody who is owed money that came by transfer,"
        " whose account is known, and who is in no other file. It is fixed: get it as often as you need it.",
        scope=Scope.WRITE,
        body=(BodySchema(RefundFileBody, example={}),),
        body_required=False,
        answers=_FILE,
        problems=("unknown_event", "no_bank_account", "no_refund_by_file"),
    )
    async def make(self, request: HttpRequest) -> HttpResponse:
        """Make a file."""
        await request.json(_make, self._settings.current.body_max_bytes, empty=b"{}")
        entry = await load_own_event(self._event_cache, request)
        _sender(entry)
        made = await self._files.make(entry.event, request.organizer_key.sees)
        if made is None:
            raise Problem("no_refund_by_file")
        return json_response(_file_out(made))

    @Operation(
        "GET",
        "/v1/events/{event}/refund-files",
        "listRefundFiles",
        "List the files with refunds",
        ORGANIZER,
        scope=Scope.READ,
        answers={200: BodySchema(RefundFileList, meaning="The files")},
        problems=("unknown_event",),
    )
    async def list(self, request: HttpRequest) -> HttpResponse:
        """The files of an event."""
        request.query()
        event = (await load_own_event(self._event_cache, request)).event
        return json_response(RefundFileList([_file_out(each) for each in await self._files.all(event)]))

    @Operation(
        "GET",
        "/v1/events/{event}/refund-files/{file}",
        "getRefundFile",
        "Get a file with refunds for the bank",
        ORGANIZER,
        "Not any more once it is marked as sent.",
        scope=Scope.WRITE,
        answers={200: BodySchema(None, XML, "The file")},
        problems=(
            "unknown_event",
            "not_found",
            "no_bank_account",
            "refund_file_closed",
            "refund_file_outdated",
        ),
    )
    async def get(self, request: HttpRequest) -> HttpResponse:
        """The file as the bank takes it."""
        request.query()
        entry = await load_own_event(self._event_cache, request)
        record, event = await self._found(entry, request), entry.event
        if record.value.state in _CLOSED:
            raise Problem("refund_file_closed")
        sender = _sender(entry)
        accounts = {each.registration: each.account for each in record.value.entries}
        events = {each.registration: each.event or event.id for each in record.value.entries}
        opened = await self._files.opened(events, accounts)
        title = event.spec.title.best("")
        transfers = [await self._transfer(*each, opened, title) for each in record.value.transfers().items()]
        now = datetime.fromtimestamp(self._clock.now_ms() / 1000, ZoneInfo(event.spec.time_zone))
        name = f'attachment; filename="{record.id}.xml"'
        headers = [(b"content-disposition", name.encode()), (b"cache-control", b"no-store")]
        return HttpResponse(200, credit_transfers(record.id, sender, transfers, now), headers, XML.encode())

    @Operation(
        "POST",
        "/v1/events/{event}/refund-files/{file}/sent",
        "markRefundFileSent",
        "Say that the bank has a file with refunds",
        ORGANIZER,
        "Records all its refunds, and tells people. Repeating it changes nothing.",
        scope=Scope.WRITE,
        answers=_FILE,
        problems=("unknown_event", "not_found", "refund_file_closed", "upgrade_in_progress"),
    )
    async def sent(self, request: HttpRequest) -> HttpResponse:
        """Record the refunds in a file."""
        entry = await load_own_event(self._event_cache, request)
        await self._submitter.rules.require(entry.partition, MONEY_SOURCES)
        record = await self._found(entry, request)
        if record.value.state is FileState.OPEN:
            record = await self._moved(record, FileState.SENDING)
        if record.value.state is FileState.DISCARDED:
            raise Problem("refund_file_closed")
        if record.value.state is FileState.SENDING:
            value, gate = deepcopy(record.value), asyncio.Semaphore(_AT_ONCE)

            async def recorded(refunds: Sequence[RefundFileEntry]) -> None:
                async with gate:
                    await self._record(request, record.id, refunds)

            await asyncio.gather(*map(recorded, value.transfers().values()))
            value.state, value.sent_ms = FileState.SENT, self._clock.now_ms()
            record = await self._files.change(record, value) or await self._found(entry, request)
        return json_response(_file_out(record))

    @Operation(
        "DELETE",
        "/v1/events/{event}/refund-files/{file}",
        "discardRefundFile",
        "Discard a file with refunds",
        ORGANIZER,
        "Only if the bank did not get it. The next file has these refunds again.",
        scope=Scope.WRITE,
        answers={204: None},
        problems=("unknown_event", "not_found", "refund_file_closed"),
    )
    async def discard(self, request: HttpRequest) -> HttpResponse:
        """Forget a file that was not sent."""
        record = await self._found(await load_own_event(self._event_cache, request), request)
        if record.value.state is not FileState.DISCARDED:
            if record.value.state is not FileState.OPEN:
                raise Problem("refund_file_closed")
            await self._moved(record, FileState.DISCARDED)
        return HttpResponse(204)

    async def _found(self, entry: CachedEvent, request: HttpRequest) -> Record[RefundFile]:
        found = await self._files.get(entry.event, request.params["file"])
        if found is None or not all(
            request.organizer_key.sees(each.event) for each in found.value.entries if each.event
        ):
            raise Problem("not_found")
        return found

    async def _moved(self, record: Record[RefundFile], state: FileState) -> Record[RefundFile]:
        """The file in another state. Raises `Problem` if somebody else decided about it at the same time."""
        changed = await self._files.change(record, msgspec.structs.replace(record.value, state=state))
        if changed is None:
            raise Problem("unavailable").retry_after(1)
        return changed

    async def _transfer(
        self, listed: str, entries: Sequence[RefundFileEntry], opened: dict[str, BankAccount], title: str
    ) -> SepaCreditTransfer:
        """A refund as the bank wants it. Raises `Problem` if it is not owed any more."""
        for entry in entries:
            owed = owed_by_transfer(await self._registration(entry.registration))
            if owed is None or owed.amount_minor < entry.amount_minor or entry.registration not in opened:
                raise Problem("refund_file_outdated")
        account, reference = (
            opened[entries[0].registration],
            payment_reference(await self._registration(listed)),
        )
        amount_minor = sum(each.amount_minor for each in entries)
        return SepaCreditTransfer(
            account.holder, account.iban, amount_minor, reference, f"{reference} {title}"
        )

    async def _record(self, request: HttpRequest, file: str, refunds: Sequence[RefundFileEntry]) -> None:
        """Record the refunds of one transfer, once, and note those whose money had gone back otherwise. One
        mail is about all."""
        organizer, told = request.organizer_key.organizer, len(refunds) > 1
        dates = list[BookedOccurrence]()
        for refund in refunds:
            found = await self._registration(refund.registration)
            entry = await self._event_cache.find(found.event)
            command = RecordPayment(
                found.id, found.person, -refund.amount_minor, refund.money or file, MoneySource.TRANSFER,
                told=told or msgspec.UNSET,
            )  # fmt: skip
            identity = command_id((organizer, "refund file", found.event, found.id, file))
            settled = await decided(self._clock, self._submitter.gateway, request, entry, identity, command)
            refund.refused = settled.decision.outcome is not Outcome.ACCEPTED
            dates.append(BookedOccurrence(found, entry.event))
        if told and self._mails is not None:
            dates.sort(key=lambda each: each.event.spec.starts_ms())
            sent_minor = sum(each.amount_minor for each in refunds)
            await self._mails.notify_refund(organizer, f"{file} {refunds[0].listed}", dates, sent_minor)

    async def _registration(self, registration: str) -> Registration:
        found = await self._queries.registration(registration)
        assert found is not None, "registrations stay"
        return found


def account_of(holder: str, iban: str) -> BankAccount:
    """An account as somebody typed it. Raises `Problem`."""
    plain = "".join(iban.split()).upper()
    faults = list(check_line("/account_holder", holder))
    if not is_iban(plain):
        faults.append(FieldFault("/iban", "no_iban"))
    elif not is_sepa(plain):
        faults.append(FieldFault("/iban", "no_sepa_iban"))
    if faults:
        raise invalid_body(*faults)
    return BankAccount(holder.strip(), plain)


def _sender(entry: CachedEvent) -> SepaDebtorAccount:
    """The account to which people pay, and from which their money goes back. Raises `Problem`."""
    terms = entry.event.spec.payment
    if terms is None or terms.transfer is None:
        raise Problem("no_bank_account")
    return SepaDebtorAccount(terms.transfer.account_holder, terms.transfer.iban, terms.transfer.bic)


def _account_out(account: BankAccount | None) -> BankAccountOut | None:
    return None if account is None else BankAccountOut(account.holder, account.iban)


def _file_out(record: Record[RefundFile]) -> RefundFileOut:
    value = record.value
    return RefundFileOut(
        record.id,
        value.state,
        len(value.transfers()),
        value.amount_minor,
        CURRENCY,
        format_timestamp(record.document.created_ms),
        format_timestamp(value.sent_ms) if value.sent_ms else None,
        [each.registration for each in value.entries if each.refused],
    )
