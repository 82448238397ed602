"""Replays a recorded check of a Stripe or Mollie account, without a platform.

A check tests an organizer's account in several steps. Its report contains a transcript of the provider's
responses.
"""

import time
from collections import defaultdict, deque
from datetime import datetime

from veltrix.adapters.payment_providers.mollie import Mollie
from veltrix.adapters.payment_providers.stripe import Stripe
from veltrix.features.payments.online.accounts import StoredProviderAccount
from veltrix.features.payments.online.check.steps import Check, CheckRun

NOTICE_URL = "https://tickets.example.org/payment-notices/some/acme"


def make_check(check_id="chk_1", currency="EUR", notice_url=NOTICE_URL):
    return Check(
        check_id,
        account_ms=0,  # when the account was saved
        started_ms=round(time.time() * 1000),
        currency=currency,
        notice_url=notice_url,
        return_url="https://tickets.example.org/",
    )


async def replay(report):
    """Run the check against the responses in a downloaded report, and return the state of each step."""
    responses = defaultdict(deque)
    for exchange in report["transcript"]:
        responses[exchange["request"]].append((exchange["status"], {}, exchange["response"].encode()))

    async def send(method, url, _headers, _body):
        queue = responses[f"{method} {url.partition('?')[0]}"]
        # Repeat the last recorded response for any further requests.
        return queue.popleft() if len(queue) > 1 else queue[0]

    provider_class = {"stripe": Stripe, "mollie": Mollie}[report["provider"]]
    provider = provider_class(url="")  # no base URL, so `send` gets paths
    provider._http._transport.send = send
    states = {step["name"]: step["state"] for step in report["steps"]}
    methods = [name.removeprefix("method/") for name in states if name.startswith("method/")]
    account = StoredProviderAccount(
        report["provider"], "test_1" if report["test"] else "live_1", "whsec_1", methods, test=report["test"]
    )
    # Mollie's balances need a second token. Set one only if the recorded check read them.
    account.books_secret = "access_1" if "GET /v2/balances/primary" in responses else ""
    check = make_check(report["id"], report["currency"], report["notice_url"])
    check.started_ms = round(datetime.fromisoformat(report["started_at"]).timestamp() * 1000)
    # Webhooks are not replayed. If one arrived, record it for the test payment that the check refunds.
    check.webhooks = {f"{check.id}-refunded"} if states.get("test_webhook") == "passed" else set()
    run = CheckRun(provider, account, check, check.started_ms)
    await run.start()
    # Advance until the check has made as many requests as were recorded.
    for _ in report["transcript"]:
        if len(check.transcript) < len(report["transcript"]):
            await run.advance()
    return {name: step.state for name, step in check.steps.items()}
