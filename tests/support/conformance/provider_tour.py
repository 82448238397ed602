"""Records a payment adapter's requests and the fake provider's responses, for comparison with the real API.

The fake's page size is set to 1, so that pagination requests are recorded too.
"""

from tests.payment_doubles import mollie
from tests.support.conformance.payment_examples import REFUND_REQUEST, checkout_request, open_and_pay
from tests.support.payments.account_checks import NOTICE_URL, make_check
from veltrix.domain.values import replace
from veltrix.features.payments.online.accounts import StoredProviderAccount
from veltrix.features.payments.online.check.steps import CheckRun


async def record_exchanges(harness):
    """Exercise the adapter, and return its successful requests with their response bodies.

    `harness.adapter` is the real Stripe or Mollie adapter, and `harness.double` the fake server it calls.
    """
    exchanges = []
    respond = harness.double.answer

    def recording(request):
        status, body = respond(request)
        if status == 200:
            exchanges.append((request, body))
        return status, body

    harness.double.answer, harness.double.page_size = recording, 1
    # Only some payment methods allow closing a checkout. Mollie needs a second token to read payouts.
    account = replace(harness.account, methods=harness.closable_methods, books_secret=mollie.ACCESS_TOKEN)
    await harness.adapter.check(account)

    # Open a checkout, and close it unpaid.
    unpaid = await harness.adapter.open(account, checkout_request(id="pay_closed"))
    await harness.adapter.close(account, unpaid.id)

    # Pay, refund and dispute another checkout, then fetch its state.
    payment = await open_and_pay(harness)
    await harness.adapter.refund(account, replace(REFUND_REQUEST, reference=payment.reference))
    await harness.adapter.refunds(account, payment.reference, "EUR")
    harness.double.dispute(payment.id)
    await harness.adapter.look(account, payment.id)
    payout = harness.double.pay_out("EUR").id

    # Run the account check, which tests the permissions, the webhook and the payment methods.
    webhook_secret = await harness.adapter.register_webhook(account, NOTICE_URL)
    check = make_check()
    check.webhooks = {f"{check.id}-card"}  # no server receives them here
    stored = StoredProviderAccount(
        harness.double.name, account.secret, webhook_secret, books_secret=mollie.ACCESS_TOKEN
    )
    await CheckRun(harness.adapter, stored, check, check.started_ms).start()
    assert {step.state for step in check.steps.values()} == {"passed"}

    # Read every page of the payout's transactions.
    cursor = ""
    while cursor := (await harness.adapter.movements(account, payout, cursor)).after:
        pass
    return exchanges
