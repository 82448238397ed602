"""A gateway to a real etcd member, with the two known faults of Debian's versions."""

import json
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Event, Thread

_HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def call(endpoint: str, path: str, fields: dict | None) -> dict:
    body = None if fields is None else json.dumps(fields).encode()
    with _HTTP.open(f"http://{endpoint}{path}", body) as response:
        return json.load(response)


@contextmanager
def faulty_gateway(member: str, stale_revision: int) -> Iterator[str]:
    """Yield an endpoint with reads at a fixed revision, silent watches, and renewals of any lease."""
    has_ended = Event()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self._send(call(member, self.path, None))

        def do_POST(self):
            fields = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            if self.path == "/v3/watch":
                has_ended.wait()
            elif self.path == "/v3/lease/keepalive":
                self._send({"result": {"ID": fields["ID"], "TTL": "20"}})
            else:
                for read in _reads_beside_the_log(self.path, fields):
                    read["revision"] = stale_revision
                self._send(call(member, self.path, fields))

        def _send(self, answer):
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(answer).encode())

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            has_ended.set()
            server.shutdown()


def _reads_beside_the_log(path: str, fields: dict) -> list[dict]:
    """etcd answers a transaction without a write like a read."""
    if path == "/v3/kv/range":
        return [fields]
    reads = [step.get("request_range") for step in (*fields.get("success", ()), *fields.get("failure", ()))]
    return reads if all(reads) else []
