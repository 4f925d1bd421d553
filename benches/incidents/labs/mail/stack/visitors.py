"""The people of the office. Usage: visitors.py forever|once|check|devices. The outcome of each last visit is a file NAME.visit."""
import base64, imaplib, os, random, re, smtplib, socket, ssl, sys, threading, time
from pathlib import Path
from urllib import error, parse, request

TLS = ssl.create_default_context(cafile=Path(__file__).parent / "tls/ca.crt")
MAIL, PASSWORD = "mail.office.test", "tulip-7"
socket.setdefaulttimeout(10)

def browser(site, headers={}):
    opener = request.build_opener(request.HTTPSHandler(context=TLS), request.HTTPCookieProcessor())
    def fetch(path, expected="", data=None, method=None, statuses=(200, 201, 207)):
        try:
            response = opener.open(request.Request(f"https://{site}.office.test{path}", data and data.encode(), headers, method=method))
        except error.HTTPError as failure:
            response = failure
        with response:
            body = response.read().decode()
        assert response.status in statuses, f"{path} has status {response.status}"
        assert expected in body, f"{path} lacks {expected!r}"
        return body
    return fetch

def webmail():
    fetch = browser("webmail")
    token = lambda page: re.search(r'"request_token":"(\w+)"', page)[1]
    form = lambda page, password: parse.urlencode(dict(_token=token(page), _action="login", _user="ben@office.test", _pass=password))
    page = fetch("/", "rcmloginuser")
    if random.random() < 0.08:
        page = fetch("/?_task=login", "rcmloginuser", form(page, "tulip7"), statuses=[401])
    page = fetch("/?_task=login", '"task":"mail"', form(page, PASSWORD))
    fetch("/?_task=mail&_action=list&_mbox=INBOX&_remote=1", "set_rowcount")
    fetch(f"/?_task=logout&_token={token(page)}")

def wiki():
    fetch = browser("wiki")
    fetch("/doku.php?id=start", "Office handbook")
    fetch("/doku.php?id=wiki:syntax", "Formatting Syntax")
    if random.random() < 0.15:
        fetch("/apple-touch-icon.png", statuses=[404])

def calendar():
    fetch = browser("calendar", {"Authorization": "Basic " + base64.b64encode(f"ana:{PASSWORD}".encode()).decode(), "Depth": "1"})
    if "/ana/team/" not in fetch("/ana/", method="PROPFIND"):
        fetch("/ana/team/", method="MKCALENDAR")
    event = f"BEGIN:VEVENT\nUID:meeting\nDTSTART:20300107T{random.randint(10, 16)}0000Z\nSUMMARY:Team meeting\nEND:VEVENT"
    fetch("/ana/team/meeting.ics", data=f"BEGIN:VCALENDAR\nVERSION:2.0\n{event}\nEND:VCALENDAR\n", method="PUT")
    fetch("/ana/team/", "Team meeting")

def open_shared_inbox():
    client = imaplib.IMAP4_SSL(MAIL, ssl_context=TLS)
    client.login("info@office.test", PASSWORD)
    return client, int(client.select()[1][0])

def phone():
    client, count = open_shared_inbox()
    with client:
        if count:
            client.fetch(str(count), "(BODY[])")

def send(client, sender, recipient):
    client.sendmail(sender, recipient, f"From: {sender}\nTo: {recipient}\nSubject: Order {random.randrange(9999)}\n\nHello!\n")

def incoming():
    with smtplib.SMTP(MAIL, 25, "mx.customer.test") as client:
        if random.random() < 0.08:
            client.ehlo(), client.mail("offers@spam.test"), client.rcpt("sales@office.test"), client.rset()
        send(client, "buyer@customer.test", "info@office.test")

def outgoing():
    with smtplib.SMTP(MAIL, 587, "laptop.office.test") as client:
        client.starttls(context=TLS)
        client.login("ana@office.test", PASSWORD)
        send(client, "ana@office.test", "ben@office.test")

def visit(kind, forever):
    while True:
        next_visit = time.monotonic() + random.uniform(15, 24)
        try:
            kind()
            outcome = "ok"
        except Exception as failure:
            outcome = re.sub(r"""['"\\]""", "", f"{type(failure).__name__}: {failure}")[:160]
        draft = Path(f"{kind.__name__}.{os.getpid()}")
        draft.write_text(outcome)
        draft.replace(draft.with_suffix(".visit"))
        if not forever:
            return
        time.sleep(max(0, next_visit - time.monotonic()))

KINDS = [webmail, wiki, calendar, phone, incoming, outgoing]
if sys.argv[1] == "check":
    files = [Path(f"{kind.__name__}.visit") for kind in KINDS]
    outcomes = {file.stem: file.read_text() if file.exists() else "no visit yet" for file in files}
    failures = [f"{name}: {outcome}" for name, outcome in outcomes.items() if outcome != "ok"]
    print("\n".join(failures) or "all are well")
    sys.exit(bool(failures))
elif sys.argv[1] == "devices":  # Mail programs that keep their connections to the shared inbox open, and retry when they are refused.
    Path("devices.pid").write_text(str(os.getpid()))
    clients = []
    for _ in range(100):
        try:
            clients.append(open_shared_inbox())
        except (OSError, imaplib.IMAP4.error):
            time.sleep(10)
else:
    for kind in KINDS:
        threading.Thread(target=visit, args=(kind, sys.argv[1] == "forever")).start()
