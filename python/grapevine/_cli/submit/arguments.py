"""Parses the command line of `grapevine submit`."""
from __future__ import annotations

import argparse
import re
import shlex
from collections.abc import Callable, Sequence

_MAX_WORKERS = 10000  # as in the TrainingJob's schema
_MAX_GPUS = 1000  # as in grapevine run
_DESCRIPTION = """\
Create a TrainingJob in a Kubernetes cluster, and show its logs and progress until it ends.
Ctrl-C leaves the job running. A COMMAND runs in each worker, in a copy of the current folder.
The copy omits files that git ignores or that look like secrets, and must compress to under 1 MiB.

  grapevine submit --template gpu-small --workers 4 -- python train.py"""
_EPILOG = """\
exit status: 0 if the job succeeded or --detach created it, 1 if it failed or the cluster is not
accessible, 2 if the input is invalid, 130 if the job was stopped or Ctrl-C was pressed"""


def _count(most: int) -> Callable[[str], int]:
    def parse_count(text: str) -> int:
        if not text.isdecimal() or not 1 <= int(text) <= most:
            raise argparse.ArgumentTypeError(f"must be an integer from 1 to {most}, got {text!r}")
        return int(text)

    return parse_count


def _queue(text: str) -> str:
    part = r"[a-z0-9]([a-z0-9-]*[a-z0-9])?"
    if len(text) > 63 or not re.fullmatch(rf"{part}(\.{part})*", text):  # an object's name, and a label's value
        raise argparse.ArgumentTypeError(
            f"must be 1 to 63 lower-case letters, digits, or inner dashes and dots, got {text!r}")
    return text


def _variable(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not name or not equals:
        raise argparse.ArgumentTypeError(f"must be NAME=VALUE, got {text!r}")
    return name, value


def _job_name(text: str) -> str:
    if not re.fullmatch(r"[a-z0-9]([a-z0-9-]{0,48}[a-z0-9])?", text):
        raise argparse.ArgumentTypeError(f"must be 1 to 50 lower-case letters, digits or inner dashes, got {text!r}")
    return text


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="grapevine submit", usage="%(prog)s [OPTIONS] [JOB] [-- COMMAND ARGS...]", allow_abbrev=False,
        description=_DESCRIPTION, epilog=_EPILOG, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("file", nargs="?", metavar="JOB", help="a YAML file with one TrainingJob; optional if there is a COMMAND")
    add("--template", metavar="NAME",
        help="the PodTemplate with the workers' image, GPUs and volumes, in the job's or the operator's namespace")
    add("--image", help="the workers' image, with Python, PyTorch and Grapevine's wheel; overrides the template's")
    add("--workers", type=_count(_MAX_WORKERS), metavar="N",
        help="the number of workers; extends minReplicas and maxReplicas to include it; default: that of JOB, or 1")
    add("--gpus-per-worker", type=_count(_MAX_GPUS), metavar="N",
        help="the number of GPUs for each worker, except those of worker groups; default: the template's limit")
    add("--queue", type=_queue, metavar="NAME", help="the Kueue LocalQueue that admits the job's pods")
    add("--env", type=_variable, action="append", default=[], metavar="NAME=VALUE",
        help="set an environment variable in the workers, by way of a Secret; can be repeated")
    add("--set", action="append", default=[], metavar="FIELD=VALUE",
        help="set a field of the job's spec, such as checkpoint.everySeconds=60; in FIELD, [0] is a list's first "
             "entry; can be repeated")
    add("--name", type=_job_name, help="the job's name; default: that in JOB, or the script's with a random suffix")
    add("--detach", action="store_true", help="create the job, print its name, and exit")
    add("--dry-run", action="store_true",
        help="print the job and its Secrets as YAML for kubectl apply, without connecting to a cluster")
    add("--attach", type=_job_name, metavar="NAME",
        help="follow an existing job, with the logs that its nodes still serve")
    add("-n", "--namespace", help="the job's namespace; default: that in JOB, or that of the context")
    add("--context", help="the kubeconfig context to use; default: the current context")
    add("--kubeconfig", metavar="FILE",
        help="the kubeconfig to use; default: $KUBECONFIG, then ~/.kube/config, then the pod's service account")
    return parser


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    """Returns the options, with everything after `--` in `command`. Exits with status 2 if they are invalid."""
    dashes = arguments.index("--") if "--" in arguments else len(arguments)
    parser = _parser()
    options, unknown = parser.parse_known_args(arguments[:dashes])
    options.command = list(arguments[dashes + 1:])
    if any(word.endswith(".py") for word in [options.file or "", *unknown]):
        parser.error("the command must come after --, as in: grapevine submit --template NAME -- python train.py")
    if unknown:
        parser.error(f"unknown arguments: {shlex.join(unknown)}; --help lists the options")
    describes_job = any(getattr(options, name) for name in
                        ("file", "command", "template", "image", "workers", "gpus_per_worker", "queue", "env", "set",
                         "name", "detach", "dry_run"))
    if options.attach and describes_job:
        parser.error("--attach can be combined only with --namespace, --context and --kubeconfig")
    if not (options.attach or options.file or options.command):
        parser.error("nothing to submit: pass a job file, or a command after --")
    return options


def cluster_options(options: argparse.Namespace, namespace: str) -> str:
    """The options that select the same cluster and namespace in a later `submit` or kubectl command."""
    given = {"--kubeconfig": options.kubeconfig, "--context": options.context, "--namespace": namespace}
    return " ".join(f"{option} {shlex.quote(value)}" for option, value in given.items() if value)
