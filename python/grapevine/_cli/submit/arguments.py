"""The command line."""

import argparse
import re
import shlex
from collections.abc import Sequence

_MOST_WORKERS = 10000  # as in the TrainingJob's schema


def _workers(text: str) -> int:
    if not text.isdecimal() or not 1 <= int(text) <= _MOST_WORKERS:
        raise argparse.ArgumentTypeError(f"found {text}, allowed is a number from 1 to {_MOST_WORKERS}")
    return int(text)


def _variable(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not name or not equals:
        raise argparse.ArgumentTypeError(f"found {text}, allowed is NAME=VALUE")
    return name, value


def _job_name(text: str) -> str:
    if not re.fullmatch(r"[a-z0-9]([a-z0-9-]{0,48}[a-z0-9])?", text):
        raise argparse.ArgumentTypeError(f"found {text}, allowed are up to 50 lower-case letters, digits and inner "
                                         "dashes")
    return text


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="grapevine submit", usage="%(prog)s [OPTIONS] [JOB] [-- COMMAND ARGS...]", allow_abbrev=False,
        description="Train a job on the cluster of the current kubeconfig, and follow it.",
        epilog="-- COMMAND ARGS...  packs the current folder, and runs this command there as each worker:\n"
               "  grapevine submit --template gpu-small --workers 4 -- python train.py",
        formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("file", nargs="?", metavar="JOB", help="the job, a YAML file; not needed for a script")
    add("--template", metavar="NAME", help="the PodTemplate with the workers' image, GPUs and volumes")
    add("--image", help="the workers' image, instead of the template's")
    add("--workers", type=_workers, metavar="N",
        help="number of workers; widens the job's minimum and maximum to include it")
    add("--env", type=_variable, action="append", default=[], metavar="NAME=VALUE",
        help="set a variable for the workers; can be repeated")
    add("--set", action="append", default=[], metavar="FIELD=VALUE",
        help="set a field of the job's spec: checkpoint.everySeconds=60; can be repeated")
    add("--name", type=_job_name, help="the job's name; default: the script's, with a random suffix")
    add("--detach", action="store_true", help="make the job, print its name, and do not follow it")
    add("--attach", type=_job_name, metavar="NAME", help="follow a job that exists")
    add("-n", "--namespace", help="the job's namespace; default: that of the context")
    add("--context", help="the kubeconfig's context; default: its current one")
    add("--kubeconfig", metavar="FILE", help="default: $KUBECONFIG, ~/.kube/config, the pod's service account")
    return parser


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    """The options, and as `command` what follows `--`. Exits with status 2 if they are wrong."""
    dashes = arguments.index("--") if "--" in arguments else len(arguments)
    parser = _parser()
    options, unknown = parser.parse_known_args(arguments[:dashes])
    options.command = list(arguments[dashes + 1:])
    if any(word.endswith(".py") for word in [options.file or "", *unknown]):
        parser.error("a script's command comes after --, as in: grapevine submit --template NAME -- python train.py")
    if unknown:
        parser.error(f"unknown arguments: {shlex.join(unknown)}; --help lists the options")
    describes_job = any(getattr(options, name) for name in
                        ("file", "command", "template", "image", "workers", "env", "set", "name", "detach"))
    if options.attach and describes_job:
        parser.error("--attach follows a job as it is, and takes only --namespace, --context and --kubeconfig")
    if not (options.attach or options.file or options.command):
        parser.error("nothing to submit: name a job file, or a script's command after --")
    return options


def cluster_options(options: argparse.Namespace, namespace: str) -> str:
    """The options by which a later command, also of kubectl, finds the same namespace."""
    given = {"--kubeconfig": options.kubeconfig, "--context": options.context, "--namespace": namespace}
    return " ".join(f"{option} {shlex.quote(value)}" for option, value in given.items() if value)
