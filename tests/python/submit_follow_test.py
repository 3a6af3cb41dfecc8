# labels: slow
"""Tests `grapevine submit` against a stand-in for the API server, whose pods print and whose connections break."""

import contextlib
import http.server
import io
import itertools
import json
import random
import signal
import sys
import threading
import unittest
import urllib.parse
from unittest import mock

from grapevine._cli.submit import follow, pods, progress
from grapevine._cli.submit.follow import MAX_READERS
from grapevine._cli.submit.logs import Position
from submitting import PATIENCE, SubmitTest, kubeconfig


def stamped(seconds, text):
    return f"2026-01-01T00:{int(seconds) // 60:02}:{seconds % 60:012.9f}Z {text}\n".encode()


def since(log, query):
    """The lines that a kubelet sends for this query."""
    return [line for line in log if line[:19].decode() >= query.get("sinceTime", "")[:19]]


class PositionTest(unittest.TestCase):
    def test_each_line_comes_once_wherever_streams_break(self):
        for seed in range(300):
            chance = random.Random(seed)
            now, log, texts = 1.0, [], chance.choices(["", "same", "same", "other", " é"], k=40)
            for text in texts:
                now += chance.choice([0, 0, 0.001, 0.4, 3])
                log.append(stamped(now - chance.choice([0, 0, 0.01]), text))  # some are a little out of order
            position, shown = Position(self.fail), []
            for _ in range(chance.randint(0, 20)):
                shown += position.new_lines(since(log, position.query())[:chance.randint(0, 12)])
            shown += position.new_lines(since(log, position.query()))
            self.assertEqual(shown, texts, f"seed {seed}")

    def test_bars_bad_bytes_time_zones_and_the_kubelets_remarks(self):
        position = Position(self.fail)
        lines = [stamped(1, "10%\r100%\r"), b"2026-01-01T02:00:09+02:00 \xff\n", b"unable to retrieve container logs"]
        self.assertEqual(list(position.new_lines(lines)), ["100%", "\ufffd"])
        self.assertEqual(position.query(), {"sinceTime": "2026-01-01T00:00:08Z"})

    def test_a_log_that_was_rotated_between_two_requests_is_reported(self):
        on_gap = mock.Mock()
        position = Position(on_gap)
        self.assertEqual(list(position.new_lines([stamped(1, "a")])), ["a"])
        self.assertEqual(list(position.new_lines([stamped(8, "c"), stamped(9, "d")])), ["c", "d"])
        on_gap.assert_called_once()


class WorkTest(unittest.TestCase):
    def calls_to_follow(self, size):
        """The number of function calls in the thread that handles the events of this many pods."""
        job = {"metadata": {"name": "job", "uid": "1"}, "spec": {}}
        end = {"type": "Succeeded", "status": "True", "reason": "Completed", "message": "done"}
        states = [{"metadata": {"name": f"job-{slot}-0", "uid": str(slot)}, "spec": {"containers": [{"name": "main"}]},
                   "status": {"containerStatuses": [{"name": "main", "state": {state: {}}}]}}
                  for state in ("waiting", "running", "running") for slot in range(size)]
        sent, counter = threading.Event(), itertools.count()

        def watch(plural, _):
            if plural == "pods":
                yield from (("MODIFIED", [pod]) for pod in states)
                sent.set()
            elif plural == "trainingjobs":
                sent.wait(PATIENCE)
                yield "MODIFIED", [{**job, "status": {"conditions": [end]}}]

        def count(frame, event, _):
            if "grapevine/_cli" in frame.f_code.co_filename and event in ("call", "c_call"):
                next(counter)

        cluster = mock.Mock(watch=watch, get=lambda *_, **__: {"items": []})
        with mock.patch.object(follow, "LogReader") as reader, contextlib.redirect_stderr(io.StringIO()):
            reader.return_value.is_alive = lambda: not sent.is_set()
            sys.setprofile(count)
            try:
                self.assertEqual(follow.Follower(cluster, job).follow(), 0)
            finally:
                sys.setprofile(None)
        return next(counter)

    def test_the_work_for_an_event_does_not_grow_with_the_job(self):
        self.assertIn(self.calls_to_follow(1000) // 3000, range(1, 200))


class UnhealthyWorkersTest(unittest.TestCase):
    def test_each_state_is_printed_once_and_the_last_one_again_at_the_end(self):
        worker = {"member": 2, "pod": "job-1-0", "node": "b", "reason": "Stalled", "message": "for 9 s",
                  "state": "Suspect"}
        suspect = "job-1-0 on node b is suspect (Stalled): for 9 s"
        warning = {"type": "WorkerWarning", "status": "True", "message": f"unhealthy workers: {suspect}"}
        job = {"status": {"conditions": [warning], "unhealthyWorkers": [worker]}}
        shown = progress.Progress()
        self.assertEqual(list(shown.of_job(job, 0)), [f"warning: worker {suspect}"])
        warning["message"] = f"a GPU is unused; {warning['message']}"
        self.assertEqual(list(shown.of_job(job, 1)), ["warning: a GPU is unused"])
        worker["state"] = "Replaced"
        replaced = "warning: worker job-1-0 on node b was replaced (Stalled): for 9 s"
        self.assertEqual(list(shown.of_job(job, 2)), [replaced])
        job["status"]["conditions"] = [{"type": "Succeeded", "status": "True", "reason": "Diverged", "message": "why"}]
        self.assertEqual(list(progress.outcome(job, [])), ["Succeeded (Diverged): why", replaced])
        job["status"]["conditions"].append(warning)
        self.assertEqual(list(progress.outcome(job, []))[1:], ["warning: a GPU is unused", replaced])

    def test_the_last_lines_have_the_bytes_sent_also_without_a_result(self):
        failed = {"type": "Failed", "status": "True", "reason": "Stopped", "message": "why"}
        for count, amount in ((12_340_000, "12.3 MB"), (5 * 10**12, "5000.0 GB")):
            job = {"status": {"conditions": [failed], "bytesSent": count}}
            self.assertEqual(list(progress.outcome(job, [])),
                             ["Failed (Stopped): why", f"workers sent each other {amount} through sockets"])


def initializing(**terminated):
    """A failed pod whose last init container has ended so. The first runs beside the worker, and was then killed."""
    states = {"proxy": {"exitCode": 137}, "first": {"exitCode": 0}, "data": terminated}
    return {"metadata": {"name": "job-0-0", "uid": "0-0"},
            "spec": {"initContainers": [{"name": "proxy", "restartPolicy": "Always"}, {"name": "first"},
                                        {"name": "data"}], "containers": [{"name": "main"}]},
            "status": {"phase": "Failed",
                       "initContainerStatuses": [{"name": name, "state": {"terminated": state}}
                                                 for name, state in states.items()],
                       "containerStatuses": [{"name": "main", "state": {"waiting": {"reason": "PodInitializing"}}}]}}


class InitContainerTest(unittest.TestCase):
    def test_its_failure_is_named_with_the_cause(self):
        for terminated, cause in (
                ({"exitCode": 1, "reason": "Error"}, "ended with exit status 1"),
                ({"exitCode": 137, "reason": "OOMKilled"}, "was killed, because it exceeded its memory limit"),
                ({"exitCode": 128, "reason": "StartError", "message": "no curl"}, "did not start: no curl")):
            self.assertEqual(pods.failure_of(initializing(**terminated)), f"the init container data of job-0-0 {cause}")

    def test_it_is_not_blamed_for_an_eviction_or_for_the_workers_end(self):
        evicted, started = initializing(exitCode=143), initializing(exitCode=0)
        evicted["status"] |= {"reason": "Evicted", "message": "no disk"}
        started["status"]["containerStatuses"][0]["state"] = {"terminated": {"exitCode": 3}}
        self.assertEqual(pods.failure_of(evicted), "job-0-0 was terminated (Evicted): no disk")
        self.assertEqual(pods.failure_of(started), "job-0-0 ended with exit status 3")
        self.assertEqual(pods.container_to_show(started), "main")


class Answer(http.server.BaseHTTPRequestHandler):
    """Ends each watch and each log at once, so that the client must ask again."""

    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def send(self, code, body, broken=False):
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(code)
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        self.wfile.write((b"%x\r\n%s\r\n" % (len(body), body) if body else b"") + (b"" if broken else b"0\r\n\r\n"))
        self.close_connection = broken

    def do_GET(self):
        test, url = self.server.test, urllib.parse.urlparse(self.path)
        query = dict(urllib.parse.parse_qsl(url.query))
        plural, *rest = url.path.partition("/namespaces/team/")[2].split("/")
        if test.away:
            self.close_connection = True
        elif code := test.refusals.get(rest[-1] if rest else plural):
            self.send(code, {"message": "refused"})
        elif "watch" in query:
            self.send(200, b"")
        elif rest[1:] == ["log"]:
            log = b"".join(since(test.logs[rest[0], query["container"]], query))
            cut, broken = test.cuts.pop(0) if test.cuts else (None, False)
            self.send(200, log[:cut], broken)
        elif rest:
            self.send(200, test.job)
        else:
            items = {"trainingjobs": [test.job], "pods": list(test.pods.values())}.get(plural, [])
            self.send(200, {"metadata": {"resourceVersion": "1"}, "items": items})

    def do_POST(self):
        test, body = self.server.test, json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if body["kind"] == "TrainingJob":
            test.job["spec"] = body["spec"]
        if body["kind"] == test.unanswered:
            test.asked.set()
            test.hang_up.wait(PATIENCE)
            self.close_connection = True
        else:
            self.send(201, test.job)

    def do_DELETE(self):
        self.server.test.deleted.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send(200, {})


class FollowTest(SubmitTest):
    def setUp(self):
        super().setUp()
        self.job = {"metadata": {"name": "job", "uid": "1"}, "spec": {}}
        self.pods, self.logs, self.refusals, self.deleted = {}, {}, {}, []
        self.cuts = []  # for the next logs: after how many bytes each ends, and whether its connection breaks
        self.away, self.unanswered = False, None
        self.asked, self.hang_up = threading.Event(), threading.Event()
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Answer))
        server.test, server.handle_error = self, lambda *_: None
        server.socket.listen(64)
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        self.addCleanup(server.shutdown)
        self.addCleanup(self.hang_up.set)
        self.kubeconfig.write_text(
            kubeconfig({"server": f"http://127.0.0.1:{server.server_port}"}, {"ann": {"token": "ann"}}, "team"))

    def pod(self, name, *texts, **terminated):
        self.logs[f"job-{name}", "main"] = [stamped(number / 2, text) for number, text in enumerate(texts)]
        state = {"terminated": terminated} if terminated else {"running": {}}
        self.pods[name] = {
            "metadata": {"name": f"job-{name}", "uid": name, "annotations": {"grapevine.dev/worker-container": "main"}},
            "spec": {"containers": [{"name": "proxy"}, {"name": "main"}]},
            "status": {"containerStatuses": [{"name": "main", "state": state}]}}

    def succeed(self, **result):
        self.job["status"] = {"result": result, "conditions": [
            {"type": "Succeeded", "status": "True", "reason": "Completed", "message": "done"}]}

    def test_no_line_is_lost_or_doubled_when_logs_break_and_the_server_is_away(self):
        texts = [f"step {number}" for number in range(10)]
        self.cuts = [(100, True), (170, False)]  # both within a line
        self.pod("0-0", *texts[:7])
        submitted = self.start("--attach job")
        submitted.await_words("step 6")
        self.away = True
        submitted.await_words("retrying")
        self.pod("0-0", *texts, exitCode=0)
        log = self.logs["job-0-0", "main"]
        log[-1] = log[-1].rstrip()  # the script's last line has no newline
        self.succeed()
        self.away = False
        self.assert_ends(submitted, 0, "reconnected to the cluster")
        self.assertEqual(submitted.printed, "".join(f"[0-0] {text}\n" for text in texts))

    def test_a_replaced_pod_is_followed_and_what_all_pods_lack_is_said_once(self):
        lack = "grapevine submit: the image lacks numpy"
        self.pod("0-0", lack, "first")
        submitted = self.start("--attach job")
        submitted.await_words("first")
        self.pod("0-0", lack, "first", "dying", exitCode=137, reason="OOMKilled")
        self.pod("0-1", lack, "second", exitCode=0)
        self.pod("1-0", exitCode=128, reason="StartError", message="no python")
        self.succeed()
        self.assert_ends(submitted, 0, "job-0-0 was killed, because it exceeded its memory", "job-1-0 did not start")
        self.assertEqual(sorted(submitted.printed.splitlines()), ["[0-0] dying", "[0-0] first", "[0-1] second"])
        self.assertEqual(submitted.said.count("the image lacks numpy"), 1)

    def test_the_log_of_a_failed_init_container_is_shown(self):
        self.pods["0-0"] = initializing(exitCode=22)
        self.logs["job-0-0", "data"] = [stamped(0, "no such bucket")]
        self.succeed()
        submitted = self.assert_ends(self.start("--attach job"), 0, "the init container data of job-0-0 ended")
        self.assertEqual(submitted.printed, "[0-0] no such bucket\n")

    def test_the_sidecars_log_is_shown_only_where_it_warns(self):
        warning = "2026-01-01T00:00:00.000Z warn  no answer job=team/job member=1"
        self.pod("0-0", "2026-01-01T00:00:00.000Z info  training job=team/job member=1", warning, exitCode=0)
        self.succeed()
        self.assertEqual(self.assert_ends(self.start("--attach job"), 0).printed, f"[0-0] {warning}\n")

    def test_what_the_job_does_with_the_script_is_shown_once(self):
        for slot in range(2):
            self.pod(f"{slot}-0", f"2026-01-01T00:00:00.000Z info  script: averaged: 3 weights job=a/b member={slot}",
                     exitCode=0)
        self.succeed()
        self.assertEqual(self.assert_ends(self.start("--attach job"), 0).said.count("script: averaged: 3 weights\n"), 1)

    def test_a_large_job_shows_some_pods_and_the_one_with_the_result(self):
        names = [f"{slot}-0" for slot in range(MAX_READERS + 4)]
        for name in names:
            self.pod(name, "hello")
        submitted = self.start("--attach job")
        submitted.await_words(f"only the logs of {MAX_READERS} pods")
        for name in names:
            self.pod(name, "hello", exitCode=0)
        self.succeed(pod=f"job-{names[-1]}")
        shown = self.assert_ends(submitted, 0).printed.splitlines()
        self.assertCountEqual(shown, [f"[{name}] hello" for name in (*names[:MAX_READERS], names[-1])])

    def test_logs_that_are_refused_do_not_keep_the_end_from_being_shown(self):
        self.pod("0-0", "hello", exitCode=0)
        self.succeed()
        for code, words in {403: "not allowed to get pods/log", 500: "the log of job-0-0 cannot be read"}.items():
            self.refusals["log"] = code
            self.assert_ends(self.start("--attach job"), 0, words, "Succeeded")

    def test_a_login_that_expires_ends_with_the_command_to_attach(self):
        submitted = self.start("--attach job")
        submitted.await_words("following the job")
        self.refusals["trainingjobs"] = 401
        self.assert_ends(submitted, 1, "log in again", "grapevine submit --attach job")

    def test_a_job_whose_creation_got_no_response_is_deleted(self):
        self.unanswered = "TrainingJob"
        self.hang_up.set()
        self.assert_ends(self.start("--image torch --name job -- python train.py"), 1, "no response",
                         "was deleted, because")
        self.assertEqual([each["preconditions"] for each in self.deleted], [{"uid": "1"}])

    def test_a_signal_between_job_and_folder_deletes_the_job(self):
        self.unanswered = "Secret"
        for count, ending in enumerate((signal.SIGINT, signal.SIGTERM), 1):
            self.asked.clear()
            submitted = self.start("--image torch --name job -- python train.py")
            self.assertTrue(self.asked.wait(PATIENCE))
            submitted.process.send_signal(ending)
            self.assert_ends(submitted, 130, "was deleted, because")
            self.assertEqual(len(self.deleted), count)


if __name__ == "__main__":
    unittest.main()
