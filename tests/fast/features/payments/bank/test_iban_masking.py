"""Viewers and read-only API keys see only masked IBANs."""

import re
from itertools import product

import pytest

from tests.support.console.browsing import running_console
from tests.support.payments.refund_files import IBAN, OTHER_IBAN, STATEMENT, RefundFileClient
from tests.support.payments.transfers import TRANSFER_PAYMENT
from veltrix.formats.formatting.formats import format_iban
from veltrix.ports.members import Role
from veltrix.services.registration.iban_masking import mask_ibans_in

pytestmark = pytest.mark.extended

PAYER_IBAN, UNMATCHED_PAYMENT_IBAN, IBAN_IN_PURPOSE = (
    "DE75512108001245126199",
    "NL91ABNA0417164300",
    "AT611904300234573201",
)
IBANS = (PAYER_IBAN, OTHER_IBAN, UNMATCHED_PAYMENT_IBAN, IBAN_IN_PURPOSE)
_PARAMETER = re.compile(r"\{(\w+)\}")


@pytest.mark.parametrize(
    ("text", "masked"),
    [
        (f"IBAN+{IBAN} BIC X, {OTHER_IBAN}", "IBAN+DE89 … 3000 BIC X, FR14 … 2606"),
        (f"AB12 {format_iban(IBAN)} 12 EUR", "AB12 DE89 … 3000 12 EUR"),
        ("DE88370400440532013000", "DE88370400440532013000"),
    ],
)
def test_only_ibans_with_valid_check_digits_are_masked(text, masked):
    assert mask_ibans_in(text) == masked


async def create_bank_data(platform):
    """Store IBANs in payments, a manually entered refund account, a refund file and an unmatched payment.

    Return the ids to substitute for each path parameter of the routes.
    """
    refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
    ada = await refund_client.create_paid_order("Ada", PAYER_IBAN)
    bo = await refund_client.create_paid_order("Bo", PAYER_IBAN)
    await refund_client.refund(ada)
    account = {"account_holder": "Somebody", "iban": OTHER_IBAN}
    await platform.organizer.put(f"/v1/registrations/{ada['id']}/refund-account", json=account)
    file = await refund_client.create_file()
    await refund_client.refund(bo)
    statement = STATEMENT.format(
        iban=UNMATCHED_PAYMENT_IBAN, reference=f"Gift from {format_iban(IBAN_IN_PURPOSE)}"
    )
    await platform.organizer.post(
        refund_client.statements_path, content=statement, headers={"content-type": "text/csv"}
    )
    people = [ada["id"], bo["id"]]
    return {"event": [refund_client.event], "ref": people, "registration": people, "file": [file["id"]]}


async def routes_containing(client, router, values, needles):
    """Return the GET routes whose response contains one of the needles."""
    routes = set()
    for endpoint in router.routes:
        operation = endpoint.operations.get("GET")
        names = _PARAMETER.findall(endpoint.path)
        if operation is None or operation.streams or not values.keys() >= set(names):
            continue
        query = {"email": "ada@example.org"} if endpoint.path == "/v1/people/export" else {}
        for chosen in product(*(values[name] for name in names)):
            response = await client.get(
                endpoint.path.format(**dict(zip(names, chosen, strict=True))), params=query
            )
            if any(needle in response.text.replace(" ", "") for needle in needles):
                routes.add(endpoint.path)
    return routes


async def test_no_operation_or_page_shows_a_whole_iban_to_readers():
    async with running_console() as (platform, _, sign_in):
        values = await create_bank_data(platform)
        router = platform.service.app.paths
        reader = platform.client(await platform.new_key("read"))
        viewer = await sign_in(Role.VIEWER)
        masked = [f"{iban[:4]}…{iban[-4:]}" for iban in IBANS]
        for client, examples in (
            (reader, {"/v1/payment-questions", "/v1/registrations/{ref}/history"}),
            (viewer.client, {"/console/events/{event}/payments/refunds"}),
        ):
            assert await routes_containing(client, router, values, IBANS) == set()
            assert await routes_containing(client, router, values, masked) >= examples
        assert (
            OTHER_IBAN
            in (await platform.organizer.get(f"/v1/events/{values['event'][0]}/transfer-refunds")).text
        )
