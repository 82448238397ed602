"""Downloads the Java validators for electronic invoices with Maven, and caches them in .engines."""

import shutil
import subprocess
from zlib import crc32

from tests.support.engines import unavailable
from tests.support.paths import ROOT


def jars_of(project):
    """The folder with the dependencies of the pom.xml in the folder `project`."""
    pom = project / "pom.xml"
    jars = ROOT / ".engines" / f"{project.name}-{crc32(pom.read_bytes()):08x}"
    if not jars.exists():
        if not shutil.which("mvn"):
            unavailable(f"{project.name}: that needs Maven (apt-get install maven)")
        new = jars.with_suffix(".new")
        copy = ["mvn", "--batch-mode", "--quiet", f"--file={pom}", "dependency:copy-dependencies"]
        subprocess.run([*copy, f"-DoutputDirectory={new}"], check=True, timeout=600)
        new.rename(jars)
    return jars
