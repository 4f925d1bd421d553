#!/usr/bin/env python3
"""What runs outside the two hosts.

desk.py serve       DNS, and a shared repository of pictures
desk.py customers   two requests a second, logged to the file `visits`
desk.py check FILE  fails if a recent visit in this log failed or was slow

The outages create the files `commons-slow` and `lost-NAME` in the working directory.
"""

import base64
import collections
import http.client
import http.server
import itertools
import os
import socket
import sys
import threading
import time

DNS_SERVER = "10.81.0.254"
COMMONS = "203.0.113.20"
CUSTOMER = "198.51.100.7"
NAMES = {
    "wiki.example.test": "10.81.0.1",
    "api.example.test": "10.81.0.1",
    "cache.example.test": "10.81.0.1",
    "db.example.test": "10.81.0.2",
    "ldap.example.test": "10.81.0.2",
    "tools.example.test": "10.81.0.2",
    "commons.media.test": COMMONS,
}
STAFF_LOGIN = {"Authorization": "Basic " + base64.b64encode(b"editor:made-up").decode()}
# The kind of a visit, and its site, path and headers. Each preview has a new picture, so the wiki must ask the repository.
VISITS = [
    ("read", "wiki", "/index.php?title=Main_Page&action=render&visit={number}", {}),
    ("bot", "api", "/api.php?action=query&list=recentchanges&format=json", {}),
    ("staff", "wiki", "/staff/api.php?action=query&list=allpages&format=json", STAFF_LOGIN),
    ("preview", "wiki", "/api.php?action=parse&contentmodel=wikitext&prop=text&format=json&text=%5B%5BFile:{number}.png%5D%5D", {}),
]


def start(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def answer_query(query):
    end, labels = 12, []
    while length := query[end]:
        labels.append(query[end + 1 : end + 1 + length].decode().lower())
        end += 1 + length
    name = ".".join(labels)
    exists = name in NAMES and not os.path.exists(f"lost-{name}")
    wants_ipv4 = query[end + 1 : end + 3] == b"\0\1"
    # A pointer to the name in the question, type A, class IN, a lifetime of 60 seconds, and the four bytes of the address.
    record = b"\xc0\x0c\0\1\0\1\0\0\0\x3c\0\4" + socket.inet_aton(NAMES[name]) if exists and wants_ipv4 else b""
    flags = b"\x81\x80" if exists else b"\x81\x83"
    counts = bytes([0, 1, 0, 1 if record else 0, 0, 0, 0, 0])
    return query[:2] + flags + counts + query[12 : end + 5] + record


def serve_dns():
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((DNS_SERVER, 53))
    while True:
        query, client = server.recvfrom(1500)
        server.sendto(answer_query(query), client)


class Commons(http.server.BaseHTTPRequestHandler):
    """Answers that it does not have the picture."""

    def do_GET(self):
        time.sleep(4 if os.path.exists("commons-slow") else 0.02)
        body = b'{"query": {"pages": {"-1": {"missing": ""}}}}'
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def serve():
    start(serve_dns)
    http.server.ThreadingHTTPServer((COMMONS, 80), Commons).serve_forever()


def visit(log, kind, site, path, headers):
    begun = time.time()
    connection = http.client.HTTPConnection(f"{site}.example.test", timeout=10, source_address=(CUSTOMER, 0))
    try:
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        response.read()
        # The API of MediaWiki reports most errors with the status 200 and this header.
        result = "api-error" if response.getheader("MediaWiki-API-Error") else response.status
    except (OSError, http.client.HTTPException) as error:
        result = type(error).__name__
    connection.close()
    log.write(f"{time.time():.1f} {kind} {result} {time.time() - begun:.2f}\n")


def customers():
    with open("visits", "a", buffering=1) as log:
        for number, (kind, site, path, headers) in enumerate(itertools.cycle(VISITS)):
            start(visit, log, kind, site, path.format(number=number), headers)
            time.sleep(0.5)


def check(file):
    """Counts the visits of the last 8 seconds that failed or took more than 2 seconds."""
    with open(file) as log:
        rows = [line.split() for line in collections.deque(log, 200)]
    recent = [row for row in rows if float(row[0]) > time.time() - 8]
    bad = collections.Counter()
    for _, kind, result, seconds in recent:
        if result != "200":
            bad[f"{kind} {result}"] += 1
        elif float(seconds) > 2:
            bad[f"{kind} slow"] += 1
    print(f"{bad.total()} of {len(recent)} bad", *(f"({count} {what})" for what, count in bad.items()))
    sys.exit(1 if bad or len(recent) < 14 else 0)


if __name__ == "__main__":
    {"serve": serve, "customers": customers, "check": check}[sys.argv[1]](*sys.argv[2:])
