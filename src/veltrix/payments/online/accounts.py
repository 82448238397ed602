"""Organizers' accounts at payment providers: the API operations to manage them, and their lookup for
payments. Accounts are stored encrypted."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from enum import StrEnum
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.outcomes import Refusal
from veltrix.formatting.codes import parse_secret
from veltrix.payments.online.account_numbers import AccountNumbers, live_account_id
from veltrix.payments.online.records import TEST_SUFFIX
from veltrix.payments.online.test_mode_cleanup import TestModeCleanup
from veltrix.payments.online.test_mode_provider import PRACTICE
from veltrix.ports.access import Scope
from veltrix.ports.documents import Documents
from veltrix.ports.errors import OutcomeUnknown, PortError, Rejected, Unavailable
from veltrix.ports.payment_books import BookedProvider
from veltrix.ports.payment_provider import ProviderAccount
from veltrix.ports.payment_setup import Permission, is_permitted
from veltrix.ports.system import Clock, Entropy
from veltrix.records.cache import RecordCache
from veltrix.records.store import RecordStore
from veltrix.web.operations import ORGANIZER, Operation
from veltrix.web.problems import FieldFault, Problem, invalid_body
from veltrix.web.requests import HttpRequest

KIND: Final = "payment_account"
"""Of its records, which are always due: so `veltrix doctor` finds those of all organizers."""
_ID: Final = "account"
_FORGOTTEN: Final = "forgotten"
_UNREAD: Final = "unread"
"""Stands for an account that cannot be read now. The sale goes on."""
NOT_SET_UP: Final = "not_set_up"
"""The name of the text that says that nobody can pay online."""
_METHOD: Final = r"^[a-z][a-z0-9_]{1,30}$"


class SecretCheck(StrEnum):
    """The verification result of the last webhook about a payment since the signing secret was entered. Only
    the provider's own webhooks can show whether the secret is right."""

    NOT_CHECKED = "not_checked"
    ACCEPTED = "accepted"
    REFUSED = "refused"


class StoredProviderAccount(msgspec.Struct):
    """An account as it is stored, encrypted. `test`: nobody pays real money. `former` are the last accounts
    at other providers, and `replaced` all other earlier ones, for what was paid there. `number` tells live
    accounts at one provider apart."""

    provider: str
    secret: str
    notice_secret: str = ""
    methods: list[str] = []
    name: str = ""
    test: bool = False
    checked_ms: int = 0
    books_secret: str = ""
    former: dict[str, StoredProviderAccount] = {}
    notice_secret_check: SecretCheck = SecretCheck.NOT_CHECKED
    reads_disputes: bool = True
    reads_balance: bool = True
    number: int = 1
    replaced: list[StoredProviderAccount] = []

    @property
    def id(self) -> str:
        """What payments and the journal call the account. All test keys of a provider share one."""
        has_test_key = self.test and self.provider != PRACTICE
        return self.provider + TEST_SUFFIX if has_test_key else live_account_id(self.provider, self.number)

    @property
    def by_id(self) -> dict[str, StoredProviderAccount]:
        """This account and the earlier ones, the newest of each provider first."""
        return {account.id: account for account in (self, *self.former.values(), *self.replaced)}

    def shares_secret(self, other: StoredProviderAccount) -> bool:
        """Whether both have the same key, or read the same live balance."""
        has_same_token = self.has_payouts_token and self.books_secret == other.books_secret
        return self.secret == other.secret or (has_same_token and not self.test)

    def all_at(self, provider: str) -> list[StoredProviderAccount]:
        return [account for account in self.by_id.values() if account.provider == provider]

    def at(self, account_id: str) -> StoredProviderAccount:
        """The account with this id, or else the newest at its provider. Without any, the provider gets a key
        that it refuses, and not the key of another provider."""
        provider = account_id.partition("-")[0]
        return self.by_id.get(account_id) or next(
            iter(self.all_at(provider)), StoredProviderAccount(provider, _FORGOTTEN)
        )

    def succeed(self, previous: StoredProviderAccount) -> None:
        """Keep the keys of the previous account and its predecessors."""
        for account in previous.by_id.values():
            if account.id not in (self.id, PRACTICE):
                kept = msgspec.structs.replace(account, former={}, replaced=[])
                if account.provider not in (self.provider, *self.former):
                    self.former[account.provider] = kept
                elif len(self.replaced) < limits.ACCOUNTS_REPLACED_MAX:
                    self.replaced.append(kept)

    @property
    def opened(self) -> ProviderAccount:
        """The account as providers want it."""
        return ProviderAccount(self.secret, self.notice_secret, tuple(self.methods), self.books_secret)

    @property
    def is_balance_refused(self) -> bool:
        """Whether real books lack their statement, although a key or token for it was given."""
        return not (self.reads_balance or self.test) and (self.provider != "mollie" or self.has_payouts_token)

    @property
    def has_payouts_token(self) -> bool:
        return self.provider == "mollie" and bool(self.books_secret)


class AccountIn(msgspec.Struct, forbid_unknown_fields=True):
    """Your account at a payment provider. `secret` is an API key that may create and refund payments, and
    `notice_secret` the signing secret of the provider's webhook. `books_secret` reads payouts at Mollie: an
    access token of the organization. Omitted secrets are kept. `methods` are the payment methods, by the
    provider's names; without them, cards."""

    provider: Annotated[str, Meta(max_length=20, examples=["stripe"])]
    secret: Annotated[str, Meta(max_length=limits.PROVIDER_SECRET_MAX_CHARS)] = ""
    notice_secret: Annotated[str, Meta(max_length=limits.PROVIDER_SECRET_MAX_CHARS)] = ""
    books_secret: Annotated[str, Meta(max_length=limits.PROVIDER_SECRET_MAX_CHARS)] = ""
    methods: Annotated[
        list[Annotated[str, Meta(pattern=_METHOD)]], Meta(max_length=limits.PROVIDER_METHODS_MAX)
    ] = []


class AccountOut(msgspec.Struct):
    """Your account at a payment provider, without its secrets. `notice_url` is the URL for the provider's
    webhook. `practised` is how many registrations were paid in test mode; they are deleted when the account
    changes."""

    provider: str
    name: str
    test: bool
    methods: list[str]
    notice_url: str
    notice_secret_set: bool
    notice_secret_check: SecretCheck
    reads_disputes: bool
    reads_balance: bool
    practised: int | UnsetType = UNSET


@contextmanager
def _refused_as(pointer: str, fault: str) -> Iterator[None]:
    """Report the provider's refusal of a secret as a fault of its field."""
    try:
        yield
    except Rejected as error:
        raise invalid_body(FieldFault(pointer, fault, {"why": str(error)})) from None
    except (Unavailable, OutcomeUnknown) as error:
        raise Problem("payment_provider_unavailable").retry_after(limits.PROVIDER_RETRY_S) from error


class AccountStore:
    """The stored accounts, and the providers that they can be at."""

    def __init__(
        self,
        documents: Documents,
        clock: Clock,
        entropy: Entropy,
        signer: Signer,
        providers: Mapping[str, BookedProvider],
    ) -> None:
        self.providers = providers
        self.records = RecordStore(documents, signer, entropy, KIND, StoredProviderAccount)
        self.numbers = AccountNumbers(documents, signer, entropy)
        self.recent = RecordCache(
            self.records,
            clock,
            StoredProviderAccount("", ""),
            unread=StoredProviderAccount(_UNREAD, ""),
        )

    async def of(self, organizer: str) -> StoredProviderAccount | None:
        """The organizer's account, if they have one at a provider that this version knows."""
        found = await self.records.get(organizer, _ID)
        return None if found is None or found.value.provider not in self.providers else found.value

    async def record_check(self, organizer: str, account: StoredProviderAccount, check: SecretCheck) -> None:
        """Store what a webhook has shown about this account's signing secret, unless it was replaced."""
        if not account.notice_secret or account.notice_secret_check is check:
            return
        record = await self.records.get(organizer, _ID)
        if record is not None and record.value.notice_secret == account.notice_secret:
            await self.records.change(
                record, msgspec.structs.replace(record.value, notice_secret_check=check)
            )

    async def check_permissions(self, organizer: str, just_read: str = "") -> None:
        """Permissions can be changed at the provider without a new key. `just_read` is the id of an account
        that has just shown its statement."""
        record = await self.records.get(organizer, _ID)
        if (
            record is not None
            and (value := await self.with_permissions(record.value, just_read)) != record.value
        ):
            await self.records.change(record, value)

    async def with_permissions(
        self, account: StoredProviderAccount, just_read: str = ""
    ) -> StoredProviderAccount:
        provider = self.providers[account.provider]
        return msgspec.structs.replace(
            account,
            reads_disputes=await is_permitted(provider, account.opened, Permission.DISPUTES),
            reads_balance=account.id == just_read
            or await is_permitted(provider, account.opened, Permission.BALANCE),
        )

    async def caution(self, organizer: str) -> str:
        """Why nobody paid the organizer real money a few seconds ago, by the name of its text on an event's
        page. Empty if people did."""
        account = await self.recent.get(organizer, _ID)
        if not account.provider:
            return NOT_SET_UP
        return "practice_event" if account.provider == PRACTICE else "test_event" if account.test else ""

    async def sells_online(self, organizer: str) -> bool:
        """Whether people could pay the organizer online a few seconds ago, also in practice."""
        return bool((await self.recent.get(organizer, _ID)).provider)

    async def accepts_real_payments(self, event: Event) -> bool:
        """Whether buyers can pay for the event online with real money."""
        if event.spec.payment is None or event.spec.payment.online is None:
            return False
        account = await self.of(event.organizer)
        return account is None or account.provider != PRACTICE


class ProviderAccounts:
    """Handlers of accounts."""

    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        store: AccountStore,
        practice_tickets: TestModeCleanup,
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._store = store
        self._practice_tickets = practice_tickets

    @Operation(
        "GET",
        "/v1/payment-account",
        "getPaymentAccount",
        "Read your account at a payment provider",
        ORGANIZER,
        scope=Scope.READ,
        returns="The account",
        problems=("no_payment_account",),
    )
    async def read(self, request: HttpRequest, organizer: str) -> AccountOut:
        """The account without its secrets."""
        return await self._shown(request, await self._known(organizer))

    @Operation(
        "PUT",
        "/v1/payment-account",
        "savePaymentAccount",
        "Save your account at a payment provider",
        ORGANIZER,
        "The key is checked at the provider, and stored encrypted. Leaving test mode deletes all test "
        "tickets. A new Stripe account gets its webhook, if the key may create one and `notice_secret` is "
        "omitted.",
        scope=Scope.ADMIN,
        example={"provider": "stripe", "secret": "rk_live_…"},
        returns="The account",
        problems=("payment_provider_unavailable",),
    )
    async def save(self, request: HttpRequest, organizer: str, body: AccountIn) -> AccountOut:
        """Check the key, and store the account."""
        now_ms = self._clock.now_ms()
        provider = self._store.providers.get(body.provider)
        if provider is None:
            expected = ", ".join(self._store.providers)
            raise invalid_body(FieldFault("/provider", "wrong_value", {"expected": expected}))
        known = await self._store.records.get(organizer, _ID)
        before = None if known is None or known.value.provider != body.provider else known.value
        value = StoredProviderAccount(
            body.provider,
            parse_secret(body.secret) or (before.secret if before else ""),
            parse_secret(body.notice_secret),
            body.methods,
            checked_ms=now_ms,
            books_secret=parse_secret(body.books_secret),
        )
        if body.provider == PRACTICE:
            value.secret = organizer  # its payments are found by it
        elif not (value.secret and value.secret.isascii()):
            raise invalid_body(FieldFault("/secret", "provider_key"))
        with _refused_as("/secret", "provider_key_refused"):
            found = await provider.check(value.opened)
            if before is not None and before.shares_secret(value):
                value.number = before.number
            elif not found.test:
                value.number = await self._store.numbers.assign(
                    organizer, value.provider, provider, value.opened, found.id, now_ms
                )
        if value.has_payouts_token:
            with _refused_as("/books_secret", "payouts_token_refused"):
                await provider.payouts(ProviderAccount("", books_secret=value.books_secret))
        value.name, value.test = found.name, found.test
        if known is not None:
            value.succeed(known.value)
        await self._complete_secrets(organizer, value, known.value.at(value.id) if known else value)
        value = await self._store.with_permissions(value)
        if not await self._store.records.put(organizer, _ID, known, value, now_ms, due_ms=1):
            raise Problem(Refusal.VERSION_CONFLICT.value, status=409)
        self._store.recent.invalidate(organizer, _ID)
        if known is not None and known.value.provider == PRACTICE != value.provider:
            await self._practice_tickets.end(organizer)
        return await self._shown(request, value)

    @Operation(
        "DELETE",
        "/v1/payment-account",
        "removePaymentAccount",
        "Remove your account at a payment provider",
        ORGANIZER,
        "Open payments and pending refunds are no longer tracked. Test tickets are deleted.",
        scope=Scope.ADMIN,
        problems=("no_payment_account",),
    )
    async def remove(self, organizer: str) -> None:
        """Forget the account."""
        known = await self._store.records.get(organizer, _ID)
        if not await self._store.records.remove(organizer, _ID):
            raise Problem("no_payment_account")
        self._store.recent.invalidate(organizer, _ID)
        if known is not None and known.value.provider == PRACTICE:
            await self._practice_tickets.end(organizer)

    async def _complete_secrets(
        self, organizer: str, account: StoredProviderAccount, earlier: StoredProviderAccount
    ) -> None:
        """Register the webhook if it is missing, and take omitted secrets from the `earlier` account."""
        gets_webhooks = (
            earlier.id == account.id and earlier.notice_secret_check is not SecretCheck.NOT_CHECKED
        )
        if not (account.notice_secret or gets_webhooks):
            provider = self._store.providers[account.provider]
            with suppress(PortError):  # the organizer can create it by hand
                account.notice_secret = await provider.register_webhook(
                    account.opened, self._notice_url(organizer, account)
                )
        account.notice_secret = account.notice_secret or earlier.notice_secret
        if (earlier.id, earlier.notice_secret) == (account.id, account.notice_secret):
            account.notice_secret_check = earlier.notice_secret_check
        if (
            earlier.id == account.id or earlier.test or account.test
        ):  # else it reads another account's balance
            account.books_secret = account.books_secret or earlier.books_secret

    def _notice_url(self, organizer: str, account: StoredProviderAccount) -> str:
        return f"{self._settings.current.base_url}/payment-notices/{account.provider}/{organizer}"

    async def _known(self, organizer: str) -> StoredProviderAccount:
        found = await self._store.of(organizer)
        if found is None:
            raise Problem("no_payment_account")
        return found

    async def _shown(self, request: HttpRequest, value: StoredProviderAccount) -> AccountOut:
        organizer = request.organizer_key.organizer
        shown = AccountOut(
            value.provider,
            value.name,
            value.test,
            value.methods,
            self._notice_url(organizer, value),
            bool(value.notice_secret),
            value.notice_secret_check,
            value.reads_disputes,
            value.reads_balance,
        )
        if value.provider == PRACTICE:
            shown.practised = await self._practice_tickets.count(organizer)
        return shown
