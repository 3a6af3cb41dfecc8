#!/usr/bin/env python3
"""Prints the processor time that `grapevine submit --attach` needs to follow the start of a large job.

usage: tests/bench/submit_follow.py [--pods N] [--seconds S]    in an environment in which submit works

This process plays the API server, over HTTP on loopback. Each pod goes through the six states of a start, as an object
of about 8 KB. The job's status and its graph change 60 times. The time includes the start of Python and its imports.
"""

import argparse
import contextlib
import http.server
import json
import os
import pathlib
import resource
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse

ROOT = pathlib.Path(__file__).resolve().parents[2]
TIME = "2026-01-01T00:00:00Z"
STAGES = ("gated", "pending", "scheduled", "creating", "running", "ready")
UPDATES = 60  # of the job and of its graph
OWNER = {"apiVersion": "grapevine.dev/v1alpha1", "kind": "TrainingJob", "name": "big", "uid": "job-uid"}


def managed_fields(value):
    if isinstance(value, dict):
        return {f"f:{key}": managed_fields(each) for key, each in value.items()}
    if isinstance(value, list):
        return {f'k:{{"name":"{index}"}}': {".": {}, **managed_fields(each)} for index, each in enumerate(value)}
    return {}


def pod(slot, stage):
    volumes = {"data": {"persistentVolumeClaim": {"claimName": "team"}}, "shm": {"emptyDir": {"medium": "Memory"}},
               "grapevine-packed": {"configMap": {"name": "big-folder", "defaultMode": 420}},
               "grapevine-work": {"emptyDir": {}},
               **{name: {"projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}}
                  for name in ("grapevine-token", "kube-api-access")}}
    mounts = [{"name": name, "mountPath": f"/{name}"} for name in volumes]
    resources = {"cpu": "4", "memory": "16Gi", "nvidia.com/gpu": "1"}
    spec = {"containers": [{
        "name": "worker", "image": "registry.example.com/pytorch:2.9", "args": ["python", "train.py"],
        "command": ["python", "/grapevine/packed/start.py"], "resources": {"limits": resources, "requests": resources},
        "env": [{"name": f"GRAPEVINE_VARIABLE_{index}",
                 "valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.name"}}} for index in range(12)],
        "volumeMounts": mounts}], "volumes": [{"name": name, **source} for name, source in volumes.items()],
        "restartPolicy": "Never", "nodeName": f"node-{slot // 8}",
        "tolerations": [{"key": f"node.kubernetes.io/{key}", "operator": "Exists", "effect": "NoExecute"}
                        for key in ("not-ready", "unreachable")]}
    status = {"phase": "Running" if stage >= STAGES.index("running") else "Pending", "conditions": [
        {"type": kind, "status": "True", "lastProbeTime": None, "lastTransitionTime": TIME}
        for kind in ("PodScheduled", "Initialized", "PodReadyToStartContainers", "ContainersReady", "Ready")[:stage]]}
    if stage >= STAGES.index("creating"):
        state = {"running": {"startedAt": TIME}} if status["phase"] == "Running" else {"waiting": {}}
        status["containerStatuses"] = [{"name": "worker", "state": state, "containerID": "c" * 64, "imageID": "i" * 99,
                                        "volumeMounts": mounts, "resources": {"limits": resources}}]
    metadata = {"name": f"big-{slot}-0", "uid": f"{slot:036}", "namespace": "team", "ownerReferences": [OWNER],
                "labels": {f"grapevine.dev/{key}": "big" for key in ("job-name", "job-uid", "slot", "incarnation")},
                "annotations": {"grapevine.dev/worker-container": "worker"}, "resourceVersion": str(stage)}
    metadata["managedFields"] = [{"manager": "grapevine", "time": TIME, "fieldsV1": managed_fields(each)}
                                 for each in ({"metadata": metadata, "spec": spec}, {"status": status})]
    return {"metadata": metadata, "spec": spec, "status": status}


def job(kind, members):
    return {"metadata": {"name": "big", "uid": OWNER["uid"]}, "spec": {"checkpoint": {"path": "/data/checkpoints"}},
            "status": {"conditions": [{"type": kind, "status": "True", "reason": kind, "message": f"{members} ready"}]}}


def graph(members):
    return {"metadata": {"name": "big", "uid": "graph-uid", "ownerReferences": [OWNER]}, "status": {
        "spectralGap": "0.2",
        "members": [{"id": slot, "pod": f"big-{slot}-0", "address": "10.0.0.1:40000", "side": "active"}
                    for slot in range(members)],
        "edges": [[slot, (slot + 2**hop) % members] for slot in range(members) for hop in range(5)]}}


def events(pods):
    """The resource and the line of each event."""
    def line(kind, changed):
        return json.dumps({"type": kind, "object": changed}, separators=(",", ":")).encode() + b"\n"

    for stage in range(len(STAGES)):
        for slot in range(pods):
            yield "pods", line("MODIFIED" if stage else "ADDED", pod(slot, stage))
            if STAGES[stage] == "ready" and (slot + 1) * UPDATES // pods > slot * UPDATES // pods:
                yield "trainingjobs", line("MODIFIED", job("Running", slot + 1))
                yield "communicationgraphs", line("MODIFIED", graph(slot + 1))
    # `submit` reports this pod, which shows that it has handled all events before it.
    last = pod(pods, 0)
    last["status"] = {"phase": "Failed", "reason": "LastEvent"}
    yield "pods", line("ADDED", last)
    yield "trainingjobs", line("MODIFIED", job("Succeeded", pods))


class Answer(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def send(self, chunk):
        self.wfile.write(b"%x\r\n%s\r\n" % (len(chunk), chunk))

    def do_GET(self):
        url = urllib.parse.urlparse(self.path)
        plural, *rest = url.path.partition("/namespaces/team/")[2].split("/")
        self.send_response(200)
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        if "watch=" in url.query:
            self.server.watches[plural] = self
            self.server.watching.release()
            self.server.ended.wait()
            return
        if rest[1:] == ["log"]:
            self.send(f"{TIME} training\n".encode())
            self.server.ended.wait()
        elif rest:
            self.send(json.dumps(job("Waiting", 0)).encode())
        else:
            items = {"trainingjobs": [job("Waiting", 0)]}.get(plural, [])
            self.send(json.dumps({"metadata": {"resourceVersion": "1"}, "items": items}).encode())
        self.send(b"")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pods", type=int, default=1000)
    parser.add_argument("--seconds", type=float, default=20, help="over which the events are spread")
    parser.add_argument("--package", type=pathlib.Path, default=ROOT / "python", help="the folder that has grapevine/")
    options = parser.parse_args()
    *start, end = events(options.pods)
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Answer))
        server.watches, server.watching, server.ended = {}, threading.Semaphore(0), threading.Event()
        server.handle_error = lambda *_: None  # `submit` closes its connections when it ends
        threading.Thread(target=server.serve_forever, daemon=True).start()
        kubeconfig = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()), "kubeconfig")
        kubeconfig.write_text(json.dumps({
            "current-context": "a", "users": [{"name": "a", "user": {"token": "a"}}],
            "clusters": [{"name": "a", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}],
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a", "namespace": "team"}}]}))
        submit = stack.enter_context(subprocess.Popen(
            [sys.executable, "-B", "-c", "from grapevine._cli.programs import grapevine; grapevine()", "submit",
             "--kubeconfig", kubeconfig, "--attach", "big"], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
            text=True, env={"PATH": os.defpath, "PYTHONPATH": str(options.package)}))
        stack.callback(submit.kill)

        def play():
            for _ in range(3):
                server.watching.acquire()
            for plural, line in start:
                server.watches[plural].send(line)
                time.sleep(options.seconds / len(start))

        threading.Thread(target=play, daemon=True).start()
        for said in submit.stderr:
            if "LastEvent" in said:
                server.watches[end[0]].send(end[1])
                server.ended.set()
        if submit.wait() != 0:
            sys.exit(f"submit ended with status {submit.returncode}")
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    print(f"{options.pods} pods, {len(start)} events, {sum(len(line) for _, line in start) / 1e6:.0f} MB: "
          f"{used.ru_utime + used.ru_stime:.1f} s of processor time")


if __name__ == "__main__":
    main()
