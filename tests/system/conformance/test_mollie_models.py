"""Validates our Mollie payment adapter's requests, and our fake Mollie server's responses, against the models
of Mollie's SDK, which are generated from its OpenAPI description.

`record_exchanges` calls the adapter's operations and returns the recorded requests and responses.
"""

from enum import Enum

import pytest

from tests.support.conformance.provider_harnesses import DoubleHarness
from tests.support.conformance.provider_tour import record_exchanges

OPERATIONS = {
    "POST payments": ("PaymentRequest", "PaymentResponse"),
    "GET payments": ("ListPaymentsRequest", "ListPaymentsResponseBody"),
    "GET payments/id": (None, "PaymentResponse"),
    "DELETE payments/id": (None, "PaymentResponse"),
    "POST payments/id/refunds": ("RefundRequest", "RefundResponse"),
    "GET payments/id/refunds": ("ListPaymentsRequest", "ListRefundsResponseBody"),
    "GET refunds": ("ListAllRefundsRequest", "ListAllRefundsResponseBody"),
    "GET profiles/id": (None, "ProfileResponse"),
    "GET balances/id": (None, "EntityBalance"),
    "GET balances/id/transactions": ("ListPaymentsRequest", "ListBalanceTransactionsResponseBody"),
    "GET settlements": ("ListSettlementsRequest", "ListSettlementsResponseBody"),
    "GET settlements/id": (None, "EntitySettlement"),
    "GET settlements/id/payments": ("ListPaymentsRequest", "ListSettlementPaymentsResponseBody"),
    "GET settlements/id/refunds": ("ListPaymentsRequest", "ListSettlementRefundsResponseBody"),
    "GET settlements/id/chargebacks": ("ListPaymentsRequest", "ListSettlementChargebacksResponseBody"),
}
"""The request and response model of each operation. All lists are paginated like the list of payments."""


def unknown_fields(sent, parsed, path=""):
    """Yield the fields and enum values that a model accepted but does not define."""
    if fields := getattr(type(parsed), "model_fields", None):
        parsed = {field.alias or name: getattr(parsed, name) for name, field in fields.items()}
    if isinstance(parsed, Enum) and parsed.value not in [member.value for member in type(parsed)]:
        yield f"{path} = {sent}"
    elif isinstance(sent, dict):
        for name, value in sent.items():
            yield from (
                unknown_fields(value, parsed[name], f"{path}.{name}")
                if name in parsed
                else [f"{path}.{name}"]
            )
    elif isinstance(sent, list):
        for value, item in zip(sent, parsed, strict=True):
            yield from unknown_fields(value, item, path)


@pytest.fixture
async def fake_mollie(tmp_path):
    provider = await DoubleHarness.mollie(tmp_path)
    yield provider
    await provider.close()


async def test_requests_and_responses_fit_mollies_models(fake_mollie):
    from mollie import models

    violations, seen_operations = set(), set()
    for request, response in await record_exchanges(fake_mollie):
        path = "/".join(
            "id" if number == 1 else segment for number, segment in enumerate(request.path_segments)
        )
        seen_operations.add(operation := f"{request.method} {path}")
        for model, body in zip(OPERATIONS[operation], (request.sent, response), strict=True):
            if model:
                violations.update(unknown_fields(body, getattr(models, model).model_validate(body), model))
    assert violations == set()
    assert seen_operations == set(OPERATIONS)
    invalid_request = {"description": "", "amount": {"currency": "EUR", "value": "1.00"}, "notifyUrl": ""}
    assert list(unknown_fields(invalid_request, models.PaymentRequest.model_validate(invalid_request))) == [
        ".notifyUrl"
    ]
