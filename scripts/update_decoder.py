"""Copies the door's QR decoder from the npm package zxing-wasm into the source. Only this needs Node.

Without an argument, it restores the files of decoder.lock.json. With a version, it pins that version.
"""

import argparse
import base64
import hashlib
import json
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

PACKAGE = "zxing-wasm"
LOCK = Path(__file__).with_name("decoder.lock.json")
ASSETS = Path(__file__).parents[1] / "src/veltrix/pages/console/door/assets"
SOURCES = {
    "zxing_license.txt": "package/LICENSE",
    "zxing_reader.js": "package/dist/iife/reader/index.js",
    "zxing_reader.wasm": "package/dist/reader/zxing_reader.wasm",
}


def main() -> None:
    pinned = json.loads(LOCK.read_text("utf-8"))
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("version", nargs="?", default=pinned["version"])
    requested = parser.parse_args().version
    with tempfile.TemporaryDirectory() as folder:
        pack = ["npm", "pack", "--json", f"{PACKAGE}@{requested}"]
        (package,) = json.loads(subprocess.run(pack, cwd=folder, check=True, stdout=subprocess.PIPE).stdout)
        archive = Path(folder, package["filename"])
        integrity = "sha512-" + base64.b64encode(hashlib.sha512(archive.read_bytes()).digest()).decode()
        if package["version"] == pinned["version"] and integrity != pinned["integrity"]:
            sys.exit(f"{archive.name} has the hash {integrity}, which is not the one in {LOCK.name}.")
        with tarfile.open(archive) as tar:
            for name, source in SOURCES.items():
                (ASSETS / name).write_bytes(tar.extractfile(source).read())
    hashes = {name: hashlib.sha256((ASSETS / name).read_bytes()).hexdigest() for name in SOURCES}
    lock = {"name": PACKAGE, "version": package["version"], "integrity": integrity, "sha256": hashes}
    LOCK.write_text(json.dumps(lock, indent=2) + "\n", "utf-8")


if __name__ == "__main__":
    main()
