"""Tests of payment references, the short codes that buyers quote in bank transfers.

A reference encodes an event and a ticket number in an alphabet of 23 characters, with error detection. Each
ticket transfer gives the new holder a different reference.
"""

from __future__ import annotations

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from veltrix.domain import limits
from veltrix.domain.events.event import BankTransfer
from veltrix.domain.money.orders import order_of
from veltrix.domain.money.payment_reference import (
    find_payment_references,
    payer_named_in,
    payment_reference,
    payment_references,
    read_payment_reference,
    transfer_code,
)
from veltrix.domain.orders.registration import (
    EncryptedPayload,
    FormerHolder,
    Registration,
    RegistrationStatus,
    Ticket,
)

EVENT = "evt_" + "0" * 32
OTHER_EVENT = "evt_" + "1" * 32
TICKET_NUMBERS = st.integers(1, 2**31)


def reference(number: int, event: str = EVENT) -> str:
    """Return the reference of a registration whose first ticket has this number."""
    payload = EncryptedPayload("key", "cmd", form_version=1, sealed=b"")
    tickets = (
        Ticket(number, "std", price_minor=4900, currency="EUR"),
        Ticket(number + 1, "std", price_minor=4900, currency="EUR"),
    )
    return payment_reference(
        Registration(
            "reg_" + "a" * 32,
            event,
            arrival=1,
            status=RegistrationStatus.HELD,
            person="p",
            payload=payload,
            items=tickets,
            decided_ms=0,
            changed_ms=0,
        )
    )


@given(TICKET_NUMBERS)
@example(23**5 - 1)
@example(23**5)
def test_reference_decodes_to_its_ticket_regardless_of_case_and_separators(number):
    """The explicit examples are on both sides of the first number that needs six digits in base 23."""
    code = reference(number)
    assert len(code.replace("-", "")) <= 12
    for typed in (code, code.lower(), code.replace("-", ""), f" {code.replace('-', ' – ')} "):
        assert read_payment_reference(typed, EVENT) == number
    assert read_payment_reference(code, OTHER_EVENT) is None


@given(st.integers(1, 10**7), st.integers(1, limits.FORMER_HOLDERS_MAX))
def test_each_holder_has_a_reference_that_names_their_order(number, transfers):
    payload = EncryptedPayload("key", "cmd", form_version=1, sealed=b"")
    tickets = (Ticket(number, "std", price_minor=4900, currency="EUR"),)
    registration = Registration(
        "reg_" + "a" * 32,
        EVENT,
        arrival=1,
        status=RegistrationStatus.HELD,
        person="p",
        payload=payload,
        items=tickets,
        decided_ms=0,
        changed_ms=0,
    )
    registration.former_holders = tuple(
        FormerHolder(f"ord_{index}", index + 1, "p", payload) for index in range(transfers)
    )
    references = payment_references(registration)
    assert (references[0], references[-1]) == (reference(number), payment_reference(registration))
    orders = [*(former.order for former in registration.former_holders), order_of(registration)]
    assert [payer_named_in(f"{text} Ada", registration) for text in references[1:]] == orders[1:]


def test_references_stay_the_same():
    """Pending bank transfers quote these references, so the encoding must never change."""
    assert reference(1) == "4J7KH-39XJ8"
    assert reference(17) == "4J7KJ-J3JPF"


@given(TICKET_NUMBERS, st.data())
def test_wrong_or_swapped_character_is_detected(number, data):
    right = reference(number).replace("-", "")
    index = data.draw(st.integers(0, len(right) - 1))
    other = data.draw(st.sampled_from("ACDEFHJKMNPRTUWXY346789"))
    wrong = right[:index] + other + right[index + 1 :]
    swapped = right[:index] + right[index : index + 2][::-1] + right[index + 2 :]
    for typed in (wrong, swapped):
        assert read_payment_reference(typed, EVENT) == (number if typed == right else None)


@pytest.mark.parametrize("text", ["", "-", "x", "K7WMX", "ÄÖÜ" * 4, "0" * 10, "F" * 5_000, "\0" * 10])
def test_arbitrary_text_is_not_read_as_a_reference(text):
    assert read_payment_reference(text, EVENT) is None
    assert find_payment_references(text, EVENT) == []


def test_references_are_found_in_remittance_text_despite_noise_and_breaks():
    first, second = reference(17), reference(23**5 + 4)
    text = (
        f"SVWZ+Conference {first[:3]} {first[3:].lower()}, and {second}Ada Lovelace "
        f"{reference(5, OTHER_EVENT)}"
    )
    assert find_payment_references(text, EVENT) == [17, 23**5 + 4]
    assert find_payment_references(text, OTHER_EVENT) == [5]


def test_transfer_qr_payload_follows_epc069_and_is_empty_above_the_maximum_amount():
    account = BankTransfer("Friends  of Autumn", "DE02120300000000202051", days=14)
    expected = "BCD\n002\n1\nSCT\n\nFriends of Autumn\nDE02120300000000202051\nEUR68.05\n\n\n4J7KH-39XJ8"
    assert transfer_code(account, 6805, "4J7KH-39XJ8") == expected
    assert transfer_code(account, 10**11, "4J7KH-39XJ8") == ""
