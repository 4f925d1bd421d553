"""Everything outside the two hosts.

desk.py serve    runs the three APIs, the visitors and a scanner
desk.py upload   lets one customer import 560 MB
desk.py check    fails if a visit of the last 20 seconds was bad
"""

import collections
import http.client
import http.server
import json
import random
import ssl
import sys
import threading
import time
import uuid
from pathlib import Path

TLS = Path(__file__).parent / "tls"
VISITS = Path("visits")
API_ADDRESSES = ["203.0.113.10", "203.0.113.20", "203.0.113.30"]
USER_COUNT = 60
PATIENCE_SECONDS = 15

delivered_mails = set()
tokens = {}


def start(function):
    threading.Thread(target=function, daemon=True).start()


def chance(probability):
    return random.random() < probability


def status_of(api):
    """The status that lab.sh has set for an API."""
    try:
        return int(Path(f"{api}.status").read_text())
    except (OSError, ValueError):
        return 200


class Api(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        handler = {"/v1/charges": self.charge, "/v1/send": self.send_mail}.get(self.path, self.store)
        status = handler(body)
        result = {"id": f"ch_{uuid.uuid4().hex[:16]}"} if status == 200 else {"error": self.responses[status][0]}
        response = json.dumps(result).encode()
        self.send_response(status)
        self.send_header("Content-Length", len(response))
        self.end_headers()
        self.wfile.write(response)

    def charge(self, body):
        time.sleep(0.2)
        status = status_of("payments")
        return 402 if status == 200 and body["card"] == "bad" else status

    def send_mail(self, body):
        if chance(0.03):
            return 500
        time.sleep(0.08)
        delivered_mails.add(body["id"])
        return 200

    def store(self, _):
        time.sleep(2)
        return status_of("storage")

    def log_message(self, *_):
        pass


class BadVisit(Exception):
    pass


class Browser:
    """Each user has an address of their own."""

    def __init__(self, user):
        self.user = user
        self.connection = http.client.HTTPSConnection(
            "app.acme.test",
            timeout=PATIENCE_SECONDS,
            source_address=(f"198.51.100.{user + 10}", 0),
            context=ssl.create_default_context(cafile=TLS / "ca.crt"),
        )

    def request(self, path, body=None):
        """Returns the status or the name of the error, and the body."""
        headers = {"Authorization": tokens.get(self.user, "")}
        if body:
            headers["Content-Type"] = "application/json"
        try:
            self.connection.request("POST" if body else "GET", path, body and json.dumps(body), headers)
            response = self.connection.getresponse()
            return response.status, response.read()
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            return type(error).__name__, b""

    def click(self, path, body=None, harmless_status=None):
        """Returns the body of a success, and None for the harmless status."""
        time.sleep(random.uniform(0.05, 0.4))
        status, response = self.request(path, body)
        if status == harmless_status:
            return None
        if status not in (200, 201):
            raise BadVisit(f"{path} {status}")
        return response

    def sign_in(self):
        response = self.click("/api/login", {"name": f"user{self.user}", "password": "made-up"})
        tokens[self.user] = json.loads(response)["token"]

    def browse(self):
        """Makes three to eight requests. Returns the IDs of the mails that they must cause, by their kinds."""
        self.click("/")
        if chance(0.1):
            self.request("/apple-touch-icon.png")
        if self.user not in tokens or not self.click("/api/me", harmless_status=401):
            if chance(0.08):
                self.request("/api/login", {"name": f"user{self.user}", "password": "typo"})
            self.sign_in()
        self.click("/api/notes")
        responses = {}
        if chance(0.5):
            responses["note"] = self.click("/api/notes", {"title": "Plan for Monday"})
        if chance(0.3):
            self.click("/api/invoices")
        if chance(0.3):
            responses["receipt"] = self.click("/api/checkout", {"card": "bad" if chance(0.06) else "good"}, harmless_status=402)
        return {kind: json.loads(response)["id"] for kind, response in responses.items() if response}


def wait_for_mails(mails):
    deadline = time.time() + PATIENCE_SECONDS
    for kind, mail in mails.items():
        while mail not in delivered_mails:
            if time.time() > deadline:
                raise BadVisit(f"no mail for the {kind}")
            time.sleep(0.5)


def visit():
    browser = Browser(random.randrange(USER_COUNT))
    result = "ok"
    try:
        mails = browser.browse()
        browser.connection.close()
        wait_for_mails(mails)
    except BadVisit as error:
        browser.connection.close()
        result = error
    with VISITS.open("a") as log:
        print(time.time(), result, file=log)


def scan():
    while True:
        time.sleep(random.uniform(60, 180))
        browser = Browser(200)
        for path in ["/.env", "/wp-login.php", "/.git/config", "/api/v1/users", "/api/.env", "/api/me"]:
            browser.request(path)
        browser.connection.close()


def serve():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(TLS / "90.crt", TLS / "key")
    for address in API_ADDRESSES:
        server = http.server.ThreadingHTTPServer((address, 443), Api)
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        start(server.serve_forever)
    start(scan)
    while True:
        start(visit)
        time.sleep(random.uniform(1, 4))


def upload():
    browser = Browser(7)
    browser.sign_in()
    browser.request("/api/import", {"files": 70})


def check():
    visits = (line.split(" ", 1) for line in VISITS.read_text().splitlines())
    results = [result for ended, result in visits if float(ended) > time.time() - 20]
    failures = collections.Counter(result for result in results if result != "ok")
    print(f"{failures.total()} of {len(results)} bad", *(f"({count} {failure})" for failure, count in failures.items()))
    sys.exit(bool(failures) or len(results) < 4)


{"serve": serve, "upload": upload, "check": check}[sys.argv[1]]()
