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


def a_key():
    """A new private key, and its PEM."""
    key = rsa.generate_private_key(65537, 2048)
    form = serialization.PrivateFormat.PKCS8
    return key, key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption())


def certificate(names, key, issuer, issuer_key, *, authority):
    """A certificate in PEM."""
    subject = x509.Name([x509.NameAttribute(name, value) for name, value in names.items()])
    made = (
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
    return made.subject, made.public_bytes(serialization.Encoding.PEM)


def wallet_files(folder):
    """Write an operator's certificates and keys into the folder, and return their settings."""
    authority_key, _ = a_key()
    key, private = a_key()
    issuer, authority = certificate(
        {NameOID.COMMON_NAME: "Authority"}, authority_key, None, authority_key, authority=True
    )
    names = {NameOID.USER_ID: "pass.org.example", NameOID.ORGANIZATIONAL_UNIT_NAME: "TEAM123456"}
    _, own = certificate(names, key, issuer, authority_key, authority=False)
    account = {"client_email": "passes@example.org", "private_key": private.decode()}
    public = key.public_key().public_bytes(
        serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    for name, content in {
        "authority.pem": authority,
        "pass.pem": own + authority,
        "own.pem": own,
        "key.pem": private,
        "public.pem": public,
        "account.json": json.dumps(account).encode(),
    }.items():
        (folder / name).write_bytes(content)
    return folder


def configured(files, **changes):
    """The service's settings with wallets."""
    given = {
        "APPLE_CERTIFICATE_FILE": str(files / "pass.pem"),
        "APPLE_KEY_FILE": str(files / "key.pem"),
        "GOOGLE_ISSUER": "3388",
        "GOOGLE_ACCOUNT_FILE": str(files / "account.json"),
    } | changes
    variables = {f"VELTRIX_WALLET_{name}": value for name, value in given.items() if value}
    variables["VELTRIX_DATA_DIRECTORY"] = str(files)
    return registration_settings(load(environ=variables).config, 80, Metrics(), {})
