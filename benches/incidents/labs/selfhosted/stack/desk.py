#!/usr/bin/env python3
"""The people and devices around the server. desk.py visitors TLS_DIR | uptime TLS_DIR | check FILE"""

import base64
import http.client
import itertools
import json
import random
import socket
import ssl
import sys
import threading
import time

SERVER = "10.73.0.1"
PEOPLE = "198.51.100.21"
SCANNER = "198.51.100.99"
HOME_PAGES = {"git": "/", "tracker": "/", "chat": "/_matrix/client/versions", "house": "/", "stock": "/"}
# Browsers ask for it, and no site has it.
ICON = "/apple-touch-icon-precomposed.png"
MATRIX = "/_matrix/client/v3"


def start(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


class Browser:
    """One connection to a site."""

    def __init__(self, site, headers=None, source=PEOPLE, timeout=35):
        context = ssl.create_default_context(cafile=f"{sys.argv[2]}/ca.crt")
        self.headers = {"Content-Type": "application/json"} | (headers or {})
        self.connection = http.client.HTTPSConnection(f"{site}.home.test", timeout=timeout, source_address=(source, 0), context=context)

    def request(self, path, method="GET", body=None):
        """Returns the status, or the name of an error, and the body."""
        try:
            self.connection.request(method, path, None if body is None else json.dumps(body), self.headers)
            response = self.connection.getresponse()
            return response.status, response.read()
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            return type(error).__name__, b""

    def insist(self, *request):
        """Repeats a request until the site has started."""
        while True:
            status, body = self.request(*request)
            if status in (200, 201, 409):
                return json.loads(body)
            print(request[0], status, body[:200], flush=True)
            time.sleep(3)


class Household:
    def __init__(self):
        git = Browser("git", {"Authorization": "Basic " + base64.b64encode(b"ann:made-up-pass").decode()})
        git.insist("/api/v1/user/repos", "POST", {"name": "notes", "auto_init": True, "readme": "Default"})
        # Gitea keeps it in MinIO.
        self.avatar = git.insist("/api/v1/user")["avatar_url"].split(".test")[1]
        account = Browser("chat").insist(f"{MATRIX}/register", "POST", {"password": "made-up", "auth": {"type": "m.login.dummy"}})
        self.headers = {"chat": {"Authorization": f"Bearer {account['access_token']}"}, "tracker": {"X-Redmine-API-Key": "0" * 40}}
        room = Browser("chat", self.headers["chat"]).insist(f"{MATRIX}/createRoom", "POST", {})
        self.room = f"{MATRIX}/rooms/{room['room_id']}"
        self.log = open("visits", "a", buffering=1)

    def requests(self, site):
        """Each is a path, or a path with a method and a body. The first three belong to every visit."""
        edit = ("/issues/1.json", "PUT", {"issue": {"subject": f"Printer {time.time()}"}})
        return {
            "git": [
                "/ann/notes",
                "/assets/css/index.css",
                self.avatar,
                "/ann/notes/issues",
                "/explore/repos",
                "/assets/img/logo.svg",
                "/ann/notes/commits/branch/main",
                "/ann/notes/raw/branch/main/README.md",
                ICON,
                "/ann",
            ],
            "tracker": [
                "/projects/office/issues",
                "/stylesheets/application.css",
                random.choice([edit, "/issues/1"]),
                "/javascripts/application.js",
                "/projects",
                "/favicon.ico",
                "/projects/office",
                ICON,
            ],
            "chat": [
                HOME_PAGES["chat"],
                f"{self.room}/messages?dir=b&limit=5",
                (f"{self.room}/send/m.room.message/{time.time()}", "PUT", {"msgtype": "m.text", "body": "Lunch?"}),
                ("/_matrix/media/v3/upload", "POST", random.randbytes(1000).hex()),
                f"{self.room}/members",
                f"{MATRIX}/capabilities",
            ],
            "house": ["/", "/sensors", "/red/style.min.css", "/settings", "/flows", "/sensors", ICON],
            "stock": ["/", "/style.css", "/?shelf=2", "/?shelf=3", ICON, "/?shelf=4"],
        }[site]

    def visit(self, site):
        browser = Browser(site, self.headers.get(site))
        result = "ok"
        for request in self.requests(site)[: random.randint(3, 10)]:
            status, body = browser.request(*request) if isinstance(request, tuple) else browser.request(request)
            if body == b"stale":
                status = "stale"
            if status not in (200, 204, 303) and request != ICON:
                result = status
                # A visitor puts up with a missing picture, but leaves after an error page.
                if request != self.avatar:
                    break
            time.sleep(random.uniform(0.05, 0.8))
        self.log.write(f"{time.time():.0f} {site} {result}\n")

    def person(self, site):
        while True:
            start(self.visit, site)
            time.sleep(random.uniform(15, 40))

    def phone(self):
        """The long poll of a Matrix client."""
        browser = Browser("chat", self.headers["chat"], timeout=45)
        since = ""
        while True:
            status, body = browser.request(f"{MATRIX}/sync?timeout=30000{since}")
            if status == 200:
                since = "&since=" + json.loads(body)["next_batch"]
            else:
                time.sleep(15)


def thermometer():
    """Publishes over MQTT 3.1.1."""
    connect = b"\x10\x10\0\4MQTT\4\2\0\x3c\0\4hall"
    accepted = b"\x20\2\0\0"
    publish = b"\x30\x10\0\x0ahouse/hall21.5"
    while True:
        try:
            with socket.create_connection((SERVER, 1883), 5) as broker:
                broker.sendall(connect)
                is_accepted = broker.recv(4) == accepted
                while is_accepted:
                    broker.sendall(publish)
                    time.sleep(10)
        except OSError:
            pass
        time.sleep(10)


def scan(site):
    browser = Browser(site, source=SCANNER, timeout=5)
    for path in ".env", ".git/config", "wp-login.php", "admin.php", "backup.sql", "actuator/env", "phpinfo.php", "config.json":
        browser.request(f"/{path}")


def visitors():
    household = Household()
    for site in HOME_PAGES:
        start(household.person, site)
    start(household.phone)
    start(thermometer)
    while True:
        time.sleep(random.uniform(60, 180))
        scan(random.choice([*HOME_PAGES, "www"]))


def uptime():
    """Requests each site once a minute. Runs in a container."""

    def probe(site):
        status, _ = Browser(site, source="", timeout=48).request(HOME_PAGES[site])
        if status != 200:
            print(f"WARN: monitor '{site}' is down: {status}")

    for site in itertools.cycle(HOME_PAGES):
        start(probe, site)
        time.sleep(12)


def check():
    """Fails unless each site had a visit in the last 80 s, and its last one was good."""
    last = {site: result for at, site, result in map(str.split, open(sys.argv[2])) if int(at) > time.time() - 80}
    bad = [f"({site} {result})" for site, result in last.items() if result != "ok"]
    print(f"{len(bad)} of {len(last)} bad", *bad)
    sys.exit(bool(bad) or len(last) < len(HOME_PAGES))


{"visitors": visitors, "uptime": uptime, "check": check}[sys.argv[1]]()
