"""The package's calls in a process that belongs to a job."""
