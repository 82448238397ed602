"""Parsing VAT IDs leniently: an ID is rejected only if it is certainly invalid."""

import pytest

from veltrix.formats.formatting.vat_ids import EXAMPLES, parse_vat_id
from veltrix.foundation.schemas.registration_requests import Buyer, check_postal_address


@pytest.mark.parametrize(
    ("text", "country", "normalized"),
    [
        ("de 123.456.788", "DE", "DE123456788"),
        ("123 456 788", "DE", "DE123456788"),
        ("DE123456788", "FR", "DE123456788"),
        ("U13585627", "AT", "ATU13585627"),
        ("FR 40 303 265 045", "FR", "FR40303265045"),
        ("nl004495445b01", "", "NL004495445B01"),
        ("el 094259216", "GR", "EL094259216"),
        ("094259216", "GR", "EL094259216"),
        ("GB 980 7806 84", "GB", "GB980780684"),
        ("CHE-107.787.577 MWST", "CH", "CHE-107.787.577 MWST"),
        ("CHE-107.787.577", "CH", "CHE-107.787.577"),
        ("NO 995 525 828 MVA", "NO", "NO 995 525 828 MVA"),
        ("995525828", "NO", "995525828"),
        ("12-3456789", "US", "12-3456789"),
        ("US 12-3456789", "DE", "US 12-3456789"),
        ("12345", "", "12345"),
        ("USt-IdNr. DE123456788", "DE", "DE123456788"),
        ("TVA FR11123456782", "FR", "FR11123456782"),
        ("VAT GB123456727", "GB", "GB123456727"),
        ("BTW BE0123456749", "BE", "BE0123456749"),
        ("BTW BE 0123.456.749 (Gent)", "NL", "BE0123456749"),
        ("VAT No. 123 4567 27", "GB", "GB123456727"),
        ("P.IVA n. 12345670017", "IT", "IT12345670017"),
        ("VAT number is 123456727", "GB", "GB123456727"),
        ("VAT NO 123456727", "GB", "GB123456727"),
        ("VAT NO 995525828", "DE", "NO 995525828"),
        ("vat de 123456788", "FR", "DE123456788"),
        ("Tax no 995525828", "US", "995525828"),
        ("NIP1234567819", "PL", "PL1234567819"),
        ("CIF B-12345674", "ES", "ESB12345674"),
        ("UID: AT U 1234 5675", "DE", "ATU12345675"),
        ("GR094259216", "GR", "EL094259216"),
        ("MWST-Nr. CHE-107.787.577 MWST", "LI", "CHE-107.787.577 MWST"),
        ("Org.nr. 995 525 828 MVA", "NO", "995 525 828 MVA"),
        ("EIN: 12-3456789", "US", "12-3456789"),
        ("Federal Tax ID 12-3456789", "US", "12-3456789"),
        ("ABN 51 824 753 556", "AU", "51 824 753 556"),
        ("GST/HST No. 123456782 RT0001", "CA", "123456782 RT0001"),
        ("GSTIN 27AAPFU0939F1ZV", "IN", "27AAPFU0939F1ZV"),
        ("RFC MAB 930714 8T4", "MX", "MAB 930714 8T4"),
    ],
)
def test_vat_id_is_normalized_from_common_spellings(text, country, normalized):
    """An ID that cannot be validated is kept as typed."""
    assert parse_vat_id(text, country) == normalized


@pytest.mark.parametrize(
    ("text", "country"),
    [
        ("none", "US"),
        ("DE12345678", "DE"),
        ("DE123456789", "DE"),
        ("12/345/67890", "DE"),
        ("CHE-107", "CH"),
        ("VAT DE123456789", "US"),
        ("TVA FR 123456788", "DE"),
        ("CHE-107", "US"),
    ],
)
def test_vat_id_without_valid_digits_is_rejected(text, country):
    assert parse_vat_id(text, country) is None


@pytest.mark.parametrize(
    ("text", "country", "prefix"),
    [("123", "AT", "ATU"), ("1", "GR", "EL"), ("FR1", "DE", "FR"), ("none", "CH", "CHE"), ("none", "US", "")],
)
def test_error_example_uses_the_country_of_the_id_or_else_of_the_address(text, country, prefix):
    [fault] = check_postal_address("", Buyer(vat_id=text, country=country))
    example = fault.params["example"]
    assert example.startswith(prefix) and bool(example) == bool(prefix)


def test_example_vat_ids_are_valid():
    assert {country: parse_vat_id(example, country) for country, example in EXAMPLES.items()} == EXAMPLES


@pytest.mark.parametrize(
    ("text", "country", "is_accepted"),
    [
        ("SIRET 732 829 320 00074", "FR", True),
        ("St.-Nr. 37/123/45678", "DE", True),
        ("SIRET 732 829 320 00075", "FR", False),
        ("123456789", "DE", False),
        ("DE1234567890", "DE", False),
    ],
)
def test_a_buyer_may_give_a_national_tax_number(text, country, is_accepted):
    """A mistyped VAT ID is still refused."""
    assert (not list(check_postal_address("", Buyer(vat_id=text, country=country)))) == is_accepted
