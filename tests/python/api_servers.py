"""Certificates, and servers on loopback for kubeconfigs to name: an API server with an OIDC issuer, and proxies."""

import base64
import contextlib
import http.server
import json
import select
import socket
import socketserver
import ssl
import subprocess
import threading
import urllib.parse

JOB = {"metadata": {"name": "job", "uid": "1"}, "spec": {}, "status": {"conditions": [
    {"type": "Succeeded", "status": "True", "reason": "Completed", "message": "done",
     "lastTransitionTime": "2026-01-01T00:00:00Z"}]}}
_AUTHORITY = "basicConstraints=critical,CA:TRUE\n"
_SIGNS = "keyUsage=critical,keyCertSign\n"
_NO_IDENTIFIERS = "subjectKeyIdentifier=none\nauthorityKeyIdentifier=none\n"
_NAMES = "subjectAltName=IP:127.0.0.1,IP:::1,DNS:cluster.invalid\n"  # only the tests' proxies know that name
_CERTIFICATES = {  # name: issuer, extensions
    "ca": (None, _AUTHORITY + _SIGNS), "server": ("ca", _NAMES), "named": ("ca", "subjectAltName=DNS:api.invalid\n"),
    "ann": ("ca", ""), "bob": ("ca", ""),
    "intermediate": ("ca", _AUTHORITY + _SIGNS), "below-intermediate": ("intermediate", _NAMES),
    "eve": ("intermediate", ""),
    "no-usage": (None, _AUTHORITY), "below-no-usage": ("no-usage", _NAMES),
    "no-ids": (None, _AUTHORITY + _SIGNS + _NO_IDENTIFIERS), "below-no-ids": ("no-ids", _NAMES + _NO_IDENTIFIERS)}


def make_certificates(folder):
    """Writes NAME.key and NAME.crt. The latter includes the intermediate authority, if there is one."""
    def openssl(line):
        subprocess.run(["openssl", *line.split()], cwd=folder, check=True, capture_output=True)

    for serial, (name, (issuer, extensions)) in enumerate(_CERTIFICATES.items(), 1):
        (folder / "extensions").write_text(extensions or "extendedKeyUsage=clientAuth\n")
        openssl(f"req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key -subj /CN={name} "
                "-out request")
        signer = f"-CA {issuer}.crt -CAkey {issuer}.key" if issuer else f"-signkey {name}.key"
        openssl(f"x509 -req -in request {signer} -set_serial {serial} -days 2 -extfile extensions -out {name}.crt")
        if issuer == "intermediate":
            with (folder / f"{name}.crt").open("a") as chain:
                chain.write((folder / "intermediate.crt").read_text())


def jwt(subject, expires):
    claims = base64.urlsafe_b64encode(json.dumps({"sub": subject, "exp": expires}).encode()).decode().rstrip("=")
    return f"e30.{claims}.c2ln"


class _Server(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 64

    def __init__(self, handler, folder=None, certificate=None, host="127.0.0.1"):
        self.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        super().__init__((host.strip("[]"), 0), handler)
        self.address, self.tls = f"{host}:{self.server_address[1]}", None
        if certificate:
            self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            self.tls.load_cert_chain(folder / f"{certificate}.crt", folder / f"{certificate}.key")
            self.tls.load_verify_locations(folder / "ca.crt")
            self.tls.verify_mode = ssl.CERT_OPTIONAL
        threading.Thread(target=self.serve_forever, args=(0.01,)).start()

    def finish_request(self, request, address):
        with contextlib.suppress(OSError):  # a client may refuse the certificate, or end
            with self.tls.wrap_socket(request, server_side=True) if self.tls else request as connection:
                super().finish_request(connection, address)

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def answer(self, code, body, retry_after=None):
        content = json.dumps(body).encode() + b"\n"
        self.send_response(code)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", len(content))
        if retry_after:
            self.send_header("Retry-After", retry_after)
        self.end_headers()
        self.wfile.write(content)


class _ApiHandler(_Handler):
    def do_GET(self):
        server, body = self.server, self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/issuer/.well-known/openid-configuration":
            return self.answer(200, {"token_endpoint": f"{server.url}/issuer/token"})
        if self.path == "/issuer/token":
            return self.issue(dict(urllib.parse.parse_qsl(body.decode())))
        prefix, _, rest = urllib.parse.urlsplit(self.path).path.partition("/api")
        certificate = server.tls and self.connection.getpeercert()
        seen = {"prefix": prefix, "namespace": rest.split("/namespaces/")[1].split("/")[0],
                "certificate": certificate and certificate["subject"][0][0][1],
                "authorization": self.headers["Authorization"]}
        for name, value in self.headers.items():
            if name.lower().startswith("impersonate-"):
                seen.setdefault(name.lower(), []).append(value.encode("latin-1").decode())
        server.seen.append({name: value for name, value in seen.items() if value})
        if {seen["certificate"], seen["authorization"]} & server.rejected:
            self.answer(401, {"kind": "Status", "message": "Unauthorized"})
        elif server.refusals:
            code, retry_after = server.refusals.pop(0)
            self.answer(code, {"kind": "Status", "message": "busy"}, retry_after)
        elif "watch=true" in self.path:
            self.answer(200, {"type": "MODIFIED", "object": JOB} if "/trainingjobs" in rest else {"type": "ERROR"})
        elif body or rest.endswith("/job"):
            self.answer(200, JOB)
        else:
            self.answer(200, {"metadata": {"resourceVersion": "1"}, "items": []})

    do_POST = do_GET

    def issue(self, form):
        """Each refresh token is valid once. The client `public` must name itself in the form."""
        server = self.server
        known = self.headers["Authorization"] == "Basic Y2xpOnNlY3JldA==" or form.get("client_id") == "public"
        if not known or form["refresh_token"] != f"refresh-{server.issued}":
            return self.answer(400, {"error": "invalid_grant"})
        server.issued += 1
        self.answer(200, {"access_token": "unused", "id_token": jwt(f"renewed-{server.issued}", 2**32),
                          "refresh_token": f"refresh-{server.issued}"})


class ApiServer(_Server):
    """Has one job, which has succeeded. Without a certificate it speaks plain HTTP."""

    def __init__(self, folder, certificate, host="127.0.0.1"):
        self.seen = []  # of each request: where it went, and who sent it
        self.rejected = {"Bearer rejected"}  # headers, and names of certificates
        self.refusals = []  # for the next requests: status and Retry-After
        self.issued = 0
        super().__init__(_ApiHandler, folder, certificate, host)
        self.url = f"{'https' if certificate else 'http'}://{self.address}"


def _relay(client, server, first=b""):
    with socket.create_connection(server.server_address) as upstream:
        upstream.sendall(first)
        while True:
            for source in select.select([client, upstream], [], [])[0]:
                if not (content := source.recv(2**16)):
                    return
                (upstream if source is client else client).sendall(content)


class _HttpProxyHandler(_Handler):
    def note(self, target):
        login = base64.b64decode(self.headers.get("Proxy-Authorization", "").removeprefix("Basic ")).decode()
        self.server.seen.add(f"{login}@{target}".removeprefix("@"))
        self.close_connection = True

    def do_CONNECT(self):
        self.note(self.path)
        self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
        _relay(self.connection, self.server.target)

    def do_GET(self):
        self.note(urllib.parse.urlsplit(self.path).netloc)
        lines = [self.requestline, *(f"{name}: {value}" for name, value in self.headers.items()), "", ""]
        _relay(self.connection, self.server.target, "\r\n".join(lines).encode("latin-1"))


class _SocksHandler(socketserver.StreamRequestHandler):
    def handle(self):
        def counted():
            return self.rfile.read(self.rfile.read(1)[0])

        self.rfile.read(1)
        login = ""
        if 2 in counted():
            self.wfile.write(b"\5\2")
            self.rfile.read(1)
            login = f"{counted().decode()}:{counted().decode()}@"
            self.wfile.write(b"\1\0")
        else:
            self.wfile.write(b"\5\0")
        host = counted().decode() if self.rfile.read(4)[3] == 3 else socket.inet_ntoa(self.rfile.read(4))
        self.server.seen.add(f"{login}{host}:{int.from_bytes(self.rfile.read(2), 'big')}")
        self.wfile.write(b"\5\0\0\1" + bytes(6))
        _relay(self.connection, self.server.target)


class Proxy(_Server):
    """Connects every client to `target`, whatever address it asks for."""

    def __init__(self, scheme, target, folder):
        self.target, self.seen = target, set()  # [USER:PASSWORD@]HOST:PORT
        super().__init__(_SocksHandler if scheme == "socks5" else _HttpProxyHandler, folder,
                         "server" if scheme == "https" else None)
