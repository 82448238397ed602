"""Tests of parsing names and e-mail addresses from text that organizers paste to invite people."""

from random import Random

import pytest

from veltrix.features.invitations.address_lists import read_people
from veltrix.formats.formatting.email_addresses import canonical_email, cleaned_email

ADA, BOB = ("Ada Lovelace", "ada@example.org"), ("Bob King", "bob@example.org")
WITHOUT_NAMES = [("", "ada@example.org"), ("", "bob@example.org")]


@pytest.mark.parametrize(
    ("text", "people"),
    [
        ("ada@example.org, bob@example.org", WITHOUT_NAMES),
        ("ada@example.org\N{IDEOGRAPHIC COMMA}bob@example.org", WITHOUT_NAMES),
        ("ada@example.org\N{ARABIC SEMICOLON} bob@example.org", WITHOUT_NAMES),
        ("Ada Lovelace <ada@example.org>\N{ARABIC COMMA} Bob King <bob@example.org>", [ADA, BOB]),
        ("ada@example.org bob@example.org", WITHOUT_NAMES),
        ("\nada@example.org;\r\n\r\nmailto:bob@example.org.\n", WITHOUT_NAMES),
        ("To: Ada Lovelace <ada@example.org>, Bob King <bob@example.org>", [ADA, BOB]),
        ("Ada Lovelace <ada@example.org> Bob King<bob@example.org>", [ADA, BOB]),
        ('"Lovelace, Ada" <ada@example.org>; King, Bob <bob@example.org>', [ADA, BOB]),
        ("Lovelace, Ada <ada@example.org>", [ADA]),
        ("Ada Lovelace\nada@example.org\n\nBob King\nbob@example.org", [ADA, BOB]),
        (
            "ada@example.org\nAda Lovelace\nbob@example.org",
            [WITHOUT_NAMES[0], ("", "Ada Lovelace"), WITHOUT_NAMES[1]],
        ),
        ("Guests:\nada@example.org\nBob King", [("", "Guests:"), WITHOUT_NAMES[0], ("", "Bob King")]),
        ("'ada@example.org' <ada@example.org>", WITHOUT_NAMES[:1]),
        ("1. Ada Lovelace - ada@example.org\n- bob@example.org (Bob King)", [ADA, BOB]),
        ("Ada\tLovelace\tada@example.org\t+44 20 1234\nbob@example.org\tBob King\tAcme", [ADA, BOB]),
        ("E-Mail:\nada@example.org; bob@example.org", WITHOUT_NAMES),
        ("Friends: ada@example.org and bob@example.org;", WITHOUT_NAMES),
        ("Lovelace, Ada (R&D, UK) <ada@example.org>; Bob King | Acme <bob@example.org>", [ADA, BOB]),
        (
            "Lovelace, Ada, Dr. <ada@example.org>, King, Bob <bob@example.org>",
            [("Dr. Ada Lovelace", ADA[1]), BOB],
        ),
        ("van der King, Bob [EXT] <bob@example.org>", [("Bob van der King", BOB[1])]),
        ('"Ada Lovelace, PhD" <ada@example.org>; Bob King, Sales <bob@example.org>', [ADA, WITHOUT_NAMES[1]]),
        ("=?utf-8?q?Ada_Lovelace?= <ada@example.org>, Bob\n King <bob@example.org>", [ADA, BOB]),
        ("Ada Lovelace <ada@example.org<mailto:ada@example.org>>", [ADA]),
        ("Ada Lovelace (ada@example.org) <ada@example.org>; Bob King [mailto:bob@example.org]", [ADA, BOB]),
        ('"First Name","Last Name","Email"\n"Ada","Lovelace","ada@example.org"', [ADA]),
        ('"Ada","Lovelace","ada@example.org"\n"Acme Ltd";"King, Bob";"bob@example.org"', [ADA, BOB]),
        ("Name;Ort;E-Mail\nLovelace, Ada;Bonn;ada@example.org\nBob King <bob@example.org>", [ADA, BOB]),
        ('Name\tEmail\n"Ada\nLovelace"\tada@example.org\nEmail,Name\nbob@example.org,Bob King', [ADA, BOB]),
        ("ada@example.org Ada Lovelace bob@example.org Bob King", [ADA, BOB]),
        ("Could you invite ada@example.org and bob@example.org to the party", WITHOUT_NAMES),
        ("Guest list\nada@example.org", [("", "Guest list"), WITHOUT_NAMES[0]]),
        ("Ada Lovelace:ada@example.org\nBob\tKing\tbob@example.org\tBonn", [ADA, BOB]),
        ("Name,Email,Email 2\nAda Lovelace,,ada@example.org\nBob King,bob@example.org (work),", [ADA, BOB]),
        ("Company,Email\nAcme Ltd,ada@example.org", WITHOUT_NAMES[:1]),
        ("Lovelace\tAda\tada@example.org", WITHOUT_NAMES[:1]),
        ("Ada Augusta\tLovelace\tada@example.org", WITHOUT_NAMES[:1]),
        ("Ada Lovelace\tAcme\tlovelace@example.org", [(ADA[0], "lovelace@example.org")]),
        (
            "Ada Augusta\tLovelace\tada@example.org\nBob\tKing\tbob@example.org",
            [("Ada Augusta Lovelace", ADA[1]), BOB],
        ),
        ("ada@example.org;Ada;Byron King\nbob@example.org;Bob;King", [("Ada Byron King", ADA[1]), BOB]),
        ("Lovelace, Ada\tada@example.org", [ADA]),
        ("Firma;Name;Vorname;E-Mail\nAcme;Lovelace;Ada;ada@example.org", [ADA]),
        ("Email,Name\nada@example.org,Ada Lovelace", [ADA]),
        ("Ada Lovelace,ada@example.org,Bob King,bob@example.org", [ADA, BOB]),
        (
            "Ada Lovelace\nada@example.org, bob.example.org",
            [("", "Ada Lovelace"), WITHOUT_NAMES[0], ("", "bob.example.org")],
        ),
    ],
)
def test_names_and_addresses_are_found(text, people):
    """Text that is not an address is kept, so that the preview can report it."""
    assert [(person.name, cleaned_email(person.address)) for person in read_people(text)] == people


@pytest.mark.parametrize("piece", ["<", '"', "a ", "@", ", ", "a.", "<a@b ", "\t"])
def test_very_long_line_parses_and_names_stay_within_200_characters(piece):
    assert all(len(person.name) <= 200 for person in read_people(piece * 20_000 + " ada@example.org"))


def invited_addresses(text):
    people = read_people(text)
    return [
        email for person in people if not person.skip_reason and (email := canonical_email(person.address))
    ]


@pytest.mark.parametrize("form", ["{}", "Ada King {}", "Ada King <{}>", "Ada\t{}", "Name;Email\nAda King;{}"])
@pytest.mark.parametrize(
    "typo",
    [
        "ada. king@example.org",
        "ada king@example.org",
        "in. king@example.org",
        "Ada_ King@example.org",
        "ada@example.co. uk",
    ],
)
def test_a_part_of_a_mistyped_address_is_never_invited(form, typo):
    """The valid-looking part may be a stranger's address, so the whole text is reported instead."""
    assert invited_addresses(form.format(typo)) == []
    assert any(typo in person.address for person in read_people(form.format(typo)))


@pytest.mark.parametrize(
    "text",
    [
        "Name,E-mail 1 - Label,E-mail 1 - Value\nAda,* Home,ada@example.org ::: king@example.com",
        "Ada\tada@example.org\tking@example.com",
        "Display Name,Primary Email,Secondary Email\nAda,ada@example.org,king@example.com",
    ],
)
def test_a_contact_with_two_addresses_is_invited_once(text):
    """The second address is reported as left out, with the reason "further"."""
    people = [(person.address, person.skip_reason) for person in read_people(text)]
    assert people == [("ada@example.org", None), ("king@example.com", "further")]


def test_every_address_is_found_in_random_surrounding_text():
    random = Random(1)
    pieces = [*'\n\n\t,;|"<>() ', "Ada", "king", "To:", "\nName,Email\n", "\nE-Mail\tOrt\n", *[" {} "] * 4]
    for _ in range(1_000):
        form = "".join(random.choices(pieces, k=14))
        addresses = [f"p{number}@example.org" for number in range(form.count("{}"))]
        parsed = " ".join(person.address for person in read_people(form.format(*addresses)))
        assert all(address in parsed for address in addresses), form
