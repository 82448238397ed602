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
    source: str,
    output: str,
    earlier_output: str,
    manual: str,
    only: str,
    seeds: list[int],
    sockets: list[int],
) -> None:
    """Run the stories whose names match the pattern `only`, and write their data to the folder `output`.

    A story has one or more parts. Each later part starts from the data that the earlier version left in
    `earlier_output` after the previous part, which simulates an upgrade in the middle of the story.

    `manual` is the folder of the API manual, whose examples are stories too, and `seeds` add random stories.
    `sockets` are two inherited descriptors: for Veltrix, and for mocks of Stripe and of a webhook receiver.
    """
    assert Path(veltrix.__file__).is_relative_to(source), veltrix.__file__
    veltrix_socket, mock_socket = (socket.socket(fileno=descriptor) for descriptor in sockets)
    transcript = {}
    for name, parts in stories(Path(manual), seeds).items():
        for number, part in enumerate(parts if re.fullmatch(only, name) else ()):
            directory = Path(output, name, str(number))
            story_state = StoryState(Random(name))
            directory.mkdir(parents=True)
            if number:
                shutil.copytree(Path(earlier_output, name, str(number - 1)), directory, dirs_exist_ok=True)
                story_state = pickle.loads((directory / "memory").read_bytes())
                story_state.transcript.entries.clear()
            # Each version gets different random bytes, so no comparison depends on equal random values.
            with virtual_time() as loop, seeded_entropy(f"{Path(output).name} {name} {number}"):
                site = Site(loop, directory, veltrix_socket, mock_socket, story_state)
                with site.serving():
                    part(site)
            (directory / "memory").write_bytes(pickle.dumps(story_state))
            transcript |= {
                f"{name}: {label}": entry for label, entry in story_state.transcript.entries.items()
            }
    Path(output, "transcript.json").write_text(json.dumps(transcript), encoding="utf-8")


if __name__ == "__main__":
    main(**json.loads(sys.argv[1]))
