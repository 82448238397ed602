"""Tests that the preflight check (of fitness for production) reports secret files that other users can
access.

`VALID_ENVIRONMENT` has the environment variables of a valid cluster, which `load_valid_config()` loads with
overrides.
"""

import pytest

from tests.support.preflight.valid_config import VALID_ENVIRONMENT, describe_findings, load_valid_config
from veltrix.config import load
from veltrix.ops.preflight.configuration import judge_files


@pytest.mark.parametrize("mode", [0o644, 0o640, 0o604, 0o620])
def test_configuration_with_a_password_must_be_private(tmp_path, mode):
    file = tmp_path / "veltrix.toml"
    file.write_text('[kafka]\nusername = "me"\npassword = "hunter2"\n', encoding="utf-8")
    environ = {name: value for name, value in VALID_ENVIRONMENT.items() if "KAFKA_PASSWORD" not in name}
    file.chmod(mode)
    findings = list(judge_files(load(file, environ=environ)))
    assert describe_findings(findings, "readable_secret") == [
        f"{file} (contains kafka.password): mode {mode:04o}"
    ]
    assert f"chmod 600 {file}" in findings[0].remedy
    assert "hunter2" not in str(findings)
    file.chmod(0o600)
    assert list(judge_files(load(file, environ=environ))) == []


def test_a_configuration_without_secrets_may_be_read(tmp_path):
    file = tmp_path / "veltrix.toml"
    file.write_text('[etcd]\nprefix = "/other"\n', encoding="utf-8")
    file.chmod(0o644)
    assert list(judge_files(load_valid_config(file))) == []


@pytest.mark.parametrize(
    ("variable", "key"),
    [
        ("secrets_master_key_file", "secrets.master_key_file"),
        ("kafka_key_file", "kafka.key_file"),
        ("postgres_key_file", "postgres.key_file"),
        ("etcd_key_file", "etcd.key_file"),
        ("postgres_password_file", "postgres.password_file"),
        ("smtp_password_file", "smtp.password_file"),
    ],
)
def test_key_and_password_files_must_be_private(tmp_path, variable, key):
    file = tmp_path / "secret"
    file.write_text("secret", encoding="utf-8")
    overrides: dict[str, str | None] = {variable: str(file)}
    if variable.endswith("_key_file") and "master" not in variable:
        overrides[variable.replace("key_file", "certificate_file")] = str(file)
    if variable == "smtp_password_file":
        overrides["smtp_username"] = "me"
    file.chmod(0o644)
    loaded = load_valid_config(None, **overrides)
    assert describe_findings(judge_files(loaded), "readable_secret") == [f"{file} ({key}): mode 0644"]
    file.chmod(0o600)
    assert list(judge_files(loaded)) == []


def test_single_machine_data_directory_must_be_private(tmp_path):
    """Without Kafka, PostgreSQL and etcd, Veltrix runs on one machine and keeps its keys in the data
    directory.
    """
    engines = {"kafka_bootstrap_servers": None, "postgres_hosts": None, "etcd_endpoints": None}
    tmp_path.chmod(0o755)
    findings = judge_files(load_valid_config(data_directory=str(tmp_path), **engines))
    assert describe_findings(findings, "readable_secret") == [f"{tmp_path} (data.directory): mode 0755"]


def test_files_of_root_are_accepted_only_in_a_pod(monkeypatch):
    loaded = load_valid_config(None, etcd_key_file="/etc/passwd", etcd_certificate_file="/etc/passwd")
    monkeypatch.setattr("os.geteuid", lambda: 10001)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    assert list(judge_files(loaded)) == []
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST")
    assert [finding.code for finding in judge_files(loaded)] == ["readable_secret"]
