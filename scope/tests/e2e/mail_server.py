"""A mail server for tests: mail_server.py ADDRESS PEM. It needs TLS and a login, and prints each message that it accepts."""

import email
import email.policy
import ssl
import sys
import threading

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult


class Printer:
    async def handle_RCPT(self, _server, _session, envelope, address, _options):
        if address.startswith("gone@"):
            return "550 No such user"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, _server, _session, envelope):
        message = email.message_from_bytes(envelope.content, policy=email.policy.default)
        print(" ".join(envelope.rcpt_tos), message["Subject"], message.get_content(), sep="\n", flush=True)
        return "250 OK"


def check_login(_server, _session, _envelope, _mechanism, login):
    return AuthResult(success=login == (b"scope@example.org", b"pass/word"), handled=False)


address, pem = sys.argv[1:]
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(pem)
common = {"hostname": address, "server_hostname": "mail", "ready_timeout": 60}
login = {"authenticator": check_login, "auth_required": True}
Controller(Printer(), port=587, tls_context=tls, require_starttls=True, **login, **common).start()
Controller(Printer(), port=465, ssl_context=tls, auth_require_tls=False, **login, **common).start()
Controller(Printer(), port=25, **common).start()
print("ready", flush=True)
threading.Event().wait()
