"""What the doctor makes of what it sees."""

from __future__ import annotations

import asyncio
from dataclasses import fields, is_dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from tests.support.preflight.fitting import configured
from veltrix.app.telemetry import certificate_files, not_after_s
from veltrix.observability.diagnosis import Diagnosis
from veltrix.ops import canary
from veltrix.ops.canary import Api, Refused, told
from veltrix.ops.doctor import EXPIRES_SOON_S, judge_expiry, judge_owners, judge_service
from veltrix.ops.findings import State


@pytest.mark.parametrize(
    ("left_s", "state"),
    [
        (-10.0, State.FAILED),
        (10.0, State.WARNING),
        (EXPIRES_SOON_S - 1, State.WARNING),
        (EXPIRES_SOON_S, State.OK),
    ],
)
def test_certificates_are_judged_by_the_time_that_is_left(left_s, state):
    """Expired is ill, soon is poor, both with what to do."""
    look = judge_expiry("kafka.ca_file", 1_000_000.0 + left_s, now_s=1_000_000.0)
    assert look.state is state
    assert bool(look.remedy) == (state is not State.OK)


def certificate(ends: datetime) -> bytes:
    """A certificate of nobody, in PEM."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "test")])
    made = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(ends - timedelta(days=10))
        .not_valid_after(ends)
        .sign(key, hashes.SHA256())
    )
    return made.public_bytes(serialization.Encoding.PEM)


def test_the_first_certificate_of_a_file_to_end_counts(tmp_path: Path):
    """A file of several is as good as the one that ends first; what is no certificate is an error."""
    soon, late = datetime(2031, 1, 1, tzinfo=UTC), datetime(2032, 1, 1, tzinfo=UTC)
    file = tmp_path / "ca.pem"
    file.write_bytes(certificate(late) + certificate(soon))
    assert not_after_s(file) == soon.timestamp()
    file.write_bytes(b"no certificate")
    with pytest.raises(ValueError, match=r".+"):
        not_after_s(file)


def test_every_file_with_certificates_is_watched():
    """Whatever setting names one: its end is told before mails or engines fail."""
    of_all = {
        f"{section.name}.{setting.name}"
        for section in fields(configured().config)
        if is_dataclass(part := getattr(configured().config, section.name))
        for setting in fields(part)
        if setting.name in ("ca_file", "certificate_file")
    }
    assert "smtp.ca_file" in of_all
    keys = {key.replace(".", "_").replace("_certificate", "_key") for key in of_all if "certificate" in key}
    given = {key.replace(".", "_"): "/etc/some.pem" for key in of_all} | dict.fromkeys(keys, "/etc/some.key")
    assert {key for key, _ in certificate_files(configured(None, **given).config)} == of_all


def test_a_service_that_does_not_run_is_missed():
    """What one process at a time must do and nobody does is ill, with the partitions that wait."""
    everything = {f"partition/{number}" for number in range(6)} | {"ticker", "checker"}
    assert {look.state for look in judge_owners(6, everything)} == {State.OK}
    looks = judge_owners(6, {"partition/1", "partition/4", "ticker"})
    assert [look.state for look in looks] == [State.FAILED, State.OK, State.FAILED]
    assert "partitions 0, 2 to 3, 5:" in looks[0].said
    assert judge_owners(6, everything - {"partition/2"})[0].said.startswith("no process owns partition 2:")


def test_registration_says_itself_what_is_wrong():
    """Each problem of `/readyz` is a line with its remedy: ill if nothing is accepted, else poor. A version
    that names no problems has its checks explained."""
    silent = Diagnosis("ledger_answers", "PostgreSQL does not answer: refused", "start it")
    looks = judge_service("http://r", {"started": True}, [silent], ready=True)
    assert [(look.state, look.remedy) for look in looks] == [(State.OK, ""), (State.WARNING, "start it")]
    looks = judge_service("http://r", {"started": True, "commands_accepted": False}, [], ready=False)
    assert {look.state for look in looks} == {State.FAILED}
    assert looks[0].said == "not ready at http://r: commands_accepted"
    assert "cannot be appended to the log" in looks[1].said
    assert "repair Kafka" in looks[1].remedy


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
async def test_the_canarys_notice_is_waited_for_and_judged(statuses, state):
    """Accepted by every channel is well; refused, given up, still pending and never planned are ill, each
    with what is known of it."""

    async def read(registration: str) -> list[tuple[str, str, str]]:
        assert registration == "reg_1"
        return list(statuses)

    look = await told("reg_1", read, within_s=0.01)
    assert look.state is state
    for channel, status, why in statuses if state is State.FAILED else ():
        assert channel in look.said and status in look.said and why in look.said


async def test_a_notice_that_comes_a_little_later_is_well(monkeypatch: pytest.MonkeyPatch):
    """It is asked again until it is accepted."""
    monkeypatch.setattr(canary, "_POLL_S", 0.0)
    answers = iter([[], [("email", "attempting", "")], [("email", "accepted", "")]])

    async def read(registration: str) -> list[tuple[str, str, str]]:
        return next(answers)

    assert (await told("reg_1", read, within_s=10)).state is State.OK


async def test_a_door_that_nobody_opens_is_a_refusal():
    """A port without a server is told as such, not raised as an error of the network."""
    with pytest.raises(Refused, match="does not answer"):
        await asyncio.to_thread(Api("http://127.0.0.1:1", "key").ask, "GET", "/readyz")
