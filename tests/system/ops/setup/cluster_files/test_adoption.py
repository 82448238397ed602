"""Tests that a cluster's directory from 1.0.0 keeps every value that was derived from its seed."""

import re
import subprocess
import sys

from tests.support.cluster.guide import write_inputs
from tests.support.cluster.machines import NAMES
from tests.support.cluster.releases import RELEASES, release_environment
from veltrix.ops.setup.cluster_files.hosts import open_credentials, write_archives
from veltrix.ops.setup.cluster_files.inputs import read_inputs


def derived_values(directory):
    archive = (directory / f"{NAMES[0]}.tar").read_bytes()
    return set(re.findall(rb"\b[0-9a-f]{64}\b|--cluster-id \S+|CLUSTER_TOKEN=\S+", archive))


def test_adopted_values_no_longer_depend_on_the_seed(tmp_path):
    directory = write_inputs(tmp_path / "cluster")
    command = [sys.executable, "-m", "veltrix", "cluster", "generate", *NAMES]
    subprocess.run(command, cwd=tmp_path, env=release_environment(RELEASES["1.0.0"], tmp_path), check=True)
    released = derived_values(directory)

    credentials = open_credentials(directory)
    credentials.passwords.save(credentials.directory)
    (credentials.directory / "seed").unlink()
    write_archives(directory, read_inputs(directory, []))

    assert derived_values(directory) == released | {credentials.password("grafana").encode()}
