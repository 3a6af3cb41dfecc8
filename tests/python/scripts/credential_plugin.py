"""A credential plugin. Its arguments are NAME=VALUE for its status; a value @FILE is the content of that file.

Each run appends its KUBERNETES_EXEC_INFO to $HOME/runs. In a value, {run} is the number of the run and {team} is $TEAM.
"""

import json
import os
import pathlib
import sys

runs = pathlib.Path(os.environ["HOME"], "runs")
with runs.open("a") as stream:
    print(os.environ["KUBERNETES_EXEC_INFO"].strip(), file=stream)
print("enter the code 1234", file=sys.stderr)
status = {}
for argument in sys.argv[1:]:
    name, _, value = argument.format(run=len(runs.read_text().splitlines()), team=os.environ.get("TEAM")).partition("=")
    status[name] = pathlib.Path(value[1:]).read_text() if value.startswith("@") else value
if "exit" in status:
    sys.exit(int(status["exit"]))
print(json.dumps({"apiVersion": json.loads(os.environ["KUBERNETES_EXEC_INFO"])["apiVersion"], "kind": "ExecCredential",
                  "status": status}))
