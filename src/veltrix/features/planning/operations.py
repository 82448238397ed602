"""The API operations that predict how the server will cope with the start of an event's ticket sale.

A prediction (a "plan" in the API) is computed in a separate process from the expected demand and from a
calibration, the stored result of benchmarking this server (see `measurements.py`).
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from veltrix.domain import limits
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.domain.values import replace
from veltrix.features.events.operations import load_own_event
from veltrix.features.planning.events import load_arrival_pattern, situation_of
from veltrix.features.planning.inputs import Arrival, Setup
from veltrix.features.planning.measurements import Measurements
from veltrix.features.planning.schemas import MeasurementOut, MeasurementStatus, PlanOut, prediction_out
from veltrix.features.planning.task import predict_isolated
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.disconnects import cancel_on_disconnect
from veltrix.foundation.web.operations import EVENTS, Operation, QueryParam
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.observability.logging import get_logger
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.isolation import Isolation, TaskFailed
from veltrix.ports.queries import Queries

_PEOPLE: Final = QueryParam(
    "people",
    "How many people try to register.",
    {
        "type": "integer",
        "minimum": 1,
        "maximum": limits.PLAN_PEOPLE_MAX,
        "default": limits.PLAN_PEOPLE_DEFAULT,
    },
)
_ARRIVAL_PERIOD: Final = QueryParam(
    "within_s",
    "Arrivals are spread evenly over this many seconds; 0 means all at once.",
    {"type": "integer", "minimum": 0, "maximum": limits.PLAN_DURATION_MAX_S, "default": 0},
)
_REFERENCE_EVENT: Final = QueryParam(
    "like",
    "Instead of `within_s`: the id of another event of yours. Arrivals follow its busiest hour.",
    {"type": "string"},
)
_log = get_logger("registration")


class PlanOperations:
    def __init__(
        self,
        queries: Queries,
        event_cache: EventCache,
        isolation: Isolation,
        measurements: Measurements,
        setup_for: Callable[[str, Setup], Awaitable[Setup]],
    ) -> None:
        """Store the dependencies.

        `setup_for` returns the server's `Setup` with the limits of the given organizer's own accounts added.
        """
        self._setup_for = setup_for
        self._queries = queries
        self._event_cache = event_cache
        self._isolation = isolation
        self._measurements = measurements

    @Operation(
        "GET",
        "/v1/events/{event}/plan",
        "getPlan",
        "Predict an on-sale",
        EVENTS,
        "Predicts whether the server can handle this many buyers, and how long they wait. Times count from "
        "the start of the sale. Other sales at the same time are not considered.",
        scope=Scope.READ,
        query=(_PEOPLE, _ARRIVAL_PERIOD, _REFERENCE_EVENT),
        returns="The prediction, if the server has been measured",
        problems=("unknown_event",),
    )
    async def plan(self, request: HttpRequest, key: ApiKey, query: Query) -> PlanOut:
        people = _parse_integer_param(query, _PEOPLE)
        event = (await load_own_event(self._event_cache, request)).event
        arrival = await self._arrival(query, key)
        if (view := await self._queries.event(event.id)) is None:
            raise Problem("unknown_event")
        situation = replace(situation_of(view, people), arrival=arrival)
        status = await self._measurements.status()
        calibration = await self._measurements.calibration() if status is MeasurementStatus.DONE else None
        if calibration is None:
            return PlanOut(people, situation.seats, situation.draw, status, None)
        calibration = replace(calibration, setup=await self._setup_for(key.organizer, calibration.setup))
        try:
            predicting = predict_isolated(self._isolation, situation, calibration)
            prediction = await cancel_on_disconnect(request, predicting)
        except TaskFailed as error:
            _log.warning("prediction_failed", error=str(error))
            raise Problem("unavailable") from None
        prediction_body = prediction_out(
            prediction, format_timestamp(calibration.measured_ms), calibration.setup
        )
        return PlanOut(people, situation.seats, situation.draw, status, prediction_body)

    @Operation(
        "POST",
        "/v1/measurement",
        "startMeasurement",
        "Start a server measurement",
        EVENTS,
        "Predictions need one measurement for each version. It takes a minute or two, at low priority. "
        "It starts only while a plan's `measurement` is `possible`.",
        scope=Scope.WRITE,
        filters_by_event=True,
        replay="_measurement",
        returns="The status of the measurement",
    )
    async def start_measurement(self) -> MeasurementOut:
        await self._measurements.start()
        return await self._measurement()

    async def _measurement(self) -> MeasurementOut:
        return MeasurementOut(await self._measurements.status())

    async def _arrival(self, query: Mapping[str, str], key: ApiKey) -> Arrival:
        """Return the arrival pattern that the query asks for. Other organizers' events count as unknown."""
        if "like" not in query:
            return Arrival(_parse_integer_param(query, _ARRIVAL_PERIOD))
        if "within_s" in query:
            raise invalid_query("like", "two_arrivals")
        reference_event_id = query["like"]
        view = None
        if is_id(EVENT, reference_event_id) and key.can_access_event(reference_event_id):
            view = await self._queries.event(reference_event_id)
        is_own = view is not None and view.event.organizer == key.organizer
        arrival = await load_arrival_pattern(self._queries, reference_event_id) if is_own else None
        if arrival is None:
            raise invalid_query("like", "no_arrivals")
        return arrival


def _parse_integer_param(query: Mapping[str, str], param: QueryParam) -> int:
    minimum, maximum = param.schema["minimum"], param.schema["maximum"]
    text = query.get(param.name, str(param.schema["default"]))
    is_short_number = text.isascii() and text.isdigit() and len(text) <= len(str(maximum))
    if not (is_short_number and minimum <= int(text) <= maximum):
        raise invalid_query(param.name, "out_of_range", expected=f"{minimum} to {maximum}")
    return int(text)
