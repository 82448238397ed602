"""Stands in for Grafana on a test's machine: records its calls, and has the API of one data source.

As in Grafana 13.2, the plugin is lost if it is to be updated in a read-only folder.
"""

import json
import os
import sys
from base64 import b64encode
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

DATA = Path(os.environ["GF_PATHS_DATA"])
ADDRESS, PASSWORD = os.environ["GF_SERVER_HTTP_ADDR"], os.environ["GF_SECURITY_ADMIN_PASSWORD"]
RESPONSES = {"/api/datasources/name/Prometheus": {"id": 1, "uid": "P42", "type": "prometheus"}}
if os.environ.get("GF_PLUGINS_PREINSTALL_AUTO_UPDATE") == "false" or os.access("/usr/share/grafana", os.W_OK):
    RESPONSES["/api/datasources/uid/P42/health"] = {"status": "OK"}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.headers["Authorization"] != "Basic " + b64encode(f"admin:{PASSWORD}".encode()).decode():
            self.send_error(401)
        elif self.path not in RESPONSES:
            self.send_error(404)
        else:
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(RESPONSES[self.path], separators=(",", ":")).encode())


with (DATA / "calls").open("a") as calls:
    calls.write(f"{sys.argv[1]} {ADDRESS} {PASSWORD} {sys.stdin.read().strip()}\n")
if sys.argv[1] == "server":
    (DATA / "grafana.db").touch()
    HTTPServer((ADDRESS, int(os.environ["GF_SERVER_HTTP_PORT"])), Handler).serve_forever()
