"""Converts a `Problem` that a handler raised to an `application/problem+json` response."""

from __future__ import annotations

import msgspec

from veltrix.formats.formatting.formats import language_of
from veltrix.foundation.web.headers import parse_accept_language
from veltrix.foundation.web.problems import CONTENT_TYPE, Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse

_encoder = msgspec.json.Encoder()


def problem_response(problem: Problem, request: HttpRequest) -> HttpResponse:
    """Render a problem as JSON in the client's language.

    Requests with an API key are limited to the console's languages.
    """
    accepted = parse_accept_language(request.headers.get(b"accept-language", b""))
    language = request.language if request.key else language_of(*accepted)
    body = problem.body(language, request.trace_id)
    headers = [*problem.headers, (b"content-language", language.encode()), (b"vary", b"Accept-Language")]
    return HttpResponse(problem.status, _encoder.encode(body), headers, CONTENT_TYPE)
