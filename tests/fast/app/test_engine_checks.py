"""Health checks of the engines, the external servers (such as Kafka) that a cluster depends on."""

from __future__ import annotations

from veltrix.app.engines import EngineChecks
from veltrix.observability.logging import captured
from veltrix.ports.errors import Mismatch, Unavailable


async def test_engine_is_down_after_two_failed_checks_and_logged_once():
    """A `Mismatch` counts as a response; other checks report that problem."""
    error: Exception | None = None

    async def probe() -> None:
        if error is not None:
            raise error

    checks = EngineChecks({"log": probe})

    async def check_is_up() -> bool:
        await checks._probe("log")
        return checks.answers["log"]

    with captured() as lines:
        assert await check_is_up()
        error = Unavailable("no leader answers; start brokers")
        assert await check_is_up()
        assert list(checks.diagnose()) == []
        assert not await check_is_up()
        assert not await check_is_up()
        [problem] = checks.diagnose()
        assert (problem.check, problem.remedy) == ("log_answers", "start brokers")
        error = Mismatch("the topic was replaced")
        assert await check_is_up()
        assert list(checks.diagnose()) == []
    assert [line["message"] for line in lines] == ["engine_silent", "engine_answers"]
    assert lines[0]["error"] == "Kafka does not answer: no leader answers; start brokers"
