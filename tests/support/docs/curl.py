"""A minimal curl replacement with the options that the manual uses, for machines without curl.

It uses only the standard library: tests start it hundreds of times, and importing httpx is slow.
"""

from __future__ import annotations

import argparse
import sys
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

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
    headers = {
        name: value.strip() for name, _, value in (header.partition(":") for header in options.headers)
    }
    method = options.method or ("GET" if data is None else "POST")
    url = urlsplit(options.url)
    target = url._replace(scheme="", netloc="", fragment="").geturl()
    try:
        with closing(HTTPConnection(url.netloc, timeout=options.max_time_s)) as connection:
            connection.request(method, target, data and data.encode(), {"Accept": "*/*"} | headers)
            response = connection.getresponse()
            if options.fail and response.status >= 400:
                return FAILED
            if options.head is not None:
                lines = [f"{name}: {value}\r\n" for name, value in response.getheaders()]
                options.head.write_text("".join(lines), encoding="utf-8")
            if options.output is not None:
                options.output.write_bytes(response.read())
            while chunk := response.read1():
                sys.stdout.buffer.write(chunk)
                sys.stdout.flush()
    except TimeoutError:
        return TIMED_OUT
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
