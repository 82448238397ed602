"""Extracts the last release from the Git history, so that upgrade tests can run it."""

import io
import subprocess
import zipfile

from tests.support.engines import unavailable
from tests.support.paths import ROOT

RELEASES = {"1.3.0": "505e0f20"}
"""The commit of each release whose programs this version supports."""
((LAST_RELEASE, LAST_COMMIT),) = RELEASES.items()
COMMIT_OF_1_0_0 = "cccca286"
"""Installations still have this release's files, and scripts that follow its manual."""


def _git(*arguments):
    result = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, check=False)
    if result.returncode:
        unavailable("the Git history, which a shallow clone lacks")
    return result.stdout


def released_file(commit, path):
    return _git("show", f"{commit}:{path}").decode()


def check_out(commit, directory, *folders):
    """Extract `src` and `folders` of a commit into `directory`, and return the directory."""
    with zipfile.ZipFile(io.BytesIO(_git("archive", "--format=zip", commit, "src", *folders))) as archive:
        archive.extractall(directory)
    return directory


def release_environment(commit, directory):
    """Extract a release, and return environment variables that make Python import it and compile it once."""
    source = check_out(commit, directory / "released") / "src"
    return {"PYTHONPATH": str(source), "PYTHONDONTWRITEBYTECODE": ""}
