"""Connects and logs in to an API server as kubectl does.

`kubeconfig` reads the files, `credentials` logs in with `exec_plugin` or `oidc`, and `transport` sends requests,
through the proxy that `proxy` chooses. The official Python client is not used: it differs from kubectl in how it merges
files, checks certificates, runs plugins and chooses proxies, and it ignores impersonation.
"""
