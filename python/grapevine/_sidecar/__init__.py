"""The sidecar process, its protocol, and the ranks of one worker."""
