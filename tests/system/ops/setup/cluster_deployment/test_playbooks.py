"""Tests that Ansible accepts the playbooks. test_deployment.py runs them."""

import subprocess
import sys

from veltrix.ops.setup.cluster_deployment.deployment import PLAYBOOKS


def test_playbooks_are_valid(tmp_path):
    options = ["--syntax-check", "--inventory", "a,b,c", "--extra-vars", "new_host=a"]
    result = subprocess.run(
        [sys.executable, "-m", "ansible", "playbook", *options, *PLAYBOOKS.glob("*.yml")],
        env={"HOME": tmp_path, "LANG": "C.UTF-8", "ANSIBLE_CONFIG": PLAYBOOKS / "ansible.cfg"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    assert (result.returncode, result.stderr) == (0, "")
