"""Connects and logs in to an API server: the official client, and what it lacks to do so as kubectl does."""
