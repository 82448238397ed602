"""An HTTP server on loopback with fixed responses."""

import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


@contextmanager
def serve_pages(pages):
    """Serve `pages`, a mapping of path to (status, body) or (status, body, headers), and yield the URL."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            status, body, *headers = pages.get(self.path, (404, b""))
            self.send_response(status)
            for name, value in ({"content-length": str(len(body))} | dict(*headers)).items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

        def do_PUT(self):
            self.do_GET()

        def log_message(self, *_):
            """Suppress request logging."""

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    thread = threading.Thread(target=server.serve_forever, args=(0.02,))
    thread.start()
    try:
        yield f"http://127.0.0.1:{server.server_address[1]}"
    finally:
        server.shutdown()
        thread.join()
        server.server_close()
