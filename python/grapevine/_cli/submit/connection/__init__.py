"""Connects and logs in to an API server as kubectl does.

`kubeconfig` reads the files, `credentials` logs in with `exec_plugin`, `oidc` or `auth_provider`, and `transport` sends
requests, through the proxy that `proxy` chooses. Only `auth_provider` uses the official Python client, which differs
from kubectl in how it merges files, checks certificates, runs plugins and chooses proxies, and ignores impersonation.
"""
