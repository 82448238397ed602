"""When an engine counts as silent."""

from __future__ import annotations

from veltrix.app.engines import EngineChecks
from veltrix.observability.logging import captured
from veltrix.ports.errors import Mismatch, Unavailable


async def test_an_engine_is_silent_after_two_checks_and_logged_once():
    """One slow answer changes nothing. A log that was replaced does answer: others report what is wrong."""
    error: Exception | None = None

    async def probe() -> None:
        if error is not None:
            raise error

    checks = EngineChecks({"log": probe})

    async def asked() -> bool:
        await checks._ask("log")
        return checks.answers["log"]

    with captured() as lines:
        assert await asked()
        error = Unavailable("no leader answers; start brokers")
        assert await asked()
        assert list(checks.diagnose()) == []
        assert not await asked()
        assert not await asked()
        [problem] = checks.diagnose()
        assert (problem.check, problem.remedy) == ("log_answers", "start brokers")
        error = Mismatch("the topic was replaced")
        assert await asked()
        assert list(checks.diagnose()) == []
    assert [line["message"] for line in lines] == ["engine_silent", "engine_answers"]
    assert lines[0]["error"] == "Kafka does not answer: no leader answers; start brokers"
