"""Tests that HAProxy, pgBackRest and Bash accept the files that are generated for a cluster's hosts.

The files are only validated here. test_three_hosts.py runs a cluster with them.
"""

import subprocess

import pytest

from tests.support.cluster.guide import write_inputs
from tests.support.programs import program
from veltrix.ops.cluster_files.hosts import write_archives
from veltrix.ops.cluster_files.inputs import read_inputs


@pytest.fixture
def root(tmp_path):
    """The unpacked archive of a host whose backups are in a directory."""
    directory = write_inputs(tmp_path / "cluster")
    (directory / "backup.conf").write_text(
        f"[global]\nrepo1-path={tmp_path}/backups\nlock-path={tmp_path}/locks"
    )
    archive = write_archives(directory, read_inputs(directory, ["127.0.0.1", "127.0.0.2", "127.0.0.3"]))[0]
    run("tar", "--extract", "--no-same-owner", "--file", archive, "--directory", tmp_path)
    return tmp_path


def run(*command):
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def test_load_balancer_and_scripts_are_valid(root):
    """HAProxy loads its configuration and certificates without a warning."""
    file = root / "etc/haproxy/haproxy.cfg"
    lines = [line for line in file.read_text().splitlines() if not line.startswith(("    user", "    group"))]
    file.write_text("\n".join([*lines, ""]).replace("/etc/veltrix", f"{root}/etc/veltrix"))
    run(program("haproxy"), "-c", "-dW", "-f", file)
    run("bash", "-n", root / "usr/local/sbin/veltrix-host")
    run("sh", "-n", root / "etc/veltrix/etcd-users.sh")


def test_backups_are_encrypted_and_expire(root):
    """pgBackRest takes these options from the file, beside the operator's repository."""
    expected = {
        "repo-cipher-type": "aes-256-cbc",
        "repo-retention-full-type": "time",
        "repo-retention-full": "14",
        "repo-path": f"{root}/backups",
    }
    command = (program("pgbackrest"), f"--config={root}/etc/pgbackrest.conf", "--stanza=veltrix")
    for option, value in expected.items():
        assert f"current: {value}\n" in run(*command, "help", "backup", option)


def test_each_remote_server_has_its_own_tcp_timeout(root):
    """Without the timeout, a request to a vanished host hangs for as long as TCP retransmits."""
    lines = (root / "etc/haproxy/haproxy.cfg").read_text().splitlines()
    assert {"tcp-ut" in line for line in lines if "server" in line and ":8443" in line} == {True}
