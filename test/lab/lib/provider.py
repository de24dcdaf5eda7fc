"""provider.py ADDRESS SERVER=GATEWAY..: a mock of a hosting provider, for packaging/address/address-failover-ip.

It listens on port 8080 of ADDRESS, and routes a failover IP to the server that has last asked for it."""

import http.server
import json
import subprocess
import sys
import urllib.parse

gateways = dict(argument.split("=") for argument in sys.argv[2:])
servers = {}


class API(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.headers["Authorization"] != "Bearer lab":
            self.send_error(401)
            return
        address = self.path.removeprefix("/failover-ips/")
        if self.command == "POST":
            form = urllib.parse.parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
            servers[address] = form["server"][0]
            subprocess.run(["ip", "route", "replace", address, "via", gateways[servers[address]]], check=True)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"server": servers.get(address)}).encode())

    do_POST = do_GET


http.server.ThreadingHTTPServer((sys.argv[1], 8080), API).serve_forever()
