"""Tests the probe of the public address, and the check of the certificates that servers present."""

from dataclasses import replace

import pytest

from tests.support.conformance.own_postgres import own_postgres
from tests.support.engines import directory_for, free_port
from tests.support.observability.public_proxy import PublicProxy, public_proxy
from veltrix.app.problems.certificates import check_certificates
from veltrix.app.problems.public_address import probe_public_address, public_address_checks
from veltrix.config import load
from veltrix.lab.cluster.tools import unprivileged_account
from veltrix.ops.findings import State
from veltrix.ops.preflight.problems import run_checks


@pytest.fixture
async def proxy(tmp_path, monkeypatch):
    async with public_proxy(tmp_path) as proxy:
        monkeypatch.setenv("SSL_CERT_FILE", str(proxy.certificate_file))
        yield proxy


def config_with(url, **variables):
    return load(None, environ={"HOME": "/nowhere", "VELTRIX_HTTP_PUBLIC_URL": url, **variables}).config


async def due_certificates(config):
    return [problem.problem async for problem in check_certificates(config)]


@pytest.mark.parametrize(
    ("certificate", "fault"),
    [
        ({"days_left": -1}, "certificate has expired"),
        ({"days_left": 60, "address": "127.0.0.2"}, "mismatch"),
        ({"days_left": 60}, "something other than Veltrix answers, with status 200"),
    ],
)
async def test_probe_names_what_a_browser_would_run_into(proxy, certificate, fault):
    proxy.present(**certificate)
    assert fault in await probe_public_address(config_with(proxy.url))


async def test_unreachable_address_is_a_warning_that_can_be_turned_off():
    url = f"https://127.0.0.1:{free_port()}"
    assert [result.state for result in await run_checks(public_address_checks(config_with(url)))] == [
        State.WARNING
    ]
    assert public_address_checks(config_with(url, VELTRIX_ALERTS_PROBE_PUBLIC_URL="false")) == {}


@pytest.mark.parametrize(
    ("days_left", "lifetime_days", "problems"),
    [(22, 730, 0), (20, 90, 1), (-1, 90, 2), (14, 45, 0), (10, 45, 1), (2, 6, 0)],
)
async def test_certificate_is_due_only_after_its_usual_renewal(proxy, days_left, lifetime_days, problems):
    """An expired certificate is due, and its expiry is a second problem."""
    proxy.present(days_left, lifetime_days)
    assert len(await due_certificates(config_with(proxy.url))) == problems


async def test_engine_that_has_not_loaded_its_renewed_certificate_is_reported(engine_tools):
    with directory_for("certificate") as directory:
        issuer = PublicProxy(directory)
        issuer.present(days_left=5)
        file = issuer.certificate_file
        file.chmod(0o600)
        unprivileged_account().chown(file)
        with own_postgres(engine_tools, ssl="on", ssl_cert_file=file, ssl_key_file=file) as server:
            issuer.present(days_left=60)
            address = f"{server.host}:{server.port}"
            config = config_with("http://localhost")
            postgres = replace(config.postgres, hosts=(address,), tls="verify-full", ca_file=file)
            assert await due_certificates(replace(config, postgres=postgres)) == [
                f"the certificate of {address} needs renewal: valid for 5 days"
            ]
