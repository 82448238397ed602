"""Tests for the per-host configuration archives that `veltrix cluster generate` writes.

The input is a directory with the operator's settings, and three host names (`NAMES`). The first run adds the
cluster's secrets to that directory, and later runs reuse them.
"""

import json
import re
import shutil
import tarfile
import tomllib

import pytest

from tests.support.cluster.guide import write_inputs
from tests.support.cluster.machines import NAMES
from veltrix.config import ConfigError, load
from veltrix.ops.findings import Level
from veltrix.ops.preflight.configuration import judge_configuration
from veltrix.ops.setup.cluster_files.hosts import open_credentials, write_archives
from veltrix.ops.setup.cluster_files.inputs import read_inputs
from veltrix.ops.setup.cluster_files.public_certificate import create_acme_account
from veltrix.ops.setup.cluster_files.topology import SERVICES

MINIMAL_SETTINGS = '[http]\npublic_url = "https://example.org"\n'


@pytest.fixture
def directory(tmp_path):
    return write_inputs(tmp_path / "cluster")


def generate(directory, hosts=NAMES):
    """Generate the archives, and return the first host's files as {path: (user who may read it, content)}."""
    with tarfile.open(write_archives(directory, read_inputs(directory, hosts))[0]) as archive:
        return {
            f"/{entry.name}": (
                "everybody" if entry.mode & 0o077 else entry.uname,
                archive.extractfile(entry).read(),
            )
            for entry in archive
        }


def test_each_secret_is_readable_only_where_it_is_needed(directory):
    """No service gets another database role's password, and no host gets the CA key."""
    directory.chmod(0o755)
    files = generate(directory)

    def readers(secret):
        return {reader for reader, content in files.values() if secret in content}

    passwords = tomllib.loads(files["/etc/veltrix/passwords.toml"][1].decode())
    assert {
        role: readers(password.encode()) - {"root", "postgres"} for role, password in passwords.items()
    } == {
        "veltrix_owner": set(),
        "veltrix_audit": set(),
        "veltrix_registration": {"veltrix-registration"},
        "veltrix_processing": {"veltrix-processing", "veltrix-ticker"},
        "veltrix_notification": {"veltrix-notification"},
    }
    secrets = {path.name: path.read_bytes() for path in (directory / "secrets").iterdir()}
    assert readers(secrets["master.key"]) == {"root", "veltrix-registration", "veltrix-notification"}
    assert readers(secrets["ca.key"]) == set()
    assert readers(b"repo1-cipher-pass") == {"postgres"}
    for secret in (
        "PRIVATE KEY",
        "account's password",
        *open_credentials(directory).passwords.by_purpose.values(),
    ):
        assert "everybody" not in readers(secret.encode())
    assert [path for path in (directory, *directory.rglob("*")) if path.stat().st_mode & 0o077] == []


@pytest.mark.parametrize("hosts", [[], NAMES[::-1]])
def test_second_run_changes_only_discarded_certificates(directory, hosts):
    """Passwords, keys and node ids stay the same, even if the hosts are omitted or reordered."""
    first = generate(directory)
    assert generate(directory, hosts) == first
    open_credentials(directory).discard_certificates()
    second = generate(directory, hosts)
    assert {path.rpartition("/")[2] for path in first if first[path] != second[path]} == {
        "tls.pem",
        "login.pem",
        "public.pem",
    }


def test_generated_settings_are_fit_for_production(directory, tmp_path):
    """Each service gets the operator's settings unchanged, whatever characters they have."""
    settings = directory / "settings.toml"
    settings.write_text(settings.read_text().replace("the mail account's password", r"ü🎫\"\\"))
    files = generate(directory)
    for name in ("ca.pem", "tls.pem"):
        (tmp_path / name).touch()
    for service in SERVICES:
        text = files[f"/etc/veltrix/{service}/veltrix.toml"][1].decode()
        assert tomllib.loads(text)["smtp"]["password"] == 'ü🎫"\\'
        (tmp_path / "veltrix.toml").write_text(text.replace(f"/etc/veltrix/{service}", str(tmp_path)))
        findings = judge_configuration(load(tmp_path / "veltrix.toml", environ={}).config)
        assert [finding for finding in findings if finding.level is Level.DANGER] == []


@pytest.mark.parametrize(
    ("hosts", "files", "problem"),
    [
        (["a", "b"], {}, "three different hosts"),
        (["a", "b", "B"], {}, "three different hosts"),
        (["a", "b", "c:22"], {}, "no host name"),
        (["a", "b", "../c"], {}, "no host name"),
        (NAMES, {"settings.toml": ""}, "http.public_url"),
        (NAMES, {"settings.toml": f"{MINIMAL_SETTINGS}port = 80"}, "http.port, which is generated"),
        (NAMES, {"settings.toml": f"{MINIMAL_SETTINGS}[smtp]\nport = 0"}, "smtp.port"),
        (NAMES, {"backup.conf": "repo1-path=/backups"}, r"\[global\]"),
        (NAMES, {"public.pem": "text"}, "certificate chain"),
        (NAMES, {"deployment.toml": 'kafka_url = "http://example.org"'}, "kafka_url"),
        (NAMES, {"deployment.toml": 'user = "admin"'}, "unknown field `user`"),
        (NAMES, {"deployment.toml": 'trusted_networks = ["office"]'}, "'office'"),
    ],
)
def test_bad_input_is_explained_and_nothing_is_written(directory, hosts, files, problem):
    for name, text in files.items():
        (directory / name).write_text(text)
    before = set(directory.iterdir())
    with pytest.raises(ConfigError, match=problem):
        generate(directory, hosts)
    assert set(directory.iterdir()) == before


def test_existing_cluster_refuses_changed_hosts_or_missing_secrets(directory):
    """The resulting files would not work with the running hosts and the backups."""
    generate(directory)
    with pytest.raises(ConfigError, match="differs from this cluster's hosts"):
        generate(directory, [*NAMES[:2], "d.internal"])
    shutil.rmtree(directory / "secrets")
    with pytest.raises(ConfigError, match="restore it from your copy"):
        generate(directory)


def test_archive_never_has_the_certificate_from_acme(directory):
    create_acme_account(open_credentials(directory).directory)
    files = generate(directory)
    assert b"crt acme.pem" in files["/etc/haproxy/haproxy.cfg"][1]
    assert "/etc/veltrix/haproxy/acme.pem" not in files


def test_new_passwords_leave_the_keys_and_kafka_alone(directory):
    old_files, credentials = generate(directory), open_credentials(directory)
    old_passwords = credentials.passwords
    old_passwords.changed().save(credentials.directory)
    files = generate(directory)
    content = b"".join(content for _, content in files.values())
    assert [purpose for purpose, old in old_passwords.by_purpose.items() if old.encode() in content] == [
        "backup"
    ]
    assert credentials.password("identity") == old_passwords.by_purpose["identity"]
    for name in ("master.key", "ca.pem", "kafka/server.properties"):
        assert files[f"/etc/veltrix/{name}"] == old_files[f"/etc/veltrix/{name}"]


def test_early_failover_changes_patroni_only_through_its_unit(directory):
    """`patroni.yml` stays the same, so neither `patronictl` nor a reload sees the setting."""
    unit, steps = "/etc/systemd/system/veltrix-postgres.service", "/usr/local/lib/veltrix/maintenance.sh"
    (directory / "deployment.toml").write_text("early_failover = false")
    off = generate(directory)
    (directory / "deployment.toml").write_text("early_failover = true\nearly_failover_silence_s = 3")
    on = generate(directory)

    assert {path for path in off if off[path] != on[path]} == {unit, steps}
    assert {path: on[path][0] for path in on.keys() - off.keys()} == {
        f"/etc/veltrix/postgres/{name}": "postgres"
        for name in ("early-failover.yml", "pre_promote.py", "run_patroni.py")
    }
    launcher = "/etc/veltrix/postgres/patroni_launcher.py"
    command = f"/opt/patroni/bin/python {launcher} /etc/veltrix/postgres/patroni.yml"
    assert f"\nExecStart={command}\n".encode() in off[unit][1]
    assert off[launcher][0] == "postgres"
    assert b"failover" not in off[unit][1] + off[steps][1]
    assert b"\nWants=veltrix-failover.service\n" in on[unit][1]

    settings = json.loads(on["/etc/veltrix/postgres/early-failover.yml"][1])
    assert settings.pop("tags") == {"early_failover_silence_s": 3}
    assert settings["postgresql"].pop("pre_promote").split()[-1] in on
    assert settings["etcd3"].pop("use_proxies")
    assert settings == json.loads(off["/etc/veltrix/postgres/patroni.yml"][1])


def test_launcher_lets_exactly_the_clusters_nodes_acknowledge_commits(directory):
    launcher = {"__name__": "launcher"}
    exec(generate(directory)["/etc/veltrix/postgres/patroni_launcher.py"][1], launcher)
    names = set()
    for file in directory.glob("*.tar"):
        with tarfile.open(file) as archive:
            names.add(json.load(archive.extractfile("etc/veltrix/postgres/patroni.yml"))["name"])
    assert set(re.findall(r'"(.+?)"', launcher["ANY_NODE"])) == names


def test_silence_that_a_planned_restart_would_exceed_is_refused(directory):
    (directory / "deployment.toml").write_text("early_failover_silence_s = 0.5")
    with pytest.raises(ConfigError, match="early_failover_silence_s"):
        generate(directory)
