"""A stand-in for the downloads of Ranger Admin, over HTTPS: ranger.py PORT CERTIFICATE KEY DIRECTORY

It answers with the files `policies`, `roles` and `tags` of the directory. Like Ranger, it says "not modified" if the caller has
that version, or if there is no such file. Each request adds a line to the file `requests`.
"""

import base64
import http.server
import pathlib
import re
import ssl
import sys
import urllib.parse

PORT, CERTIFICATE, KEY, DIRECTORY = sys.argv[1:]
LOGIN = "Basic " + base64.b64encode(b"libra:secret-of-ranger").decode()
DOWNLOADS = {
    "/service/plugins/secure/policies/download/hive": ("policies", "lastKnownVersion"),
    "/service/roles/secure/download/hive": ("roles", "lastKnownRoleVersion"),
    "/service/tags/secure/download/hive": ("tags", "lastKnownVersion"),
}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        url = urllib.parse.urlsplit(self.path)
        if url.path not in DOWNLOADS or self.headers["Authorization"] != LOGIN:
            return self.send_error(401 if url.path in DOWNLOADS else 404)
        name, parameter = DOWNLOADS[url.path]
        known = urllib.parse.parse_qs(url.query)[parameter][0]
        file = pathlib.Path(DIRECTORY, name)
        body = file.read_bytes() if file.exists() else b""
        is_new = body and not re.search(rf'Version":{known}\b', body.decode())
        with open(pathlib.Path(DIRECTORY, "requests"), "a", encoding="utf-8") as requests:
            print(name, known, file=requests)
        self.send_response(200 if is_new else 304)
        self.send_header("Content-Length", str(len(body) if is_new else 0))
        self.end_headers()
        self.wfile.write(body if is_new else b"")

    def log_message(self, *_):
        pass


server = http.server.ThreadingHTTPServer(("127.0.0.1", int(PORT)), Handler)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(CERTIFICATE, KEY)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
