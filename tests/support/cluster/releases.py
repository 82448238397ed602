"""Extracts earlier releases from the Git history, so that upgrade tests can run them."""

import io
import re
import shutil
import subprocess
import zipfile

from tests.support.engines import unavailable
from tests.support.paths import ROOT, SUPPORT

RELEASES = {
    "1.2.0": "67cc7e16",
    "1.1.0": "c60e3313",
    "1.0.0": "cccca286",
    "0.9.0": "1a6b25bb",
    "0.8.0": "b96b5c5b",
    "0.7.0": "af5e7c82",
    "0.6.0": "4818f6e2",
    "0.5.0": "71786f79",
    "0.4.0": "faa9ed0c",
    "0.3.0": "8dbccd07",
    "0.1.0": "c2122e2",
}
"""The commit of each release, newest first."""
_FORMER_LIMITS = "PRELOAD_ALL_S|MONITOR_INTERVAL_S|NOTICE_GAUGE_S"
"""The constants that a season patches, and that releases up to 1.2.0 have in `domain/limits.py`."""


def _git(*arguments):
    result = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, check=False)
    if result.returncode:
        unavailable("the Git history, which a shallow clone lacks")
    return result.stdout


def released_file(release, path):
    return _git("show", f"{RELEASES[release]}:{path}").decode()


def check_out(commit, directory, *folders):
    """Extract `src` and `folders` of a commit into `directory`, and return the directory."""
    with zipfile.ZipFile(io.BytesIO(_git("archive", "--format=zip", commit, "src", *folders))) as archive:
        archive.extractall(directory)
    return directory


def release_environment(commit, directory):
    """Extract a release, and return environment variables that make Python import it and compile it once."""
    source = check_out(commit, directory / "released") / "src"
    return {"PYTHONPATH": str(source), "PYTHONDONTWRITEBYTECODE": ""}


def copy_support_for_flat_layout(directory):
    """Copy tests/support into `directory`, with the Python names of releases up to 1.1.0."""
    copy = shutil.copytree(SUPPORT, directory / "tests/support", ignore=shutil.ignore_patterns("__pycache__"))
    for path in copy.rglob("*.py"):
        source = path.read_text("utf-8").replace("veltrix.services.registration", "veltrix.server")
        source = re.sub(r"\bveltrix\.(services|pages|features|foundation|formats)\b", "veltrix", source)
        source = re.sub(rf"veltrix[\w.]+\.({_FORMER_LIMITS})\b", r"veltrix.domain.limits.\1", source)
        source = source.replace("command.payload", "command.box")
        path.write_text(source, "utf-8")
