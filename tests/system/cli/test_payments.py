"""Tests two commands against a running server.

`veltrix payments check` compares recorded payments with the provider's, and `check-account` verifies the
provider key's permissions. The provider "practice" is the built-in test mode.
"""

from __future__ import annotations

import json
from contextlib import closing

from tests.payment_doubles.stripe import StripeDouble
from tests.support.e2e.running import ServerProcess, key_of, person


async def test_payments_check_matches_a_test_mode_payment_and_rejects_a_bad_date(
    shared_platform: ServerProcess,
) -> None:
    key = await shared_platform.key()
    event = await shared_platform.open_event(
        key,
        slug="online",
        payment={"online": {}},
        categories=[{"key": "std", "title": "Standard", "price": {"amount_minor": 2500}}],
    )
    async with shared_platform.public() as http:
        account = {"authorization": f"Bearer {key}"}
        response = await http.put("/v1/payment-account", json={"provider": "practice"}, headers=account)
        assert response.is_success, response.text
        path = f"/v1/events/{event}/registrations"
        headers = {"idempotency-key": key_of(1)}
        order = (await http.post(path, json=person(1), headers=headers)).json()
        path = f"/v1/registrations/{order['link']}/online-payments"
        payment = (await http.post(path, json={}, headers={"idempotency-key": key_of(2)})).json()["id"]
        await http.post(f"/practice-payments/{payment}", data={"do": "pay"})
        await http.get(f"/r/{order['link']}/paid")
    connection = ("--url", shared_platform.url, "--key", key)
    code, out = await shared_platform.run("payments", "check", "--event", event, "--json", *connection)
    assert (code, json.loads(out)) == (0, {"compared": 1, "differences": []})
    code, out = await shared_platform.run("payments", "check", *connection)
    assert (code, out.strip()) == (0, "Compared 1 payment: no differences.")
    code, out = await shared_platform.run("payments", "check", "--since", "yesterday", *connection)
    assert code == 1


async def test_an_account_check_fails_until_the_permission_is_given(platform: ServerProcess) -> None:
    """The text output names the missing permission, and the JSON output lists the requests to Stripe."""
    with closing(StripeDouble()) as double:
        await platform.stop()
        platform.settings |= {"VELTRIX_PAYMENTS_STRIPE_URL": double.url}
        await platform.start()
        key, double.unreadable_resources = await platform.key(), ("balance",)
        double.prompt = True  # the command waits for a webhook
        async with platform.public() as http:
            account = {"provider": "stripe", "secret": double.secret}
            await http.put("/v1/payment-account", json=account, headers={"authorization": f"Bearer {key}"})
        command = "payments", "check-account", "--url", platform.url, "--key", key
        code, out = await platform.run(*command)
        assert code == 1, out
        assert "Balance (Read)" in " ".join(out.split()), out
        double.unreadable_resources = ()
        code, out = await platform.run(*command, "--json")
        assert (code, json.loads(out)["transcript"][0]["request"]) == (0, "GET /v1/account")
