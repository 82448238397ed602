"""Checks our requests against the official stripe-mock, and our fake Stripe's responses against the
OpenAPI description embedded in stripe-mock.
"""

from __future__ import annotations

import json
import re

import pytest

from tests.support.conformance.payment_examples import checkout_request
from tests.support.conformance.provider_harnesses import DoubleHarness
from tests.support.conformance.provider_tour import record_exchanges
from tests.support.engines import free_port, running
from tests.support.payments.account_checks import NOTICE_URL, make_check
from tests.support.programs import installed
from veltrix.adapters.payment_providers.stripe import VERSION, Stripe
from veltrix.features.payments.online.accounts import StoredProviderAccount
from veltrix.features.payments.online.check.steps import CheckRun

TYPES = {"object": dict, "array": list, "string": str, "integer": int, "boolean": bool}


@pytest.fixture
def stripe_mock_path():
    return installed("stripe-mock") / "stripe-mock"


@pytest.fixture
def stripe_openapi(stripe_mock_path):
    """The OpenAPI description of our version, which is embedded in the program as text."""
    content = stripe_mock_path.read_bytes().decode(errors="replace")
    starts = re.finditer(r'\{\n  "components": \{', content)
    documents = (json.JSONDecoder().raw_decode(content, start.start())[0] for start in starts)
    return next(document for document in documents if document["info"]["version"] == VERSION)


@pytest.fixture
def stripe_mock_url(tmp_path, stripe_mock_path):
    """The URL of a running stripe-mock, which is stateless and rejects unknown parameters.

    Its version in `scripts/engines` must match the API version in `VERSION`: change both together.
    """
    address, https_address = (f"127.0.0.1:{free_port()}" for _ in range(2))  # the default is all interfaces
    command = [
        str(stripe_mock_path),
        "-http-addr",
        address,
        "-https-addr",
        https_address,
        "-strict-version-check",
    ]
    with running(command, tmp_path / "log") as process:
        process.wait_until(lambda: "Listening" in process.log.read_text(), "stripe-mock")
        yield f"http://{address}"


@pytest.mark.slow
async def test_stripe_mock_accepts_account_check_and_pagination_requests(stripe_mock_url):
    """The account check tries out an organizer's Stripe key step by step, with many kinds of request.

    The mock is stateless, so steps that need state are expected to fail. Its checkout sessions have no
    currency and are never paid, so the test patches those responses.
    """
    provider = Stripe(stripe_mock_url)
    check = make_check()
    refusals = set()
    stored = StoredProviderAccount("stripe", "sk_test_1", "whsec_1", ["card", "paypal"], test=True)
    account = stored.credentials
    send = provider._http._transport.send
    paid = {"currency": "eur", "status": "complete", "payment_status": "paid"}
    paid["payment_intent"] = {"id": "pi_1", "latest_charge": {"disputed": True}}

    async def send_and_patch(method, url, *arguments):
        status, headers, body = await send(method, url, *arguments)
        response = json.loads(body)
        if status != 200:
            refusals.add((url.removeprefix(stripe_mock_url), response["error"]["message"]))
        return (
            status,
            headers,
            json.dumps(
                response | paid if response.get("object") == "checkout.session" else response
            ).encode(),
        )

    provider._http._transport.send = send_and_patch
    await CheckRun(provider, stored, check, check.started_ms).start()
    for minutes in (1, 2, 3):
        await CheckRun(provider, stored, check, check.started_ms + minutes * 60_000).advance()
    assert {name: (step.reason, step.detail) for name, step in check.steps.items() if step.reason} == {
        "webhook": ("no_webhook", ""),
        "test_refund": ("unexpected", ""),
        "test_dispute": ("no_dispute", ""),
        "test_webhook": ("no_delivery", ""),
        "test_balance": ("unbalanced", ""),
    }
    await provider.open(account, checkout_request())
    await provider.payouts(account, "po_1")
    await provider.payout(account, "po_1")
    await provider.movements(account, "po_1", "txn_1")
    await provider.payments(account, since_ms=0, until_ms=1_000, after="cs_1")
    await provider.register_webhook(account, NOTICE_URL)
    assert (await provider.check(account)).test is True
    await provider.close_connections()
    assert not refusals, refusals


def schema_violations(value, schema, schemas, path):
    """Return the unknown fields, wrong types and wrong enum values in `value`.

    Required fields are not checked, because our fake Stripe omits most fields that the adapter does not read.
    """
    if value is None:
        return [] if schema.get("nullable") else [f"{path} is null"]
    if "$ref" in schema:
        return schema_violations(value, schemas[schema["$ref"].rpartition("/")[2]], schemas, path)
    if "anyOf" in schema:
        return min((schema_violations(value, option, schemas, path) for option in schema["anyOf"]), key=len)
    if not isinstance(value, TYPES[schema["type"]]) or value not in schema.get("enum", [value]):
        return [f"{path} = {value}"]
    children = [(path, item, schema["items"]) for item in value] if isinstance(value, list) else []
    for name, item in value.items() if isinstance(value, dict) else ():
        children.append(
            (
                f"{path}.{name}",
                item,
                schema.get("properties", {}).get(name, schema.get("additionalProperties")),
            )
        )
    return [
        violation
        for name, item, child_schema in children
        for violation in (
            schema_violations(item, child_schema, schemas, name) if child_schema else [f"{name} is unknown"]
        )
    ]


async def test_fake_stripe_responses_match_the_openapi_description(stripe_openapi, tmp_path):
    provider = await DoubleHarness.stripe(tmp_path)
    exchanges = await record_exchanges(provider)
    await provider.close()
    violations = set()
    schemas = stripe_openapi["components"]["schemas"]
    for request, response in exchanges:
        path = next(
            path
            for path in stripe_openapi["paths"]
            if re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", path), request.path)
        )
        content = stripe_openapi["paths"][path][request.method.lower()]["responses"]["200"]["content"]
        violations.update(schema_violations(response, content["application/json"]["schema"], schemas, path))
    assert violations == set()
    # The validator itself must notice a wrong enum value, an unknown field and a wrong type.
    assert (
        len(
            schema_violations({"status": "done", "sum": 1, "id": 1}, schemas["checkout.session"], schemas, "")
        )
        == 3
    )
