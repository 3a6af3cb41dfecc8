"""The base of the tests that log in to an API server with a kubeconfig of their own."""

import pathlib
import tempfile
import unittest

import api_servers
from api_servers import ApiServer
from submitting import kubeconfig


class LoginTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.certificates = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        api_servers.make_certificates(cls.certificates)

    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.file, self.authority = self.home / "config", str(self.certificates / "ca.crt")
        self.server = self.enterContext(ApiServer(self.certificates, "server"))

    def write(self, url=None, **users):
        cluster = {"server": url or self.server.url, "certificate-authority": self.authority}
        self.file.write_text(kubeconfig(cluster, users, "team"))

    def oidc(self, token):
        return {"auth-provider": {"name": "oidc", "config": {
            "idp-issuer-url": f"{self.server.url}/issuer", "idp-certificate-authority": self.authority,
            "client-id": "cli", "client-secret": "secret", "id-token": token, "refresh-token": "refresh-0"}}}
