# labels: slow
"""Tests how `grapevine submit` logs in again, waits for a busy server, and chooses a proxy."""

import base64
import concurrent.futures
import contextlib
import io
import json
import os
import pathlib
import shutil
import sys
import time
import unittest
from unittest import mock

import yaml

from api_servers import JOB, ApiServer, jwt
from grapevine._cli.submit.cluster import ApiError, Cluster
from grapevine._cli.submit.connection import kubeconfig as kubeconfigs
from grapevine._cli.submit.connection.transport import proxy_from_environment
from grapevine._cli.submit.terminal import Problem
from logging_in import LoginTest
from submitting import kubeconfig

PLUGIN = pathlib.Path(__file__).resolve().parent / "scripts/credential_plugin.py"
PATH = "/apis/grapevine.dev/v1/namespaces/team/trainingjobs/job"


def plugin(*arguments):
    return {"exec": {"apiVersion": "client.authentication.k8s.io/v1", "interactiveMode": "Never",
                     "command": sys.executable, "args": ["-S", str(PLUGIN), *arguments]}}


class ConnectionTest(LoginTest):
    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch.dict(os.environ, {"HOME": str(self.home)}, clear=True))
        self.said = self.enterContext(contextlib.redirect_stderr(io.StringIO()))
        self.sleep = self.enterContext(mock.patch("grapevine._cli.submit.cluster.time")).sleep

    def connect(self, user):
        self.write(ann=user)
        return Cluster(str(self.file), None, None)

    def tokens(self):
        return [each["authorization"].removeprefix("Bearer ") for each in self.server.seen]

    def reject(self):
        self.server.rejected.add(self.server.seen[-1]["authorization"])

    def runs(self):
        return len((self.home / "runs").read_text().splitlines())

    def assert_fails(self, code, words, call, *arguments):
        with self.assertRaisesRegex(ApiError, words) as raised:
            call(*arguments)
        self.assertEqual(raised.exception.code, code)

    def test_calls_logs_and_watches_log_in_again(self):
        cluster = self.connect(plugin("token={run}"))
        watch = cluster.watch("trainingjobs", {})
        next(watch)  # the list
        self.reject()
        self.assertIn(repr(JOB), repr(next(watch)))
        self.reject()
        self.assertEqual([json.loads(line) for line in cluster.lines(PATH)], [JOB])
        self.reject()
        self.assertEqual(cluster.create("trainingjobs", JOB), JOB)
        self.assertEqual(self.tokens(), ["1", "1", "2", "2", "3", "3", "4"])

    def test_a_plugin_runs_once_the_users_own_token_is_rejected(self):
        cluster = self.connect({"token": "own", **plugin("token={run}")})
        for _ in range(3):
            cluster.get(PATH)
            self.reject()
        self.assertEqual(self.tokens(), ["own", "own", "1", "1", "2"])

    def test_the_provider_gcp_runs_its_command_and_its_token_is_not_saved(self):
        answer = {"credential": {"access_token": "google", "token_expiry": "2099-01-01T00:00:00Z"}}
        (self.home / "answer").write_text(json.dumps(answer))
        config = {"cmd-path": "cat", "cmd-args": str(self.home / "answer")}
        self.connect({"auth-provider": {"name": "gcp", "config": config}}).get(PATH)
        self.assertEqual(self.tokens(), ["google"])
        self.assertNotIn("google", self.file.read_text())

    def test_a_private_key_is_in_no_temporary_file_between_requests(self):
        self.enterContext(mock.patch("tempfile.tempdir", str(self.home)))
        cluster = self.connect({f"client-{name}-data": base64.b64encode(file.read_bytes()).decode() for name, file in (
            ("certificate", self.certificates / "ann.crt"), ("key", self.certificates / "ann.key"))})
        cluster.get(PATH)
        self.assertEqual((self.server.seen[0]["certificate"], os.listdir(self.home)), ("ann", ["config"]))

    def test_the_password_of_a_malformed_proxy_is_not_shown(self):
        self.file.write_text(kubeconfig({"server": self.server.url, "proxy-url": "http://ann:secret#x@proxy:1"},
                                        {"ann": {}}, "team"))
        with self.assertRaisesRegex(Problem, "a proxy must be") as raised:
            Cluster(str(self.file), None, None)
        self.assertNotIn("secret", str(raised.exception))

    def test_a_token_with_a_line_break_is_not_shown(self):
        with self.assertRaisesRegex(Problem, "Authorization must be without control characters$"):
            self.connect({"token": "sec\nret"})

    def test_a_kubeconfig_is_read_however_it_is_saved(self):
        self.write(ann={"token": "ann"})
        text = yaml.safe_dump(json.loads(self.file.read_text())).replace("\n", "\r\n")
        for encoding in ("utf-8", "utf-8-sig", "utf-16"):
            self.file.write_bytes(text.encode(encoding))
            Cluster(str(self.file), None, None).get(PATH)
        self.assertEqual(self.tokens(), ["ann"] * 3)

    def test_many_threads_log_in_once(self):
        cluster = self.connect(plugin("token={run}"))
        self.server.rejected.add("Bearer 1")
        with concurrent.futures.ThreadPoolExecutor(16) as threads:
            self.assertEqual(list(threads.map(cluster.get, [PATH] * 16)), [JOB] * 16)
        self.assertEqual(self.runs(), 2)

    def test_a_login_that_does_not_help_is_not_repeated(self):
        cluster = self.connect(plugin("token=rejected"))
        for _ in range(3):
            self.assert_fails(401, "log in again", cluster.get, PATH)
        self.assertEqual(self.runs(), 2)

    def test_a_plugin_that_fails_runs_again_only_after_a_pause(self):
        cluster = self.connect(plugin("exit=3"))
        for now, runs in ((0, 1), (1, 1), (60, 2)):
            with mock.patch("grapevine._cli.submit.connection.credentials.time", **{"monotonic.return_value": now}):
                self.assert_fails(401, "exit status 3", cluster.get, PATH)
            self.assertEqual(self.runs(), runs)
        self.assertEqual(self.server.seen, [])

    def test_an_expired_token_is_not_sent(self):
        cluster = self.connect(plugin("token={run}", "expirationTimestamp=2096-10-02T09:06:40+02:00"))
        for now in (4e9 - 2, 4e9 - 1, 4e9):
            with mock.patch("grapevine._cli.submit.connection.credentials.time", wraps=time) as clock:
                clock.time.return_value = now
                cluster.get(PATH)
        self.assertEqual(self.tokens(), ["1", "1", "2"])

    def test_a_new_certificate_gets_a_new_connection(self):
        for run, name in enumerate(("ann", "bob"), 1):
            for kind in ("crt", "key"):
                shutil.copy(self.certificates / f"{name}.{kind}", self.home / f"{run}.{kind}")
        cluster = self.connect(plugin(f"clientCertificateData=@{self.home}/{{run}}.crt",
                                      f"clientKeyData=@{self.home}/{{run}}.key"))
        self.server.rejected.add("ann")
        cluster.get(PATH)
        self.assertEqual([each["certificate"] for each in self.server.seen], ["ann", "bob"])

    def test_the_same_context_is_read_again(self):
        cluster = self.connect({"token": "rejected"})
        self.write(bob={"token": "bob"}, ann={"token": "new"})
        cluster.get(PATH)
        self.assertEqual(self.tokens(), ["rejected", "new"])

    def test_the_credentials_of_another_server_are_not_sent(self):
        cluster = self.connect({"token": "rejected"})
        self.write(f"{self.server.url}/other", ann={"token": "other"})
        self.assert_fails(401, "log in again", cluster.get, PATH)
        self.assertEqual(set(self.tokens()), {"rejected"})

    def test_a_plugin_runs_again_when_the_kubeconfig_is_gone(self):
        cluster = self.connect(plugin("token={run}"))
        self.file.unlink()
        self.server.rejected.add("Bearer 1")
        self.assertEqual(cluster.get(PATH), JOB)

    def remove_users(self):
        self.file.write_text(json.dumps({**yaml.safe_load(self.file.read_text()), "users": []}))

    def test_a_user_that_is_not_defined_has_no_credentials(self):
        self.write(ann={"token": "ann"})
        self.remove_users()
        self.assertEqual(Cluster(str(self.file), None, None).get(PATH), JOB)
        self.assertEqual(self.server.seen, [{"namespace": "team"}])
        self.assertRegex(self.said.getvalue(), 'warning: .*no user "ann"; available: none; connecting without')
        with self.assertRaisesRegex(Problem, "cannot be read"):  # that file may define the user
            Cluster(f"{self.file}:{self.home}", None, None)

    def test_a_plugin_runs_again_when_its_user_is_gone(self):
        cluster = self.connect(plugin("token={run}"))
        self.remove_users()
        self.server.rejected.add("Bearer 1")
        cluster.get(PATH)
        self.assertEqual(self.tokens(), ["1", "2"])

    def test_a_plugin_finds_its_file_in_the_current_folder_or_else_beside_the_kubeconfig(self):
        current = self.home / "current"
        current.mkdir()
        self.enterContext(contextlib.chdir(current))
        for folder, token, runs in ((self.home, "beside", 2), (current, "current", 3)):
            (folder / "saved").write_text(token)
            self.connect(plugin("token=@saved")).get(PATH)
            self.assertEqual((self.tokens()[-1], self.runs()), (token, runs))
        self.assert_fails(401, "exit status 3", self.connect(plugin("token=@saved", "exit=3")).get, PATH)
        self.assertEqual(self.runs(), 4)

    def test_a_pod_reaches_an_ipv6_address(self):
        try:
            self.server = self.enterContext(ApiServer(self.certificates, "server", "[::1]"))
        except OSError:
            self.skipTest("no IPv6 on this machine")
        self.test_a_pods_token_is_read_again()

    def test_a_pods_token_is_read_again(self):
        shutil.copy(self.authority, self.home)
        (self.home / "namespace").write_text("team")
        (self.home / "token").write_text("rejected")
        host, port = self.server.server_address[:2]
        os.environ.update(KUBERNETES_SERVICE_HOST=host, KUBERNETES_SERVICE_PORT=str(port))
        self.enterContext(mock.patch.object(kubeconfigs, "SERVICE_ACCOUNT", self.home))
        cluster = Cluster(None, None, None)
        (self.home / "token").write_text("new")
        cluster.get(PATH)
        self.assertEqual((cluster.namespace, self.tokens()), ("team", ["rejected", "new"]))

    def test_oidc_tokens_are_renewed_and_saved(self):
        cluster = self.connect(self.oidc(jwt("ann", 2**32)))
        self.file.rename(self.home / "real")
        self.file.symlink_to("real")
        self.file.chmod(0o600)
        for _ in range(3):
            cluster.get(PATH)
            self.reject()
        saved = yaml.safe_load((self.home / "real").read_text())["users"][0]["user"]["auth-provider"]["config"]
        self.assertEqual((saved["id-token"], saved["refresh-token"]), (jwt("renewed-2", 2**32), "refresh-2"))
        self.assertEqual(self.file.stat().st_mode & 0o777, 0o600)
        self.assertCountEqual(os.listdir(self.home), ["config", "real"])

    def test_the_certificate_of_an_oidc_issuer_is_checked_by_default(self):
        user = self.oidc(jwt("ann", 1))
        del user["auth-provider"]["config"]["idp-certificate-authority"]
        self.assert_fails(0, "openid-configuration: .*certificate verify failed", self.connect(user).get, PATH)
        self.assertEqual((self.server.issued, self.server.seen), (0, []))

    def test_oidc_tokens_that_cannot_be_saved_are_still_used(self):
        cluster = self.connect(self.oidc(jwt("ann", 1)))
        before = self.file.read_text()
        (self.home / "config.lock").touch()
        for _ in range(3):
            cluster.get(PATH)
            self.reject()
        self.assertEqual((self.server.issued, self.file.read_text()), (3, before))
        self.assertIn("the renewed tokens were not saved", self.said.getvalue())

    def test_a_busy_server_is_waited_for(self):
        self.server.refusals = [(429, "2"), (429, "7")]
        self.assertEqual(self.connect({"token": "ann"}).create("trainingjobs", JOB), JOB)
        self.assertEqual(self.sleep.call_args_list, [mock.call(2), mock.call(7)])
        self.assertEqual(self.said.getvalue().count("is busy"), 1)

    def test_waiting_has_limits(self):
        cluster = self.connect({"token": "ann"})
        for retry_after, waits in (("1", 10), ("0", 10), ("25", 2), ("3600", 0), ("soon", 0), ("-1", 0), (None, 0)):
            with self.subTest(retry_after):
                self.sleep.reset_mock()
                self.server.refusals = [(429, retry_after)] * 20
                self.assert_fails(429, "busy", cluster.get, PATH)
                self.assertEqual(self.sleep.call_count, waits)

    def test_only_a_read_is_repeated_after_an_error_of_the_server(self):
        cluster = self.connect({"token": "ann"})
        self.server.refusals = [(504, "1")] * 2
        self.assert_fails(504, "busy", cluster.create, "trainingjobs", JOB)
        self.assertEqual(cluster.get(PATH), JOB)


class ProxyChoiceTest(unittest.TestCase):
    def test_exceptions(self):
        for server, direct, proxied in (
                ("https://API.west.example:6443/k8s",
                 ["*", "api.west.example", "west.example", ".west.example", "*.west.example", "a, EXAMPLE ",
                  "x,,west.example:6443"],
                 ["", ",", "st.example", ".api.west.example", "api.west.example:443", "10.0.0.0/8", ":6443"]),
                ("https://api", ["api:443"], ["api:80"]),
                ("https://10.1.2.3", ["*", "10.1.2.3", "10.1.2.3:443", "10.9.9.9/8"],
                 ["10.1.2.30", "11.0.0.0/8", "::/0"]),
                ("https://[fd00::1]:6443", ["fd00:0::1", "[fd00::1]", "[fd00::1]:6443", "fd00::/8"],
                 ["fd00::2", "[fd00::1]:1", "fd00::/129", "/8"]),
                ("https://localhost:1", [""], []), ("https://127.8.9.1", [""], []), ("https://[::1]:1", [""], [])):
            for exceptions in direct + proxied:
                variables = {"HTTPS_PROXY": "proxy:1", "no_proxy": exceptions}
                with self.subTest(server=server, exceptions=exceptions), mock.patch.dict(os.environ, variables, True):
                    self.assertEqual(proxy_from_environment(server), "" if exceptions in direct else "http://proxy:1")

    def test_a_proxy_of_an_unknown_kind_is_ignored_with_a_warning(self):
        with contextlib.redirect_stderr(io.StringIO()) as said:
            for proxy in "ftp://proxy", "http://ann:secret/x@proxy:1":
                with mock.patch.dict(os.environ, {"HTTPS_PROXY": proxy}, True):
                    self.assertEqual(proxy_from_environment("https://api"), "")
        self.assertIn("HTTPS_PROXY is ignored", said.getvalue())
        self.assertNotIn("secret", said.getvalue())


if __name__ == "__main__":
    unittest.main()
