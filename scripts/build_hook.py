"""Tells the package its commit, for `veltrix --version`, and the versions of others that it was tested with.

Hatchling runs it for each build.
"""

import os
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

NAME = "commit.txt"
LOCKS = ("requirements.lock", "requirements-image.lock")
"""What runs and what builds the package; what runs, also in a cluster."""


def tested(root: Path) -> list[str]:
    """What the package needs, in the versions of the locks: a newer one may break it on somebody's server."""
    first, second = [
        [line.removesuffix("\\").strip() for line in lines if "==" in line]
        for lines in ((root / lock).read_text("utf-8").splitlines() for lock in LOCKS)
    ]
    both = {each.partition("==")[0] for each in second}
    return [each for each in first if each.partition("==")[0] in both]


class CustomBuildHook(BuildHookInterface):  # type: ignore[type-arg]
    """Adds both. Images are built without a repository, and name the commit in a variable."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Before the files are packed."""
        if version == "editable":  # then the repository itself says it
            return
        packed = Path(self.root, NAME)  # in the source archive
        command = ["git", "-C", self.root, "rev-parse", "HEAD"]
        if packed.is_file():
            commit = packed.read_text("utf-8").strip()
        elif not (commit := os.environ.get("SOURCE_COMMIT", "")):
            try:
                done = subprocess.run(command, capture_output=True, text=True, check=False)
                commit = done.stdout.strip()
            except FileNotFoundError:  # there is no git, as in images of Python
                commit = ""
        self.folder = tempfile.TemporaryDirectory()
        file = Path(self.folder.name, NAME)
        file.write_text(f"{commit}\n", "utf-8")
        self.ranges = list(self.metadata.core.dependencies)
        if self.target_name == "wheel":
            self.metadata.core.dependencies[:] = tested(Path(self.root))
        build_data["force_include"][str(file)] = NAME if self.target_name == "sdist" else f"veltrix/{NAME}"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """After they were packed."""
        if version != "editable":
            self.metadata.core.dependencies[:] = self.ranges
            self.folder.cleanup()
