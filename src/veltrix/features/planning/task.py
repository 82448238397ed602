"""Runs a prediction in an isolated process, because it could block the event loop for a second."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import BinaryIO, Final

import msgspec

from veltrix.features.planning.inputs import Calibration, Situation
from veltrix.features.planning.prediction import predict
from veltrix.features.planning.results import Prediction
from veltrix.ports.isolation import Isolation, Limits

_PLAN_TASK_BYTES: Final = 512 * 2**20  # the memory of the subprocess that computes a prediction
_PLAN_TASK_S: Final = 20  # the time limit of that subprocess

# The limits are memory, file size, CPU time and total time.
_LIMITS: Final = Limits(_PLAN_TASK_BYTES, _PLAN_TASK_BYTES, _PLAN_TASK_S, _PLAN_TASK_S)


async def predict_isolated(
    isolation: Isolation, situation: Situation, calibration: Calibration
) -> Prediction:
    """Run `predict` in an isolated process. Raises `TaskFailed`."""

    async def content() -> AsyncIterator[bytes]:
        yield msgspec.json.encode((situation, calibration))

    with await isolation.run(write_prediction, content(), _LIMITS) as output:
        return msgspec.json.decode(output.read(), type=Prediction)


def write_prediction(source: BinaryIO, output: BinaryIO, _folder: str) -> None:
    situation, calibration = msgspec.json.decode(source.read(), type=tuple[Situation, Calibration])
    output.write(msgspec.json.encode(predict(situation, calibration)))
