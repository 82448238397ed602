"""API operations with which an organizer tests a payment provider account before selling tickets.

`start` runs the steps that need no help, such as trying each permission of the API key. With a test key,
later steps wait until the organizer has made a test payment, after which the client calls `advance`. Only the
last check is stored, and it becomes invalid when the account is saved again.
"""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec import Meta
from msgspec.structs import replace

from veltrix.domain import limits
from veltrix.features.payments.online.accounts import AccountStore, StoredProviderAccount
from veltrix.features.payments.online.check.steps import (
    CHECK_PAYMENT_PREFIX,
    Check,
    CheckRun,
    CheckState,
    Step,
)
from veltrix.features.payments.online.check.transcript import ProviderExchange
from veltrix.features.payments.online.test_mode_provider import TEST_MODE_PROVIDER
from veltrix.formats.texts import texts
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.access import Scope
from veltrix.ports.event_query import EventOrder, EventQuery
from veltrix.ports.payment_setup import ProviderTraits
from veltrix.ports.registration import Ports

_RECORD_ID: Final = "check"


class CheckStepOut(msgspec.Struct):
    """One step of an account check."""

    name: Annotated[str, Meta(description="What was checked", examples=["balance"])]
    title: Annotated[str, Meta(description="The name in the client's language", examples=["Balance"])]
    state: CheckState
    reason: Annotated[
        str, Meta(description="Why the step has not passed, as a code", examples=["permission"])
    ]
    advice: Annotated[str, Meta(description="The reason and its fix in the client's language", examples=[""])]
    detail: Annotated[str, Meta(description="What the provider said", examples=[""])]
    url: Annotated[str, Meta(description="The provider's page that a waiting step needs", examples=[""])]


class AccountCheckOut(msgspec.Struct):
    """The result of an account check. `state` is the worst of the tested steps."""

    id: Annotated[str, Meta(description="Begins the references of the check's payments", examples=["chk_1a"])]
    provider: str
    test: bool
    currency: Annotated[str, Meta(description="That of the checkouts: the newest event's", examples=["EUR"])]
    notice_url: Annotated[str, Meta(description="The URL for the provider's webhook")]
    started_at: Annotated[
        str, Meta(description="When the check began", examples=["2031-03-01T10:00:00.000Z"])
    ]
    state: CheckState
    steps: Annotated[list[CheckStepOut], Meta(description="The steps so far")]
    transcript: Annotated[list[ProviderExchange], Meta(description="The requests, for a bug report")]


class AccountChecks:
    def __init__(self, ports: Ports, links: Links, accounts: AccountStore) -> None:
        self._ports = ports
        self._links = links
        self._accounts = accounts
        self._checks = RecordStore(ports.documents, links.signer, ports.entropy, "account_check", Check)

    @Operation(
        "GET",
        "/v1/payment-account/check",
        "getAccountCheck",
        "Read the last check of your payment account",
        ORGANIZER,
        scope=Scope.ADMIN,
        returns="The check",
        problems=("no_payment_account", "not_found"),
    )
    async def read(self, request: HttpRequest, organizer: str) -> AccountCheckOut:
        account, check = await self._load(organizer)
        steps = check.steps.values()
        traits = self._accounts.traits(account)
        return AccountCheckOut(
            id=check.id,
            provider=account.provider,
            test=account.test,
            currency=check.currency,
            notice_url=check.notice_url,
            started_at=format_timestamp(check.started_ms),
            # `CheckState` lists the worst state first.
            state=min((step.state for step in steps), key=list(CheckState).index),
            steps=[_step_out(step, account.provider, traits, request.language) for step in steps],
            transcript=check.transcript,
        )

    @Operation(
        "POST",
        "/v1/payment-account/check",
        "checkPaymentAccount",
        "Check your payment account",
        ORGANIZER,
        "Tries each permission, and opens and abandons a checkout for each method. No money moves, and "
        "nothing enters your books. With a test key, the check then waits for two test payments. With "
        "a live Stripe key, it waits for a webhook that proves the signing secret.",
        scope=Scope.ADMIN,
        replay="read",
        returns="The check",
        problems=("no_payment_account", "not_found"),
    )
    async def start(self, request: HttpRequest, organizer: str) -> AccountCheckOut:
        account = await self._account(organizer)
        now_ms = self._ports.clock.now_ms()
        check = Check(
            id=CHECK_PAYMENT_PREFIX + self._ports.entropy.token(8).hex(),
            account_ms=account.checked_ms,
            started_ms=now_ms,
            currency=await self._newest_event_currency(organizer),
            notice_url=self._links.provider_webhook(account.provider, organizer),
            return_url=f"{self._links.base_url}/console/payment-account/check",
        )
        # Store the check first, because webhooks can arrive while its steps run.
        check.steps["key"] = Step("key", CheckState.WAITING, "wait")
        await self._checks.update(organizer, _RECORD_ID, lambda _: check, now_ms)
        await CheckRun(self._accounts.providers[account.provider], account, check, now_ms).start()
        await self._save_results(organizer, check)
        # With a working API key, also refresh the permissions that are stored with the account.
        if check.steps["key"].state is CheckState.PASSED:
            await self._accounts.check_permissions(organizer)
        return await self.read(request, organizer)

    @Operation(
        "POST",
        "/v1/payment-account/check/continue",
        "continueAccountCheck",
        "Continue the check of your payment account",
        ORGANIZER,
        "Call it after each test payment, and until no step is `waiting`.",
        scope=Scope.ADMIN,
        replay="read",
        returns="The check",
        problems=("no_payment_account", "not_found"),
    )
    async def advance(self, request: HttpRequest, organizer: str) -> AccountCheckOut:
        account, check = await self._load(organizer)
        now_ms = self._ports.clock.now_ms()
        await CheckRun(self._accounts.providers[account.provider], account, check, now_ms).advance()
        await self._save_results(organizer, check)
        return await self.read(request, organizer)

    async def _save_results(self, organizer: str, check: Check) -> None:
        def with_new_webhooks(stored: Check | None) -> Check | None:
            """Keep the webhooks that arrived while the steps ran. Store nothing if a new check has begun."""
            return replace(check, webhooks=stored.webhooks) if stored and stored.id == check.id else None

        await self._checks.update(organizer, _RECORD_ID, with_new_webhooks, self._ports.clock.now_ms())

    async def record_webhook(self, organizer: str, payment: str) -> None:
        """Note that the provider's webhook arrived for a test payment, whose id starts with the check's
        id.
        """

        def with_webhook(check: Check | None) -> Check | None:
            if check is None or not payment.startswith(check.id):
                return None
            return replace(check, webhooks=check.webhooks | {payment})

        await self._checks.update(organizer, _RECORD_ID, with_webhook, self._ports.clock.now_ms())

    async def _account(self, organizer: str) -> StoredProviderAccount:
        account = await self._accounts.current_account(organizer)
        if account is None or account.provider == TEST_MODE_PROVIDER:
            raise Problem("no_payment_account")
        return account

    async def _load(self, organizer: str) -> tuple[StoredProviderAccount, Check]:
        account = await self._account(organizer)
        record = await self._checks.get(organizer, _RECORD_ID)
        # Both times say when the account was saved. If they differ, the check tested other settings.
        if record is None or record.value.account_ms != account.checked_ms:
            raise Problem("not_found")
        return account, record.value

    async def _newest_event_currency(self, organizer: str) -> str:
        newest = EventQuery(organizer, order=EventOrder.LAST_CREATED)
        prices = [
            (view.event.created_ms, ticket_type.currency)
            for view in await self._ports.queries.events(newest, "", limits.RECENT_EVENTS)
            for ticket_type in view.event.spec.ticket_types
            if ticket_type.may_cost
        ]
        _, currency = max(prices, default=(0, "EUR"))
        return currency


def _step_out(step: Step, provider: str, traits: ProviderTraits, language: str) -> CheckStepOut:
    """Translate a step. Its name is either a kind ("balance") or names a payment method ("method/card")."""
    translations = texts(language, "console")
    kind, _, method = step.name.partition("/")
    title = (
        translations["payment_account"]["method_names"].get(method, method)
        or translations["account_check"]["steps"][kind]
    )
    advice = ""
    if step.reason:
        template = translations["account_check"]["advice"][step.reason]
        advice = template.format(
            provider=provider.capitalize(), permissions=traits.permission_names.get(kind)
        )
    return CheckStepOut(step.name, title, step.state, step.reason, advice, step.detail, step.url)
