"""Tests connecting to a real PostgreSQL server that requires TLS, client certificates and passwords."""

from __future__ import annotations

import base64
import os
import re
import shutil
import signal
import ssl
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from tests.support.conformance.batches import LOG
from tests.support.conformance.certificates import Authority
from tests.support.engines import directory_for, free_port, listens, running, unavailable
from veltrix.adapters.postgres import (
    Postgres,
    PostgresLedger,
    PostgresSettings,
    create_roles,
    migrate,
)
from veltrix.adapters.postgres.connections import NonCancellingConnection, find_primary
from veltrix.adapters.postgres.inspection import inspect_servers
from veltrix.adapters.postgres.roles import OWNER, PROCESSING, scram_verifier
from veltrix.lab.cluster import postgres
from veltrix.lab.cluster.tools import EngineMissing, Tools, unprivileged_account
from veltrix.ports.errors import Mismatch, Unavailable
from veltrix.ports.ledger import Term

PASSWORDS = {OWNER: "owner's own", PROCESSING: "processing's own"}
# Local clients need TLS and a certificate from the test CA. Service roles also need a password.
PG_HBA_RULES = """
hostssl all postgres 127.0.0.1/32 trust clientcert=verify-ca
hostssl all all 127.0.0.1/32 scram-sha-256 clientcert=verify-ca
host all all 192.0.2.0/24 md5
host all all 192.0.2.0/24 password
"""


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("certificates")


@pytest.fixture(scope="module")
def tls_settings(engine_tools: Tools, certificates: Path) -> Iterator[PostgresSettings]:
    """The superuser's connection settings for a server that requires TLS."""
    authority = Authority(certificates)
    client, client_key = authority.issue("client")
    with directory_for("postgres-tls") as directory:
        node = postgres.PostgresNode("postgres", "127.0.0.1", free_port(), directory)
        try:
            account = unprivileged_account()
            account.chown(directory)
            initdb = account.wrap_command(postgres.init_command(engine_tools, node))
            files = {"ssl_ca_file": authority.file}
            files["ssl_cert_file"], files["ssl_key_file"] = authority.issue("postgres")
            server_files = {name: directory / path.name for name, path in files.items()}
            settings = {
                "ssl": "on",
                "fsync": "off",
                **{name: str(path) for name, path in server_files.items()},
            }
            start = account.wrap_command(postgres.start_command(engine_tools, node, settings))
        except EngineMissing as missing:
            unavailable(missing)
        subprocess.run([*initdb, "--no-sync"], check=True, capture_output=True, cwd=directory)
        (node.data / "pg_hba.conf").write_text(PG_HBA_RULES)
        for name, path in server_files.items():
            shutil.copy(files[name], path)
            path.chmod(0o600)
            account.chown(path)
        with running(start, directory / "log", signal.SIGQUIT) as server:
            server.wait_until(lambda: listens(node.host, node.port), "PostgreSQL behind TLS")
            server.wait_until(lambda: "ready to accept" in server.log.read_text(), "PostgreSQL behind TLS")
            yield PostgresSettings(
                (node.address,),
                user=postgres.SUPERUSER,
                tls="verify-full",
                ca_file=authority.file,
                certificate_file=client,
                key_file=client_key,
                connect_timeout_s=10.0,
            )


async def test_migration_and_takeover_work_with_mutual_tls_and_passwords(tls_settings: PostgresSettings):
    await create_roles(tls_settings, passwords=PASSWORDS)
    await migrate(replace(tls_settings, user=OWNER, password=PASSWORDS[OWNER]), vault=False)
    owner = await Postgres.open(replace(tls_settings, user=PROCESSING, password=PASSWORDS[PROCESSING]))
    try:
        head = await PostgresLedger(owner).take_over(0, Term(epoch=1, revision=1), "me", LOG)
        assert head.next_offset == 0
        encrypted = "SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()"
        assert await owner.read(lambda connection: connection.fetchval(encrypted)) is True
    finally:
        await owner.close()


@pytest.mark.parametrize(
    "password",
    [
        "plain",
        "m²",
        "Zu\u0308rich",  # a decomposed umlaut
        "Z\u00fcrich",
        "soft\u00adhyphen and\u00a0space",
        "\u00ad",  # SASLprep normalization removes this soft hyphen
        "\u0627\u0628",  # right to left
        "\u0627b²",  # mixed directions are not allowed, so it stays as it is
        "not assigned in 2002: \U0001f600²",
        "control \u0085²",
    ],
)
async def test_a_password_may_have_any_characters(
    tls_settings: PostgresSettings, monkeypatch: pytest.MonkeyPatch, password: str
):
    """The login succeeds, and our SCRAM verifier equals the one that the server computes."""
    await create_roles(tls_settings, passwords={PROCESSING: password})
    pool = await Postgres.open(replace(tls_settings, user=PROCESSING, password=password))
    try:
        await pool.check()
    finally:
        await pool.close()
    link = await find_primary(tls_settings, "test", tls_settings.addresses())
    try:
        statement = await link.connection.fetchval(
            "SELECT format('ALTER ROLE %I PASSWORD %L', $1::text, $2::text)", PROCESSING, password
        )
        await link.connection.execute(statement)
        server_verifier = await link.connection.fetchval(
            "SELECT rolpassword FROM pg_authid WHERE rolname = $1", PROCESSING
        )
    finally:
        link.drop()
    salt = base64.b64decode(server_verifier.split("$")[1].partition(":")[2])
    monkeypatch.setattr(os, "urandom", lambda _: salt)
    assert scram_verifier(password) == server_verifier


async def test_failed_tls_or_login_names_the_server_and_the_reason(
    tls_settings: PostgresSettings, tmp_path: Path
):
    """The TLS mode `require` encrypts without verifying the server, so it needs no CA."""
    await create_roles(tls_settings, passwords=PASSWORDS)
    unknown_ca = Authority(tmp_path, "stranger").file
    for invalid_settings, reason in (
        (replace(tls_settings, tls="disable"), "no encryption"),
        (replace(tls_settings, certificate_file=None, key_file=None), "certificate"),
        (
            replace(tls_settings, user=PROCESSING, password="another"),
            "password authentication failed.*postgres.user",
        ),
        (replace(tls_settings, ca_file=unknown_ca), "certificate verify failed"),
        (replace(tls_settings, database="nowhere"), "does not exist.*cluster prepare"),
    ):
        pool = await Postgres.open(invalid_settings)
        with pytest.raises(Unavailable, match=reason) as raised:
            await pool.check()
        assert tls_settings.hosts[0] in str(raised.value)
        await pool.close()
    pool = await Postgres.open(replace(tls_settings, tls="require", ca_file=None))
    await pool.check()
    await pool.close()


async def test_a_ca_certificate_without_key_usage_is_explained(
    tls_settings: PostgresSettings, certificates: Path, monkeypatch: pytest.MonkeyPatch
):
    """Where Python insists on a key usage, as 3.13 does by default, the error says how to make the CA."""
    create_context = ssl.create_default_context

    def create_strict_context(*arguments: Any, **options: Any) -> ssl.SSLContext:
        context = create_context(*arguments, **options)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", create_strict_context)
    invalid_settings = replace(tls_settings, ca_file=certificates / "authority-without-key-usage.pem")
    explanation = "key usage extension.*keyUsage=critical,keyCertSign,cRLSign"
    pool = await Postgres.open(invalid_settings)
    with pytest.raises(Unavailable, match=explanation):
        await pool.check()
    await pool.close()
    [inspected] = await inspect_servers(invalid_settings, timeout_s=10.0)
    assert re.search(explanation, inspected.error)


async def test_only_rules_without_a_safe_password_are_weak(tls_settings: PostgresSettings):
    """An `md5` rule is not weak: the server uses SCRAM if the password is stored as SCRAM, the default."""
    [server] = await inspect_servers(tls_settings, timeout_s=10.0)
    assert server.weak_rules is not None
    assert [rule.rpartition(" ")[2] for rule in server.weak_rules if "192.0.2.0" in rule] == ["password"]


NEON_REFUSAL = "Neon only supports being given plaintext passwords"


@pytest.mark.parametrize(
    ("tls", "refusal", "error"),
    [
        ("verify-full", NEON_REFUSAL, None),
        ("require", NEON_REFUSAL, Mismatch),
        ("verify-full", "tuple concurrently updated", Unavailable),
    ],
)
async def test_plain_password_needs_a_verified_server_that_refuses_the_hash(
    tls_settings, monkeypatch, tls, refusal, error
):
    statements, execute = [], NonCancellingConnection.execute

    async def refuse_hashes(connection, statement, *arguments):
        statements.append(statement)
        if "PASSWORD 'SCRAM" in statement:
            statement = f"DO $$ BEGIN RAISE internal_error USING MESSAGE = '{refusal}'; END $$"
        return await execute(connection, statement, *arguments)

    monkeypatch.setattr(NonCancellingConnection, "execute", refuse_hashes)
    preparing = create_roles(replace(tls_settings, tls=tls), passwords={PROCESSING: "it's unhashed"})
    if error:
        with pytest.raises(error, match=refusal):
            await preparing
        assert "unhashed" not in "".join(statements)
    else:
        await preparing
        login = replace(tls_settings, user=PROCESSING, password="it's unhashed")
        (await find_primary(login, "test", login.addresses())).drop()
