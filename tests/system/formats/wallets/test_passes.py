"""Apple Wallet and Google Wallet tickets, signed with test certificates and verified with openssl."""

from __future__ import annotations

import base64
import hashlib
import io
import json
import subprocess
import zipfile

import pytest

from tests.support.platform import fast_settings, order_body, running_platform
from tests.support.site.wallet_settings import settings_with_wallets, wallet_files
from veltrix.formats.wallets.google import SAVE_URL


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    """A directory with the certificates and keys that an operator would configure."""
    return wallet_files(tmp_path_factory.mktemp("wallet"))


def openssl(*command):
    """Run openssl and return its output."""
    result = subprocess.run(["openssl", *map(str, command)], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    return result.stdout


async def test_passes_are_signed_and_show_the_ticket(files, tmp_path):
    wallets = settings_with_wallets(files)
    settings = fast_settings(apple_passes=wallets.apple_passes, google_passes=wallets.google_passes)
    async with running_platform(settings) as platform:
        event = await platform.open_event(venue="Town hall", hall="= Empore Süd\n[main]\nA: 1")
        registered = (await platform.register(event, order_body("Ada"))).json()
        path = f"/r/{registered['link']}"
        page = (await platform.public.get(f"{path}/tickets")).text
        assert f"{path}/apple-wallet/1" in page
        assert f"{path}/google-wallet/1" in page
        apple = await platform.public.get(f"{path}/apple-wallet/1")
        google = await platform.public.get(f"{path}/google-wallet/1")
        assert (await platform.public.get(f"{path}/apple-wallet/2")).status_code == 404
    ticket_code = registered["registration"]["seats"][0]["ticket"]

    assert apple.headers["content-type"] == "application/vnd.apple.pkpass"
    with zipfile.ZipFile(io.BytesIO(apple.content)) as archive:
        archive.extractall(tmp_path)
    manifest = json.loads((tmp_path / "manifest.json").read_bytes())
    assert {"pass.json", "icon.png", "icon@2x.png"} <= set(manifest)
    for name, digest in manifest.items():
        assert hashlib.sha1((tmp_path / name).read_bytes()).hexdigest() == digest
    signature_options = ("-in", tmp_path / "signature", "-content", tmp_path / "manifest.json")
    trust_options = ("-CAfile", files / "authority.pem", "-purpose", "any")
    openssl(
        "cms",
        "-verify",
        "-binary",
        "-inform",
        "DER",
        *signature_options,
        *trust_options,
        "-out",
        tmp_path / "out",
    )
    apple_pass = json.loads((tmp_path / "pass.json").read_bytes())
    assert apple_pass["passTypeIdentifier"] == "pass.org.example"
    assert apple_pass["teamIdentifier"] == "TEAM123456"
    assert apple_pass["barcodes"][0]["message"].endswith(ticket_code)
    assert "Empore Süd · Row A, seat 1" in str(apple_pass["eventTicket"])

    location = google.headers["location"]
    assert location.startswith(SAVE_URL)
    token, _, signature = location.removeprefix(SAVE_URL).rpartition(".")
    (tmp_path / "token").write_text(token)
    (tmp_path / "token.sig").write_bytes(base64.urlsafe_b64decode(signature + "=="))
    openssl("dgst", "-sha256", "-verify", files / "public.pem", "-signature", tmp_path / "token.sig",
            tmp_path / "token")  # fmt: skip
    claims = json.loads(base64.urlsafe_b64decode(token.partition(".")[2] + "=="))
    (google_pass,) = claims["payload"]["eventTicketObjects"]
    assert "Empore Süd · Row A, seat 1" in str(google_pass)
    assert google_pass["ticketHolderName"] == "Ada"
    assert google_pass["barcode"]["alternateText"] == ticket_code
