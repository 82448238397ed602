"""Keeps the calibration among the platform's documents, where every registration process can read it.

It belongs to no organizer and has nothing secret, so it is not encrypted.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

import msgspec

from veltrix.features.planning.inputs import Calibration
from veltrix.ports.documents import Document, Documents

KIND: Final = "calibration"
_NO_ORGANIZER: Final = ""
_ID: Final = "current"


def decode_calibration(content: bytes) -> Calibration | None:
    """Decode a calibration. Return None if it is damaged or has another release's format."""
    try:
        return msgspec.json.decode(content, type=Calibration)
    except msgspec.DecodeError:
        return None


async def load_calibration(documents: Documents) -> Calibration | None:
    """Return the stored calibration, of any version and machine, or None if there is no readable one."""
    document = await documents.document(_NO_ORGANIZER, KIND, _ID)
    return None if document is None else decode_calibration(document.content)


async def save_calibration(documents: Documents, calibration: Calibration) -> None:
    """Replace the stored calibration. Either of two concurrent writes may win."""
    content = msgspec.json.encode(calibration)
    if existing := await documents.document(_NO_ORGANIZER, KIND, _ID):
        await documents.change(replace(existing, content=content))
    else:
        await documents.add([Document(_NO_ORGANIZER, KIND, _ID, content, calibration.measured_ms)])
