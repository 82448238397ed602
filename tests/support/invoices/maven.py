"""Downloads the Java validators for electronic invoices with Maven, and caches them in .engines."""

import shutil
import subprocess
from zlib import crc32

from tests.support.engines import unavailable
from tests.support.paths import ROOT


def jars_of(project):
    """Return the folder with the JARs that `project`/pom.xml requires, downloading them if necessary."""
    pom = project / "pom.xml"
    jars = ROOT / ".engines" / f"{project.name}-{crc32(pom.read_bytes()):08x}"
    if not jars.exists():
        if not shutil.which("mvn"):
            unavailable(f"{project.name}: that needs Maven (apt-get install maven)")
        download_dir = jars.with_suffix(".new")
        copy = ["mvn", "--batch-mode", "--quiet", f"--file={pom}", "dependency:copy-dependencies"]
        subprocess.run([*copy, f"-DoutputDirectory={download_dir}"], check=True, timeout=600)
        download_dir.rename(jars)
    return jars
