"""Addresses are read as people paste them."""

import pytest

from veltrix.formatting.email_addresses import cleaned_email
from veltrix.invitations.address_lists import read_people

ADA, BOB = ("Ada Lovelace", "ada@example.org"), ("Bob King", "bob@example.org")
BARE = [("", "ada@example.org"), ("", "bob@example.org")]


@pytest.mark.parametrize(
    ("text", "people"),
    [
        ("ada@example.org, bob@example.org", BARE),
        ("ada@example.org bob@example.org", BARE),
        ("\nada@example.org;\r\n\r\nmailto:bob@example.org.\n", BARE),
        ("To: Ada Lovelace <ada@example.org>, Bob King <bob@example.org>", [ADA, BOB]),
        ("Ada Lovelace <ada@example.org> Bob King<bob@example.org>", [ADA, BOB]),
        ('"Lovelace, Ada" <ada@example.org>; King, Bob <bob@example.org>', [ADA, BOB]),
        ("Lovelace, Ada <ada@example.org>", [ADA]),
        ("Ada Lovelace\nada@example.org\n\nBob King\nbob@example.org", [ADA, BOB]),
        ("ada@example.org\nAda Lovelace\nbob@example.org", [BARE[0], ("", "Ada Lovelace"), BARE[1]]),
        ("Guests:\nada@example.org\nBob King", [("", "Guests:"), BARE[0], ("", "Bob King")]),
        ("'ada@example.org' <ada@example.org>", BARE[:1]),
        ("1. Ada Lovelace - ada@example.org\n- bob@example.org (Bob King)", [ADA, BOB]),
        ("Ada\tLovelace\tada@example.org\t+44 20 1234\nbob@example.org\tBob King\tAcme", [ADA, BOB]),
        ("Lovelace, Ada\tada@example.org", [ADA]),
        ("Firma;Name;Vorname;E-Mail\nAcme;Lovelace;Ada;ada@example.org", [ADA]),
        ("Email,Name\nada@example.org,Ada Lovelace", [ADA]),
        ("Ada Lovelace,ada@example.org,Bob King,bob@example.org", [ADA, BOB]),
        (
            "Ada Lovelace\nada@example.org, bob.example.org",
            [("", "Ada Lovelace"), BARE[0], ("", "bob.example.org")],
        ),
    ],
)
def test_names_and_addresses_are_found(text, people):
    """What is no address is kept, so that the preview can name it."""
    assert [(person.name, cleaned_email(person.address)) for person in read_people(text)] == people


@pytest.mark.parametrize("piece", ["<", '"', "a ", "@", ", ", "a.", "<a@b ", "\t"])
def test_a_long_line_of_anything_is_read(piece):
    """Without an error, and without names longer than a registration's."""
    assert all(len(person.name) <= 200 for person in read_people(piece * 20_000 + " ada@example.org"))
