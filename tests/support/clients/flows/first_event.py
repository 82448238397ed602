"""The first event of a stream, as httpx-sse yields it."""

import json
import sys

import httpx
import httpx_sse

with httpx.Client() as client, httpx_sse.connect_sse(client, "GET", sys.argv[1]) as stream:
    first = next(stream.iter_sse())
sys.stdout.write(json.dumps({"event": first.event, "data": first.json()}))
