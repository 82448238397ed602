"""Stores each organizer's credentials for a payment provider, and has the API operations to manage them.

An organizer has one current account, in one encrypted record. After a switch from Stripe to Mollie, new
payments use Mollie, but old ones must still be refunded at Stripe. So the current account also contains the
earlier ones, and each payment stores the id of its account, such as "stripe", "stripe-2" or "stripe-test".

`TEST_MODE_PROVIDER` is a built-in simulation that needs no credentials, unlike a real provider's test key.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from enum import StrEnum
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.outcomes import Refusal
from veltrix.features.payments.online.account_numbers import AccountNumbers, live_account_id
from veltrix.features.payments.online.records import TEST_SUFFIX
from veltrix.features.payments.online.test_mode_cleanup import TestModeCleanup
from veltrix.features.payments.online.test_mode_provider import TEST_MODE_PROVIDER
from veltrix.formats.formatting.codes import parse_secret
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.cache import RecordCache
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.access import Scope
from veltrix.ports.documents import Documents
from veltrix.ports.errors import OutcomeUnknown, PortError, Rejected, Unavailable
from veltrix.ports.payment_books import FullPaymentProvider
from veltrix.ports.payment_provider import ProviderAccount
from veltrix.ports.payment_setup import Permission, ProviderTraits, is_permitted
from veltrix.ports.system import Clock, Entropy

KIND: Final = "payment_account"
"""The record kind.

The records are saved with `due_ms=1`, so that `veltrix doctor` finds all organizers' accounts by querying due
records.
"""
_RECORD_ID: Final = "account"
_INVALID_KEY: Final = "forgotten"
"""The invalid API key that stands in for the key of an account that is no longer stored."""
_PLACEHOLDER_PROVIDER: Final = "unread"
"""The placeholder provider for an account that cannot be read now, so that sales continue."""
NOT_SET_UP: Final = "not_set_up"
"""The key of the message that says that online payment is unavailable."""
_METHOD_PATTERN: Final = r"^[a-z][a-z0-9_]{1,30}$"


class SecretCheck(StrEnum):
    """The verification result of the last webhook about a payment since the signing secret was entered. Only
    the provider's own webhooks can show whether the secret is right."""

    NOT_CHECKED = "not_checked"
    ACCEPTED = "accepted"
    REFUSED = "refused"


class StoredProviderAccount(msgspec.Struct):
    """An organizer's account at a payment provider. Earlier accounts are kept to manage their payments."""

    provider: str
    secret: str
    notice_secret: str = ""
    """The signing secret of the provider's webhook."""
    methods: list[str] = []
    name: str = ""
    test: bool = False
    """Whether payments use no real money."""
    checked_ms: int = 0
    """When the key was last validated and saved."""
    books_secret: str = ""
    """The separate access token that Mollie requires for reading payouts."""
    former: dict[str, StoredProviderAccount] = {}
    """The last account at each other provider, by provider name."""
    notice_secret_check: SecretCheck = SecretCheck.NOT_CHECKED
    reads_disputes: bool = True
    """Whether the API key has the permission to read disputes."""
    reads_balance: bool = True
    """Whether the credentials have the permission to read the balance."""
    number: int = 1
    """The number that distinguishes live accounts at one provider."""
    replaced: list[StoredProviderAccount] = []
    """The earlier accounts that are not in `former`."""
    id_at_provider: str = ""
    """The provider's own id, if the API key may read it. It distinguishes the test accounts."""

    @property
    def id(self) -> str:
        """The account's id in payments and the journal. All test keys of a provider share one id."""
        has_test_key = self.test and self.provider != TEST_MODE_PROVIDER
        return self.provider + TEST_SUFFIX if has_test_key else live_account_id(self.provider, self.number)

    @property
    def by_id(self) -> dict[str, StoredProviderAccount]:
        """This account and the earlier ones, the newest of each provider first."""
        return {account.id: account for account in (self, *self.former.values(), *self.replaced)}

    def shares_secret(self, other: StoredProviderAccount) -> bool:
        """Whether both accounts have the same API key, or, for a live account, the same payouts token."""
        has_same_token = bool(self.books_secret) and self.books_secret == other.books_secret
        return self.secret == other.secret or (has_same_token and not self.test)

    def is_same_account(self, other: StoredProviderAccount) -> bool:
        """Whether both are the same account at the provider.

        Test accounts share one `id`, so their API key or `id_at_provider` must match too.
        """
        has_same_provider_id = bool(self.id_at_provider) and self.id_at_provider == other.id_at_provider
        is_identified = self.secret == other.secret or has_same_provider_id
        return self.id == other.id and (is_identified or not self.test)

    def accounts_at(self, provider: str) -> list[StoredProviderAccount]:
        return [account for account in self.by_id.values() if account.provider == provider]

    def resolve(self, account_id: str) -> StoredProviderAccount:
        """Return the account with this id, or else the newest at the same provider.

        If there is none, return one with an invalid key, so that another provider's key is never sent.
        """
        provider = account_id.partition("-")[0]
        return self.by_id.get(account_id) or next(
            iter(self.accounts_at(provider)), StoredProviderAccount(provider, _INVALID_KEY)
        )

    def inherit_from(self, previous: StoredProviderAccount) -> None:
        """Keep the credentials of the previous account and its predecessors, without nesting them."""
        for account in previous.by_id.values():
            if account.id not in (self.id, TEST_MODE_PROVIDER):
                kept = msgspec.structs.replace(account, former={}, replaced=[])
                is_newest_at_its_provider = account.provider not in (self.provider, *self.former)
                if is_newest_at_its_provider:
                    self.former[account.provider] = kept
                elif len(self.replaced) < limits.ACCOUNTS_REPLACED_MAX:
                    self.replaced.append(kept)

    @property
    def credentials(self) -> ProviderAccount:
        """The account in the form that provider adapters take."""
        return ProviderAccount(self.secret, self.notice_secret, tuple(self.methods), self.books_secret)

    def is_balance_refused(self, traits: ProviderTraits) -> bool:
        """Whether a live account's balance cannot be read, although a key or token for it was given."""
        lacks_token = traits.needs_payouts_token and not self.books_secret
        should_read_balance = not self.test and not lacks_token
        return should_read_balance and not self.reads_balance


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
        list[Annotated[str, Meta(pattern=_METHOD_PATTERN)]], Meta(max_length=limits.PROVIDER_METHODS_MAX)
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
    test_mode_orders: int | UnsetType = msgspec.field(default=UNSET, name="practised")


@contextmanager
def _report_refusal_as(pointer: str, fault: str) -> Iterator[None]:
    """Report the provider's refusal of a secret as a fault of its field."""
    try:
        yield
    except Rejected as error:
        raise invalid_body(FieldFault(pointer, fault, {"why": str(error)})) from None
    except (Unavailable, OutcomeUnknown) as error:
        raise Problem("payment_provider_unavailable").retry_after(limits.PROVIDER_RETRY_S) from error


class AccountStore:
    """The stored accounts, and the available providers."""

    def __init__(
        self,
        documents: Documents,
        clock: Clock,
        entropy: Entropy,
        signer: Signer,
        providers: Mapping[str, FullPaymentProvider],
    ) -> None:
        self.providers = providers
        self.records = RecordStore(documents, signer, entropy, KIND, StoredProviderAccount)
        self.numbers = AccountNumbers(documents, signer, entropy)
        self.cache = RecordCache(
            self.records,
            clock,
            StoredProviderAccount("", ""),
            on_error=StoredProviderAccount(_PLACEHOLDER_PROVIDER, ""),
        )

    def traits(self, account: StoredProviderAccount) -> ProviderTraits:
        return self.providers[account.provider].traits

    async def current_account(self, organizer: str) -> StoredProviderAccount | None:
        """Return the organizer's account, or None if there is none or its provider is not supported."""
        record = await self.records.get(organizer, _RECORD_ID)
        return None if record is None or record.value.provider not in self.providers else record.value

    async def record_check(self, organizer: str, account: StoredProviderAccount, check: SecretCheck) -> None:
        """Store the result of a webhook's signature check, unless the signing secret has changed since."""
        if not account.notice_secret or account.notice_secret_check is check:
            return
        record = await self.records.get(organizer, _RECORD_ID)
        if record is not None and record.value.notice_secret == account.notice_secret:
            await self.records.change(
                record, msgspec.structs.replace(record.value, notice_secret_check=check)
            )

    async def check_permissions(self, organizer: str, just_read: str = "") -> None:
        """Refresh the stored permissions, which can change at the provider without a new key.

        `just_read` is the id of an account whose statement was just read successfully.
        """
        record = await self.records.get(organizer, _RECORD_ID)
        if record is None:
            return
        refreshed = await self.with_permissions(record.value, just_read)
        if refreshed != record.value:
            await self.records.change(record, refreshed)

    async def with_permissions(
        self, account: StoredProviderAccount, just_read: str = ""
    ) -> StoredProviderAccount:
        """Return a copy of the account with the permissions that the provider now reports.

        `just_read` is the id of an account whose statement was just read, which proves balance access.
        """
        provider = self.providers[account.provider]
        return msgspec.structs.replace(
            account,
            reads_disputes=await is_permitted(provider, account.credentials, Permission.DISPUTES),
            reads_balance=account.id == just_read
            or await is_permitted(provider, account.credentials, Permission.BALANCE),
        )

    async def payment_warning(self, organizer: str) -> str:
        """Return the message key for why real online payments are off, or "" if they are on.

        Cached briefly.
        """
        account = await self.cache.get(organizer, _RECORD_ID)
        if not account.provider:
            return NOT_SET_UP
        if account.provider == TEST_MODE_PROVIDER:
            return "practice_event"
        return "test_event" if account.test else ""

    async def sells_online(self, organizer: str) -> bool:
        """Whether the organizer accepts online payments, including test mode. Cached for a few seconds."""
        return bool((await self.cache.get(organizer, _RECORD_ID)).provider)

    async def accepts_real_payments(self, event: Event) -> bool:
        """Whether buyers can pay for the event online with real money."""
        if event.spec.payment is None or event.spec.payment.online is None:
            return False
        account = await self.current_account(event.organizer)
        # Only a test account rules out real money. A missing account is not checked here.
        return account is None or not account.test


class ProviderAccounts:
    """The API operations that read, save and remove the organizer's provider account."""

    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        store: AccountStore,
        test_mode_cleanup: TestModeCleanup,
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._store = store
        self._test_mode_cleanup = test_mode_cleanup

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
        return await self._account_out(request, await self._require_account(organizer))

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
        stored = await self._store.records.get(organizer, _RECORD_ID)
        same_provider = None if stored is None or stored.value.provider != body.provider else stored.value
        account = StoredProviderAccount(
            body.provider,
            parse_secret(body.secret) or (same_provider.secret if same_provider else ""),
            parse_secret(body.notice_secret),
            body.methods,
            checked_ms=now_ms,
            books_secret=parse_secret(body.books_secret) if provider.traits.needs_payouts_token else "",
        )
        if body.provider == TEST_MODE_PROVIDER:
            account.secret = organizer  # test-mode payments are looked up by this secret
        elif not (account.secret and account.secret.isascii()):
            raise invalid_body(FieldFault("/secret", "provider_key"))
        with _report_refusal_as("/secret", "provider_key_refused"):
            key_info = await provider.check(account.credentials)
            # The number is part of the account's id, which must stay the same for the same account.
            if same_provider is not None and same_provider.shares_secret(account):
                account.number = same_provider.number
            elif not key_info.test:
                account.number = await self._store.numbers.assign(
                    organizer, account.provider, provider, account.credentials, key_info.id, now_ms
                )
        if account.books_secret:
            with _report_refusal_as("/books_secret", "payouts_token_refused"):
                await provider.payouts(ProviderAccount("", books_secret=account.books_secret))
        account.name, account.test, account.id_at_provider = key_info.name, key_info.test, key_info.id
        if stored is not None:
            account.inherit_from(stored.value)
        await self._complete_secrets(
            organizer, account, stored.value.resolve(account.id) if stored else account
        )
        account = await self._store.with_permissions(account)
        if not await self._store.records.put(organizer, _RECORD_ID, stored, account, now_ms, due_ms=1):
            raise Problem(Refusal.VERSION_CONFLICT.value, status=409)
        self._store.cache.invalidate(organizer, _RECORD_ID)
        was_in_test_mode = stored is not None and stored.value.provider == TEST_MODE_PROVIDER
        if was_in_test_mode and account.provider != TEST_MODE_PROVIDER:
            await self._test_mode_cleanup.schedule_deletion(organizer)
        return await self._account_out(request, account)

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
        existing = await self._store.records.get(organizer, _RECORD_ID)
        if not await self._store.records.remove(organizer, _RECORD_ID):
            raise Problem("no_payment_account")
        self._store.cache.invalidate(organizer, _RECORD_ID)
        if existing is not None and existing.value.provider == TEST_MODE_PROVIDER:
            await self._test_mode_cleanup.schedule_deletion(organizer)

    async def _complete_secrets(
        self, organizer: str, account: StoredProviderAccount, previous: StoredProviderAccount
    ) -> None:
        """Take omitted secrets from the `previous` account where they are valid, and set up the webhook."""
        previous_secret = previous.notice_secret if previous.is_same_account(account) else ""
        # A stored signing secret may have been copied from one account to the next, so a secret that a
        # replaced account also has may be wrong for this one.
        is_shared = any(other.notice_secret == previous_secret for other in account.replaced)
        trusted_secret = "" if is_shared else previous_secret
        has_received_webhooks = trusted_secret and previous.notice_secret_check is not SecretCheck.NOT_CHECKED
        if not (account.notice_secret or has_received_webhooks):
            provider = self._store.providers[account.provider]
            with suppress(PortError):  # the organizer can create it by hand
                account.notice_secret = await provider.register_webhook(
                    ProviderAccount(account.secret, trusted_secret), self._notice_url(organizer, account)
                )
        account.notice_secret = account.notice_secret or previous_secret
        if previous_secret and account.notice_secret == previous_secret:
            account.notice_secret_check = previous.notice_secret_check
        # The payouts token of a different live account would read the wrong balance.
        if previous.id == account.id or previous.test or account.test:
            account.books_secret = account.books_secret or previous.books_secret

    def _notice_url(self, organizer: str, account: StoredProviderAccount) -> str:
        """Return the URL to which the provider sends its webhooks."""
        return f"{self._settings.current.base_url}/payment-notices/{account.provider}/{organizer}"

    async def _require_account(self, organizer: str) -> StoredProviderAccount:
        account = await self._store.current_account(organizer)
        if account is None:
            raise Problem("no_payment_account")
        return account

    async def _account_out(self, request: HttpRequest, account: StoredProviderAccount) -> AccountOut:
        organizer = request.organizer_key.organizer
        response = AccountOut(
            provider=account.provider,
            name=account.name,
            test=account.test,
            methods=account.methods,
            notice_url=self._notice_url(organizer, account),
            notice_secret_set=bool(account.notice_secret),
            notice_secret_check=account.notice_secret_check,
            reads_disputes=account.reads_disputes,
            reads_balance=account.reads_balance,
        )
        if account.provider == TEST_MODE_PROVIDER:
            response.test_mode_orders = await self._test_mode_cleanup.count(organizer)
        return response
