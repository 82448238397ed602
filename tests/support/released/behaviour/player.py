"""A subprocess that runs API scenarios (stories) on the Veltrix version in its PYTHONPATH, and writes a
transcript for comparison with another version.
"""

from __future__ import annotations

import json
import pickle
import re
import shutil
import socket
import sys
from pathlib import Path
from random import Random

import veltrix
from tests.support.released.behaviour.site import Site, StoryState
from tests.support.released.behaviour.stories import stories
from tests.support.released.behaviour.virtual_time import seeded_entropy, virtual_time


def main(
    source: str, output: str, earlier_output: str, manual: str, only: str, seeds: int, sockets: list[int]
) -> None:
    """Run the selected stories. Every part but the first starts from data written by the earlier version."""
    assert Path(veltrix.__file__).is_relative_to(source), veltrix.__file__
    front, outside = (socket.socket(fileno=descriptor) for descriptor in sockets)
    transcript = {}
    for name, parts in stories(Path(manual), seeds).items():
        for number, part in enumerate(parts if re.fullmatch(only, name) else ()):
            directory = Path(output, name, str(number))
            memory = StoryState(Random(name))
            directory.mkdir(parents=True)
            if number:
                shutil.copytree(Path(earlier_output, name, str(number - 1)), directory, dirs_exist_ok=True)
                memory = pickle.loads((directory / "memory").read_bytes())
                memory.transcript.entries.clear()
            # Each version gets different random bytes, so no comparison depends on equal random values.
            with virtual_time() as loop, seeded_entropy(f"{Path(output).name} {name} {number}"):
                site = Site(loop, directory, front, outside, memory)
                with site.serving():
                    part(site)
            (directory / "memory").write_bytes(pickle.dumps(memory))
            transcript |= {f"{name}: {label}": entry for label, entry in memory.transcript.entries.items()}
    Path(output, "transcript.json").write_text(json.dumps(transcript), encoding="utf-8")


if __name__ == "__main__":
    main(**json.loads(sys.argv[1]))
