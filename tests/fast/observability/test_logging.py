"""Tests for structured logging: the line format, masking of personal data, and tolerance of bad values and
streams.

`complete_entry(level, fields)` prepares a line for a renderer.
"""

import asyncio
import io
import json
import logging
import warnings

import pytest
from hypothesis import given
from hypothesis import strategies as st

from veltrix.domain import credentials
from veltrix.observability import logging as logs
from veltrix.observability.masking import MASK, is_masked_key, mask, mask_text


@pytest.fixture
def stream():
    """Return a stream that receives JSON logs of every level."""
    out = io.StringIO()
    logs.configure("debug", "json", out)
    return out


def lines(out):
    """Parse the JSON lines written to the stream."""
    return [json.loads(line) for line in out.getvalue().splitlines()]


def test_line_starts_with_standard_keys_followed_by_fields(stream):
    logs.get_logger("processing").info("batch_committed", partition=3, offset=41, event="evt_1")
    (line,) = lines(stream)
    assert list(line)[:4] == ["time", "level", "service", "message"]
    assert line["time"].endswith("Z")
    del line["time"]
    assert line == {
        "level": "info",
        "service": "processing",
        "message": "batch_committed",
        "partition": 3,
        "offset": 41,
        "event": "evt_1",
    }


def test_levels_below_the_configured_one_are_not_written(stream):
    logs.configure("warning", "json", stream)
    log = logs.get_logger("processing")
    log.debug("a")
    log.info("b")
    log.warning("c")
    log.error("d")
    assert [line["message"] for line in lines(stream)] == ["c", "d"]
    assert not log.enabled(logs.INFO)
    assert log.enabled(logs.ERROR)


def test_repeated_failure_warns_once_and_backs_off_until_recovery(stream):
    """`backoff()` tracks a recurring failure, and returns retry delays that double from 0.05 s up to 2 s."""
    failure_tracker = logs.get_logger("notification").backoff(
        "planning_interrupted", min_delay_s=0.05, max_delay_s=2.0
    )
    failure_tracker.record_success()
    waits_s = [failure_tracker.record_failure(OSError("no ledger"), partition=3) for _ in range(40)]
    assert waits_s[:7] == [0.05, 0.1, 0.2, 0.4, 0.8, 1.6, 2.0]
    assert waits_s[-1] == 2.0
    failure_tracker.record_success()
    failure_tracker.record_success()
    assert failure_tracker.record_failure(OSError("again")) == 0.05
    logged = lines(stream)
    assert [line["level"] for line in logged] == ["warning", *["debug"] * 39, "info", "warning"]
    assert {**logged[0], "time": ""} == {
        "time": "",
        "level": "warning",
        "service": "notification",
        "message": "planning_interrupted",
        "partition": 3,
        "error": "no ledger",
    }
    assert (logged[40]["message"], logged[40]["after"], logged[40]["tries"]) == (
        "works_again", "planning_interrupted", 40,
    )  # fmt: skip


def test_traceback_is_logged_as_a_masked_field(stream):
    log = logs.get_logger("notification")
    try:
        raise ValueError("cannot reach ada@example.org")
    except ValueError as error:
        log.exception("attempt_failed", notice="not_1")
        caught = error
    log.error("again", exc_info=caught)
    log.error("no_exception_here", exc_info=True)
    first, second, third = lines(stream)
    assert first["exception"].startswith("Traceback")
    assert first["exception"] == second["exception"]
    assert "ada@example.org" not in stream.getvalue()
    assert "exception" not in third


async def test_bound_fields_apply_only_to_the_task_and_its_children(stream):
    log = logs.get_logger("registration")

    async def request(trace_id):
        logs.bind({"trace_id": trace_id})
        await asyncio.sleep(0)
        log.info("request")
        await asyncio.create_task(inner())

    async def inner():
        log.info("inner")

    await asyncio.gather(request("a"), request("b"))
    log.info("outside")
    logged = [(line["message"], line.get("trace_id")) for line in lines(stream)]
    assert sorted(logged[:-1]) == [("inner", "a"), ("inner", "b"), ("request", "a"), ("request", "b")]
    assert logged[-1] == ("outside", None)


@pytest.mark.parametrize("name", [name for name in vars(credentials) if name.endswith("_PREFIX")])
def test_every_kind_of_signed_token_is_masked(name):
    prefix = getattr(credentials, name)
    token = prefix + ("A" if prefix.isupper() else "a") * 16
    assert mask_text(f"cannot open /x/{token}?lang=en") == f"cannot open /x/{MASK}?lang=en"


def test_personal_data_is_masked_by_key_and_by_pattern(stream):
    """Secrets are recognized by their prefixes: "T1" for ticket codes, "r1" for order links and "vk_" for
    API keys.
    """
    ticket_code = "T1" + "A" * 30
    logs.get_logger("registration").error(
        "request_failed",
        email="ada@example.org",
        contact={"name": "Ada", "email": "ada@example.org"},
        nested=[{"attendee_name": "Ada", "seat": 1, "deep": {"answers": ["Ada likes tea"]}}],
        error="550 no such user <ada@example.org>",
        path=f"/v1/registrations/r1{'a' * 40}/confirm",
        code=ticket_code,
        authorization="Bearer vk_abc_0123456789abcdef",
        detail="key vk_abc_0123456789abcdef is unknown",
        client="198.51.100.7",
        exc=ValueError("bad address ada@example.org"),
    )
    text = stream.getvalue()
    for secret in ("Ada", "ada@", "0123456789abcdef", "a" * 40, ticket_code, "198.51"):
        assert secret not in text
    (line,) = lines(stream)
    assert line["nested"][0]["seat"] == 1
    assert line["error"] == f"550 no such user <{MASK}>"


@pytest.mark.parametrize(
    "key", ["email", "E-Mail", "reply_email", "name", "attendee.name", "access_code", "to"]
)
def test_key_containing_a_personal_data_word_is_masked(key):
    assert is_masked_key(key)


@pytest.mark.parametrize(
    "key", ["emailed", "event", "registration", "partition", "trace_id", "task_name", "error"]
)
def test_other_keys_are_not_masked(key):
    assert not is_masked_key(key)


@given(st.emails())
def test_email_address_inside_text_is_masked(address):
    masked = mask_text(f"could not send to <{address}>: gone")
    local, _, domain = address.rpartition("@")
    assert f"{local[-3:]}@{domain[:3]}" not in masked


@pytest.mark.parametrize("address", ["sean.o'brien@example.org", "jones'@example.org", "'@example.org"])
def test_an_address_with_an_apostrophe_is_masked_completely(address):
    assert mask_text(f"no mail to='{address}' yet") == "no mail to='[masked]' yet"


def test_an_address_typed_in_full_width_is_masked():
    """Registration accepts full-width addresses, so they can appear in logs."""
    assert mask_text("no mail to ａｄａ＠ｅｘａｍｐｌｅ．ｏｒｇ yet") == "no mail to [masked] yet"


@given(
    st.recursive(
        st.none() | st.booleans() | st.integers() | st.floats() | st.text() | st.binary(),
        lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner),
    )
)
def test_any_value_renders_as_one_json_line(value):
    from veltrix.observability.pipeline import complete_entry, json_renderer

    line = json_renderer()(complete_entry(logging.INFO, {"service": "x", "message": "y", "value": value}))
    assert "\n" not in line
    assert json.loads(line)["message"] == "y"


def test_logging_unprintable_cyclic_or_huge_values_does_not_raise(stream):

    class Broken:
        def __str__(self):
            raise RuntimeError("no text")

    cycle: list[object] = []
    cycle.append(cycle)
    log = logs.get_logger("x")
    log.info("broken", value=Broken())
    log.info("cycle", value=cycle)
    log.info("long", value="x" * 1_000_000)
    log.info("surrogate", value="\ud800")
    assert lines(stream)[0] == {"level": "error", "message": "log_line_failed", "error": "RuntimeError"}
    assert len(stream.getvalue()) < 20_000


def test_logging_to_a_closed_stream_does_not_raise():
    from veltrix.observability.pipeline import json_renderer, pipeline

    out = io.StringIO()
    out.close()
    pipeline(json_renderer(), out)(logging.INFO, {"service": "x", "message": "y"})


def test_the_standard_library_logs_through_the_same_pipeline(stream):
    """Lines of uvicorn, asyncio and warnings have the same shape; uvicorn's access lines are dropped."""
    logging.getLogger("uvicorn.error").error("Failed for %s", "ada@example.org")
    logging.getLogger("uvicorn.access").info("198.51.100.7 GET /r/r1aaa")
    logging.getLogger("asyncio").debug("chatter")
    logging.getLogger("asyncio").error("bad %s args")
    bad = logging.LogRecord("asyncio", logging.ERROR, "", 0, "bad %d", ("text",), None)
    logging.getLogger().handlers[0].handle(bad)
    with warnings.catch_warnings():
        warnings.simplefilter("always")
        warnings.warn("old thing", DeprecationWarning, stacklevel=1)
    logged = [(line["service"], line["level"], line["message"]) for line in lines(stream)]
    assert logged[0] == ("uvicorn.error", "error", f"Failed for {MASK}")
    assert [service for service, _, _ in logged] == ["uvicorn.error", "asyncio", "asyncio", "py.warnings"]


def test_before_configuration_lines_go_to_the_standard_library(caplog):
    logs.get_logger("processing").warning("fenced", partition=1)
    logs.get_logger("processing").info("not_shown")
    assert [(record.name, record.getMessage()) for record in caplog.records] == [
        ("veltrix.processing", "fenced partition=1")
    ]


def test_captured_lines_are_dictionaries():
    with logs.captured() as logged:
        logs.get_logger("x").debug("seen", n=1)
    assert logged == [{"level": "debug", "service": "x", "message": "seen", "n": 1}]


def test_console_format_is_one_line_with_optional_colours():
    from veltrix.observability.pipeline import complete_entry, console_renderer

    line = console_renderer(colours=False)(
        complete_entry(logging.WARNING, {"service": "processing", "message": "fenced", "partition": 1})
    )
    assert "\x1b" not in line
    assert line[len("12:00:00.000") :].split() == ["[warning", "]", "fenced", "[processing]", "partition=1"]
    assert "\x1b" in console_renderer(colours=True)(
        complete_entry(logging.WARNING, {"service": "x", "message": "y"})
    )


def test_auto_format_is_json_except_on_a_terminal():

    class Terminal(io.StringIO):
        def isatty(self):
            return True

    assert logs.wants_json("auto", io.StringIO())
    assert not logs.wants_json("auto", Terminal())
    assert logs.wants_json("json", Terminal())
    assert not logs.wants_json("console", io.StringIO())


def test_masking_preserves_non_personal_values():
    assert mask({"a": 1, "b": None, "c": True, "d": (1, 2), "e": b"x"}) == {
        "a": 1,
        "b": None,
        "c": True,
        "d": [1, 2],
        "e": "b'x'",
    }
