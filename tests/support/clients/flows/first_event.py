"""Prints the first server-sent event of the given URL as JSON, using httpx-sse."""

import json
import sys

import httpx
import httpx_sse

with httpx.Client() as client, httpx_sse.connect_sse(client, "GET", sys.argv[1]) as stream:
    first = next(stream.iter_sse())
sys.stdout.write(json.dumps({"event": first.event, "data": first.json()}))
