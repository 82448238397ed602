"""Every request that an adapter makes, with its double's responses, to compare with the provider's API."""

from dataclasses import replace

from tests.payment_doubles import mollie
from tests.support.conformance.payment_examples import ORDER, opening, paid
from tests.support.payments.account_checks import NOTICE_URL, a_check
from veltrix.payments.online.accounts import StoredProviderAccount
from veltrix.payments.online.check.steps import CheckRun


async def tour(at):
    """The successful requests, each with the body of its response."""
    exchanges, answer = [], at.double.answer

    def recording(request):
        status, body = answer(request)
        if status == 200:
            exchanges.append((request, body))
        return status, body

    at.double.answer, at.double.listed = recording, 1
    account = replace(at.account, methods=at.closable_methods, books_secret=mollie.BOOKS_KEY)
    await at.it.check(account)
    await at.it.close(account, (await at.it.open(account, opening(id="pay_closed"))).id)
    payment = await paid(at)
    await at.it.refund(account, replace(ORDER, reference=payment.reference))
    await at.it.refunds(account, payment.reference, "EUR")
    at.double.dispute(payment.id)
    await at.it.look(account, payment.id)
    payout, after = at.double.pay_out("EUR").id, ""
    secret, check = await at.it.register_webhook(account, NOTICE_URL), a_check()
    stored = StoredProviderAccount(at.double.name, account.secret, secret, books_secret=mollie.BOOKS_KEY)
    await CheckRun(at.it, stored, check, check.started_ms).start()
    assert {step.state for step in check.steps.values()} == {"passed"}
    while after := (await at.it.movements(account, payout, after)).after:
        pass
    return exchanges
