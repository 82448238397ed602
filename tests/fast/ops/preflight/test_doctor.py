"""Tests how `veltrix doctor` evaluates certificates, partition owners, readiness and the canary.

The canary is a trial registration whose notice (confirmation) must be delivered. Each partition of the
command log, and the "ticker" and "checker" background roles, must be owned by a process. A result's `said` is
its message.
"""

from __future__ import annotations

import asyncio
import time
from dataclasses import fields, is_dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from tests.support.clock import wall_clock
from tests.support.preflight.valid_config import load_valid_config
from veltrix.app.problems.certificates import Expiry
from veltrix.app.telemetry import certificate_files, not_after_s
from veltrix.domain import limits
from veltrix.observability.diagnosis import Diagnosis
from veltrix.ops import canary
from veltrix.ops.canary import Api, CanaryFailed, check_notice
from veltrix.ops.doctor import judge_expiry, judge_owners, judge_service
from veltrix.ops.findings import State


@pytest.mark.parametrize(
    ("left_s", "state"),
    [
        (-10.0, State.FAILED),
        (10.0, State.WARNING),
        (limits.CERTIFICATE_MARGIN_S - 1, State.WARNING),
        (limits.CERTIFICATE_MARGIN_S, State.OK),
    ],
)
def test_expired_certificate_fails_and_expiring_one_warns(left_s, state):
    wall_clock.freeze()
    result = judge_expiry("kafka.ca_file", Expiry(time.time() + left_s))
    assert result.state is state
    assert bool(result.remedy) == (state is not State.OK)


def self_signed_pem(expires_at: datetime) -> bytes:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "test")])
    signed = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(expires_at - timedelta(days=10))
        .not_valid_after(expires_at)
        .sign(key, hashes.SHA256())
    )
    return signed.public_bytes(serialization.Encoding.PEM)


def test_certificate_bundle_expires_with_its_earliest_certificate(tmp_path: Path):
    soon, late = datetime(2031, 1, 1, tzinfo=UTC), datetime(2032, 1, 1, tzinfo=UTC)
    file = tmp_path / "ca.pem"
    file.write_bytes(self_signed_pem(late) + self_signed_pem(soon))
    assert not_after_s(file) == soon.timestamp()
    file.write_bytes(b"no certificate")
    with pytest.raises(ValueError, match=r".+"):
        not_after_s(file)


def test_every_certificate_setting_is_checked_for_expiry():
    certificate_settings = {
        f"{section.name}.{setting.name}"
        for section in fields(load_valid_config().config)
        if is_dataclass(part := getattr(load_valid_config().config, section.name))
        for setting in fields(part)
        if setting.name in ("ca_file", "certificate_file")
    }
    assert "smtp.ca_file" in certificate_settings
    overrides = {name.replace(".", "_"): "/etc/some.pem" for name in certificate_settings}
    # Give each certificate its private key, too.
    overrides |= {
        name.replace("_certificate", "_key"): "/etc/some.key" for name in overrides if "certificate" in name
    }
    config = load_valid_config(None, **overrides).config
    assert {name for name, _ in certificate_files(config)} == certificate_settings


def test_unowned_partitions_and_roles_fail():
    """The three results are for the partitions, the ticker and the checker."""
    all_roles = {f"partition/{number}" for number in range(6)} | {"ticker", "checker"}
    assert {result.state for result in judge_owners(6, all_roles)} == {State.OK}
    results = judge_owners(6, {"partition/1", "partition/4", "ticker"})
    assert [result.state for result in results] == [State.FAILED, State.OK, State.FAILED]
    assert "partitions 0, 2 to 3, 5:" in results[0].said
    assert judge_owners(6, all_roles - {"partition/2"})[0].said.startswith("no process owns partition 2:")


def test_readiness_problems_are_reported_with_remedies():
    """If `/readyz` lists no problems, the doctor explains the failed checks instead."""
    ledger_down = Diagnosis("ledger_answers", "PostgreSQL does not answer: refused", "start it")
    results = judge_service("http://r", {"started": True}, [ledger_down], ready=True)
    assert [(result.state, result.remedy) for result in results] == [
        (State.OK, ""),
        (State.WARNING, "start it"),
    ]
    results = judge_service("http://r", {"started": True, "commands_accepted": False}, [], ready=False)
    assert {result.state for result in results} == {State.FAILED}
    assert results[0].said == "not ready at http://r: commands_accepted"
    assert "cannot be appended to the log" in results[1].said
    assert "repair Kafka" in results[1].remedy


@pytest.mark.parametrize(
    ("statuses", "state"),
    [
        ([("email", "accepted", "")], State.OK),
        ([("email", "accepted", ""), ("webhook", "accepted", "")], State.OK),
        ([("email", "dead", "gave up after 8 attempts")], State.FAILED),
        ([("email", "refused", "550 no such user")], State.FAILED),
        ([("email", "pending", "421 try later")], State.FAILED),
        ([], State.FAILED),
    ],
)
async def test_canary_passes_only_if_every_channel_accepts_its_notice(statuses, state):

    async def read(registration: str) -> list[tuple[str, str, str]]:
        assert registration == "reg_1"
        return list(statuses)

    result = await check_notice("reg_1", read, within_s=0.01)
    assert result.state is state
    for channel, status, reason in statuses if state is State.FAILED else ():
        assert channel in result.said and status in result.said and reason in result.said


async def test_canary_polls_until_its_notice_is_accepted(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(canary, "_POLL_S", 0.0)
    statuses = iter([[], [("email", "attempting", "")], [("email", "accepted", "")]])

    async def read(registration: str) -> list[tuple[str, str, str]]:
        return next(statuses)

    assert (await check_notice("reg_1", read, within_s=10)).state is State.OK


async def test_closed_port_raises_refused():
    with pytest.raises(CanaryFailed, match="does not answer"):
        await asyncio.to_thread(Api("http://127.0.0.1:1", "key").request, "GET", "/readyz")
