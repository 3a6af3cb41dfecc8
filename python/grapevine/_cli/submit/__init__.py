"""`grapevine submit`: sends a folder and a command to a cluster, and follows the job. It does not import PyTorch."""
