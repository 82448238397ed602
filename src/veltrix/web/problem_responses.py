"""Answers with a problem."""

from __future__ import annotations

import msgspec

from veltrix.web.problems import CONTENT_TYPE, Problem
from veltrix.web.requests import Answer, Call

_encoder = msgspec.json.Encoder()


def problem_answer(problem: Problem, call: Call) -> Answer:
    """A problem as JSON, in the client's language."""
    language = call.language
    body = problem.body(language, call.trace_id)
    headers = [*problem.headers, (b"content-language", language.encode()), (b"vary", b"Accept-Language")]
    return Answer(problem.status, _encoder.encode(body), headers, CONTENT_TYPE)
