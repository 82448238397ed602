"""Imports registrations from spreadsheets, CSV or NDJSON files, in one request or as a background job."""
