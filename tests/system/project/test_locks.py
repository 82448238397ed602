"""Tests that every package in the lock files has a wheel for each platform, so that no compiler is needed.

The tests query the package index, but install nothing.
"""

import os
import subprocess
import sys
from itertools import product

import pytest

from tests.support.paths import ROOT

PLATFORMS = ("x86_64-manylinux_2_36", "aarch64-manylinux_2_36", "x86_64-apple-darwin", "aarch64-apple-darwin")
SUPPORTED = [*product(("3.11", "3.12", "3.13", "3.14"), PLATFORMS), ("3.15", PLATFORMS[0])]


def resolve_wheels(lock, platform, python, target):
    command = [sys.executable, "-m", "uv", "pip", "install", "--dry-run", "--no-deps", "--only-binary=:all:"]
    options = [f"--python-platform={platform}", f"--python-version={python}", f"--target={target}"]
    return subprocess.run([*command, *options, "-r", lock], capture_output=True, text=True, check=False)


@pytest.mark.alike(every=5)
@pytest.mark.parametrize(("python", "platform"), SUPPORTED)
@pytest.mark.parametrize("lock", ["requirements.lock", "requirements-image.lock"])
def test_every_package_has_a_wheel(lock, python, platform, tmp_path):
    """If this fails, replace the package, or hold it back for that platform in pyproject.toml."""
    result = resolve_wheels(ROOT / lock, platform, python, tmp_path)
    assert result.returncode == 0, result.stderr


def test_a_missing_wheel_is_found(tmp_path):
    """hdrhistogram has no wheel for ARM Linux."""
    lock = tmp_path / "requirements.lock"
    lock.write_text("hdrhistogram==0.10.3\n")
    result = resolve_wheels(lock, "aarch64-manylinux_2_36", "3.11", tmp_path)
    assert result.returncode != 0
    assert "wheels" in result.stderr


def pretending_python(folder, python, platform):
    """Return a program that runs `-c CODE` as if it were this Python on this platform."""
    program = folder / "python"
    program.write_text(f"""#!{sys.executable} -S
import platform, sys
sys.version_info = ({python.replace(".", ", ")}, 0)
platform.system = lambda: "{"Darwin" if "darwin" in platform else "Linux"}"
platform.machine = lambda: "{platform.partition("-")[0]}"
exec(sys.argv[2])
""")
    program.chmod(0o755)
    return program


@pytest.mark.parametrize("python", ["3.10", "3.11", "3.14", "3.15", "3.16"])
def test_setup_accepts_only_a_python_that_has_all_wheels(python, tmp_path):
    for platform in PLATFORMS:
        environment = {"PYTHON": pretending_python(tmp_path, python, platform), "PATH": os.defpath}
        command = ["sh", ROOT / "scripts/find-python.sh"]
        result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        if (python, platform) in SUPPORTED:
            assert result.returncode == 0, result.stderr
        else:
            assert f"is Python {python}" in result.stderr
