"""Builds a release into dist/: wheel, source, Helm chart, list of components (SBOM) and checksums.

`make release` runs this in the environment .engines/release. The same commit gives the same bytes:
all times are that of the commit.
"""

import base64
import gzip
import hashlib
import io
import json
import os
import shutil
import subprocess
import sys
import tarfile
import tomllib
from pathlib import Path

ROOT = Path(__file__).parents[1]
TOOLS = Path(sys.executable).parent
BUILD = ROOT / ".venv" / "bin" / "python"


def main(directory: Path) -> None:
    """Build everything into `directory`, which is emptied first."""
    version = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["project"]["version"]
    time_s = os.environ.get("SOURCE_DATE_EPOCH") or run("git", "log", "-1", "--format=%ct").strip()
    os.environ["SOURCE_DATE_EPOCH"] = time_s
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    run(BUILD, "-m", "hatchling", "build", "--directory", directory)
    run(TOOLS / "twine", "check", "--strict", *directory.iterdir())
    components = [ROOT / "requirements-image.lock", "--pyproject", ROOT / "pyproject.toml"]
    sbom = directory / f"veltrix-{version}.cdx.json"
    written = ["--output-reproducible", "--output-file", sbom]
    run(TOOLS / "cyclonedx-py", "requirements", *components, "--output-format", "JSON", *written)
    add_decoder(sbom)
    notes = (ROOT / "docs" / "operators/new.md").read_text("utf-8").partition("\n")[2].lstrip()
    (directory / f"veltrix-{version}.md").write_text(notes, "utf-8")
    pack(ROOT / "deploy" / "helm" / "veltrix", directory / f"veltrix-chart-{version}.tgz", int(time_s))
    made = sorted(directory.iterdir())
    sums = [f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in made]
    (directory / "SHA256SUMS").write_text("".join(sums), "utf-8")
    sys.stdout.write("".join(sums))


def add_decoder(sbom: Path) -> None:
    """Add the door's QR decoder, which is not a Python package, to the list of components."""
    lock = json.loads((ROOT / "scripts" / "decoder.lock.json").read_text("utf-8"))
    purl = f"pkg:npm/{lock['name']}@{lock['version']}"
    digest = base64.b64decode(lock["integrity"].removeprefix("sha512-"))
    document = json.loads(sbom.read_text("utf-8"))
    document["components"].append(
        {
            "type": "library",
            "bom-ref": purl,
            "name": lock["name"],
            "version": lock["version"],
            "purl": purl,
            "hashes": [{"alg": "SHA-512", "content": digest.hex()}],
            "licenses": [{"expression": "MIT AND Apache-2.0 AND BSD-3-Clause"}],
        }
    )
    sbom.write_text(json.dumps(document, indent=2) + "\n", "utf-8")


def run(*command: str | Path) -> str:
    """The output of a command; ends this one if it fails."""
    words = [str(word) for word in command]
    done = subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"{command[0]} failed:\n{done.stdout}{done.stderr}")
    return done.stdout


def pack(folder: Path, archive: Path, time_s: int) -> None:
    """An archive whose bytes depend on the files' names and contents only."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.PAX_FORMAT) as tar:
        tree = os.walk(folder, followlinks=True)
        for file in sorted(Path(parent, name) for parent, _, names in tree for name in names):
            entry = tarfile.TarInfo(file.relative_to(folder.parent).as_posix())
            entry.size, entry.mtime, entry.mode = file.stat().st_size, time_s, 0o644
            with file.open("rb") as content:
                tar.addfile(entry, content)
    archive.write_bytes(gzip.compress(buffer.getvalue(), mtime=time_s))


if __name__ == "__main__":
    main(Path(sys.argv[1] if len(sys.argv) > 1 else ROOT / "dist").resolve())
