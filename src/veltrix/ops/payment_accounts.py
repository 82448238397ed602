"""Checks organizers' accounts at payment providers, for `veltrix doctor`. No key or secret is printed."""

from __future__ import annotations

from typing import Final

from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.app.service_settings import payment_providers_of
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.features.payments.online.accounts import KIND, SecretCheck, StoredProviderAccount
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ops.findings import CheckResult, failed, ok, skipped, warning
from veltrix.ops.stores import documents, links_signer, store_remedy
from veltrix.ports.errors import OutcomeUnknown, PortError, Rejected, Unavailable
from veltrix.ports.payment_books import FullPaymentProvider
from veltrix.ports.payment_provider import TooManyRequests
from veltrix.ports.payment_setup import Permission, is_permitted

_SETTINGS_PAGE: Final = "Organization → Payment"
"""The console page on which organizers enter their provider's credentials."""


async def examine_payment_accounts(config: Config) -> list[CheckResult]:
    """Check the provider accounts of all organizers."""
    try:
        async with documents(config) as store:
            records = RecordStore(store, links_signer(config), SystemEntropy(), KIND, StoredProviderAccount)
            # `due` is used here to list the accounts of all organizers.
            accounts = await records.due(SystemClock().now_ms(), limits.PAGE_MAX_ROWS)
    except PortError as error:
        return [skipped("payment accounts", str(error), store_remedy(config))]
    providers = payment_providers_of(config)
    try:
        return [
            result
            for record in accounts
            if record.value.provider in providers
            for result in await _check_account(record, providers[record.value.provider], config)
        ]
    finally:
        for provider in providers.values():
            await provider.close_connections()


async def _check_account(
    record: Record[StoredProviderAccount], provider: FullPaymentProvider, config: Config
) -> list[CheckResult]:
    """Check the API key and the webhook of one account."""
    organizer = record.document.organizer
    account = record.value
    name = f"{account.provider.capitalize()} account of {organizer}"
    try:
        key_info = await provider.check(account.credentials)
    except Rejected as error:
        return [
            failed(
                name,
                f"the API key is wrong or lacks a permission: {error}",
                f"give it the missing permission, or enter a new one on {_SETTINGS_PAGE}",
            )
        ]
    except TooManyRequests as error:
        return [skipped(name, str(error), "try again")]
    except (Unavailable, OutcomeUnknown) as error:
        return [judge_unreachable(name, error)]
    kind = "for tests: nobody pays real money" if key_info.test else "for real payments"
    results = [ok(name, f"the API key works, {kind}")]
    if not key_info.restricted:
        remedy = f"create a restricted key at the provider, and enter it on {_SETTINGS_PAGE}"
        results = [warning(name, f"the API key works, {kind}, but may do everything", remedy)]
    if not await is_permitted(provider, account.credentials, Permission.DISPUTES):
        message = "the API key may not read disputes, so chargebacks are missing from the books"
        results.append(
            warning(f"disputes of {organizer}", message, "let the key read Disputes at the provider")
        )
    if not await is_permitted(provider, account.credentials, Permission.BALANCE):
        message = "the balance cannot be read, so fees and payouts are missing from the books"
        results.append(
            warning(f"balance of {organizer}", message, f"select Check this account on {_SETTINGS_PAGE}")
        )
    if provider.traits.signs_webhooks:
        path = f"/payment-notices/{account.provider}/{organizer}"
        results += await _check_webhook(
            f"webhook of {organizer}", account, provider, config.http.url() + path
        )
        results.append(_check_signing_secret(f"notices for {organizer}", account))
    if provider.traits.needs_payouts_token and account.books_secret:
        results.append(await _check_payouts_token(f"payouts of {organizer}", account, provider))
    return results


async def _check_payouts_token(
    name: str, account: StoredProviderAccount, provider: FullPaymentProvider
) -> CheckResult:
    try:
        await provider.probe(account.credentials, Permission.PAYOUTS)
    except Rejected as error:
        return warning(name, f"the access token was refused: {error}", f"enter a new one on {_SETTINGS_PAGE}")
    except (Unavailable, OutcomeUnknown) as error:
        return skipped(name, str(error), "try again")
    return ok(name, "the access token reads payouts")


def judge_unreachable(name: str, error: PortError) -> CheckResult:
    remedy = "check the provider's status page, and the network from here"
    return failed(name, f"the provider does not answer, so nobody can pay: {error}", remedy)


async def _check_webhook(
    name: str, account: StoredProviderAccount, provider: FullPaymentProvider, address: str
) -> list[CheckResult]:
    """Check that the provider has an enabled webhook for `address`."""
    provider_name = account.provider.capitalize()
    try:
        endpoint = await provider.endpoint(account.credentials, address)
    except Rejected:
        remedy = f"let the key read Webhook Endpoints, or look at the webhook at {provider_name} yourself"
        return [skipped(name, "the API key may not read webhooks", remedy)]
    except (Unavailable, OutcomeUnknown) as error:
        return [skipped(name, str(error), "try again")]
    if endpoint is None:
        message = f"{provider_name} has none for {address}: payments are noticed a few minutes late"
        return [
            failed(
                name,
                message,
                f"create it at {provider_name}, for all events of Checkout, refunds and disputes",
            )
        ]
    if not endpoint.enabled:
        return [
            failed(
                name,
                f"it is disabled at {provider_name}",
                "enable it there; its page says why it was disabled",
            )
        ]
    return [ok(name, f"enabled at {provider_name}, for {address}")]


def _check_signing_secret(name: str, account: StoredProviderAccount) -> CheckResult:
    """Check the signing secret for the provider's webhooks, which is stored as `notice_secret`."""
    remedy = f"copy the webhook's signing secret from {account.provider.capitalize()} to {_SETTINGS_PAGE}"
    if not account.notice_secret:
        return failed(name, "there is no signing secret, so all are refused", remedy)
    if account.notice_secret_check is SecretCheck.REFUSED:
        return failed(name, "the last webhook about a payment was refused with this signing secret", remedy)
    if account.notice_secret_check is SecretCheck.ACCEPTED:
        return ok(name, "the last webhook about a payment was accepted with this signing secret")
    message = "the signing secret is not checked: no webhook about a payment has arrived with it"
    return skipped(name, message, "pay for a ticket, and run this again")
