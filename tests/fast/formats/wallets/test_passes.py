"""Tests for Google Wallet pass contents, and for validation of the Apple and Google Wallet settings.

Among the generated files, `own.pem` is the signing certificate without its chain, `key.pem` is its private
key, and `authority.pem` is the issuer's certificate.
"""

from __future__ import annotations

import base64
import json

import pytest

from tests.support.site.wallet_settings import settings_with_wallets, wallet_files
from veltrix.config import ConfigError
from veltrix.formats.wallets.google import GOOGLE_TOKEN_MAX_CHARS, SAVE_URL
from veltrix.formats.wallets.pass_content import WalletPassContent
from veltrix.ports.errors import Rejected


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    """Return a directory with wallet certificates and keys."""
    return wallet_files(tmp_path_factory.mktemp("wallet"))


def test_google_wallet_link_fits_and_gets_new_ids_when_the_event_moves(files):
    """A link cannot update an object that Google already has, so a moved event needs new ids."""
    place = "Great Hall of the Old University, Unter den Linden 6, 10117 Berlin, Germany"
    content = WalletPassContent(
        f"reg_{'0' * 32}",
        ticket_number=1,
        holder=0,
        event=f"evt_{'0' * 32}",
        title="Annual conference of the society for old instruments",
        organizer="Society for old instruments",
        venue=place,
        starts_at="2031-10-04T19:00:00+02:00",
        ends_at="2031-10-04T22:00:00+02:00",
        name="Ada Lovelace",
        ticket_type="Members with workshop",
        qr_url=f"https://tickets.example.org/t/{'a' * 9}",
        ticket_code="ABCD-EFGH-JKLM",
        colour="#336699",
        language="en",
    )
    ids = set()
    for day in ("04", "05"):
        moved = content._replace(starts_at=f"2031-10-{day}T19:00:00+02:00")
        token = (
            settings_with_wallets(files).google_passes.link(moved, now_s=1_900_000_000).removeprefix(SAVE_URL)
        )
        assert len(token) <= GOOGLE_TOKEN_MAX_CHARS
        payload = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))["payload"]
        ids |= {payload["eventTicketClasses"][0]["id"], payload["eventTicketObjects"][0]["id"]}
    assert len(ids) == 4


def test_an_updated_google_pass_of_a_course_shows_one_day(files):
    start = "2031-10-04T19:00:00+02:00"
    first_day_end = "2031-10-04T22:00:00+02:00"
    last_day_end = "2031-12-04T22:00:00+01:00"
    content = WalletPassContent(
        "reg",
        ticket_number=1,
        holder=0,
        event="evt",
        title="Clay",
        organizer="",
        venue="",
        starts_at=start,
        ends_at=last_day_end,
        name="",
        ticket_type="",
        qr_url="",
        ticket_code="",
        colour="",
        language="en",
        day_ends_at=first_day_end,
    )
    ticket_class = settings_with_wallets(files).google_passes.objects(content)["eventTicketClass"]
    assert ticket_class["dateTime"] == {"start": start, "end": first_day_end}


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"APPLE_CERTIFICATE_FILE": "own.pem"}, "lacks Apple's intermediate certificate"),
        ({"APPLE_CERTIFICATE_FILE": "authority.pem"}, "does not belong"),
        ({"APPLE_KEY_FILE": "own.pem"}, "no private key"),
        ({"GOOGLE_ACCOUNT_FILE": "key.pem"}, "no key of a service account"),
        ({"GOOGLE_ISSUER": "acme"}, "no number"),
    ],
)
def test_invalid_wallet_settings_are_explained_at_startup(files, changes, message):
    changes = {name: str(files / value) if "FILE" in name else value for name, value in changes.items()}
    with pytest.raises(Rejected, match=message) as raised:
        settings_with_wallets(files, **changes)
    assert "wallet." in str(raised.value)


def test_certificate_without_a_key_is_rejected(files):
    with pytest.raises(ConfigError, match="only one of them is given"):
        settings_with_wallets(files, APPLE_KEY_FILE="")
