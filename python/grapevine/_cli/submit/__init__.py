"""`grapevine submit`: sends a folder and a command to a cluster, and follows the job. Nothing here imports PyTorch."""
