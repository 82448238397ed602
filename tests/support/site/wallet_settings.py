"""An operator's certificates and settings for wallet passes."""

from __future__ import annotations

import json

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.x509.oid import NameOID

from tests.support.clock import VALID_FROM, VALID_UNTIL
from veltrix.app.service_settings import registration_settings
from veltrix.config import load
from veltrix.observability.metrics import Metrics


def generate_rsa_key():
    """Return a new private key and its PEM encoding."""
    key = rsa.generate_private_key(65537, 2048)
    form = serialization.PrivateFormat.PKCS8
    return key, key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption())


def certificate(names, key, issuer, issuer_key, *, authority):
    """Issue a certificate, and return its subject and PEM encoding."""
    subject = x509.Name([x509.NameAttribute(name, value) for name, value in names.items()])
    signed = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer or subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(VALID_FROM)
        .not_valid_after(VALID_UNTIL)
        .add_extension(x509.BasicConstraints(authority, None), critical=True)
        .sign(issuer_key, hashes.SHA256())
    )
    return signed.subject, signed.public_bytes(serialization.Encoding.PEM)


def wallet_files(folder):
    """Write wallet certificates and keys into the folder, and return the folder."""
    authority_key, _ = generate_rsa_key()
    key, private = generate_rsa_key()
    issuer, authority = certificate(
        {NameOID.COMMON_NAME: "Authority"}, authority_key, None, authority_key, authority=True
    )
    # Apple's certificates carry the pass type id and the team id in these two attributes.
    names = {NameOID.USER_ID: "pass.org.example", NameOID.ORGANIZATIONAL_UNIT_NAME: "TEAM123456"}
    _, leaf = certificate(names, key, issuer, authority_key, authority=False)
    account = {"client_email": "passes@example.org", "private_key": private.decode()}
    public = key.public_key().public_bytes(
        serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    for name, content in {
        "authority.pem": authority,
        "pass.pem": leaf + authority,
        "own.pem": leaf,
        "key.pem": private,
        "public.pem": public,
        "account.json": json.dumps(account).encode(),
    }.items():
        (folder / name).write_bytes(content)
    return folder


def settings_with_wallets(files, **changes):
    """Return registration settings with Apple and Google wallets enabled."""
    values = {
        "APPLE_CERTIFICATE_FILE": str(files / "pass.pem"),
        "APPLE_KEY_FILE": str(files / "key.pem"),
        "GOOGLE_ISSUER": "3388",
        "GOOGLE_ACCOUNT_FILE": str(files / "account.json"),
    } | changes
    variables = {f"VELTRIX_WALLET_{name}": value for name, value in values.items() if value}
    variables["VELTRIX_DATA_DIRECTORY"] = str(files)
    return registration_settings(load(environ=variables).config, 80, Metrics(), {})
