"""Runs background jobs and stores their files. Each kind of job is in the package of its feature."""
