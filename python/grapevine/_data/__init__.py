"""Loaders and samplers that read the batches which the job assigns to this worker."""
