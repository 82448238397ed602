"""A minimal curl replacement with the options that the manual uses, for machines without curl."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

import httpx

FAILED = 22
TIMED_OUT = 28


def parser() -> argparse.ArgumentParser:
    """Return a parser that accepts only the curl options that the manual may use."""
    options = argparse.ArgumentParser(prog="curl", allow_abbrev=False)
    options.add_argument("url")
    options.add_argument("-f", dest="fail", action="store_true")
    for flag in ("-s", "-S", "-N"):
        options.add_argument(flag, action="store_true")
    options.add_argument("-X", dest="method")
    options.add_argument("-H", dest="headers", action="append", default=[])
    options.add_argument("-d", "--data-binary", dest="data")
    options.add_argument("-D", dest="head", type=Path)
    options.add_argument("-o", dest="output", type=Path)
    options.add_argument("--max-time", dest="max_time_s", type=float)
    return options


def main(arguments: list[str]) -> int:
    """Send the request, stream the response body, and return the exit code that curl would."""
    options = parser().parse_args(arguments)
    data = sys.stdin.read() if options.data == "@-" else options.data
    headers = [
        (name, value.strip()) for name, _, value in (header.partition(":") for header in options.headers)
    ]
    method = options.method or ("GET" if data is None else "POST")
    try:
        with (
            httpx.Client(timeout=options.max_time_s or 30.0, trust_env=False) as client,
            client.stream(method, options.url, headers=headers, content=data) as response,
        ):
            if options.fail and response.status_code >= 400:
                return FAILED
            if options.head is not None:
                lines = [f"{name}: {value}\r\n" for name, value in response.headers.items()]
                options.head.write_text("".join(lines), encoding="utf-8")
            if options.output is not None:
                options.output.write_bytes(response.read())
            for text in response.iter_text() if options.output is None else ():
                sys.stdout.write(text)
                sys.stdout.flush()
    except httpx.TimeoutException:
        return TIMED_OUT
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
