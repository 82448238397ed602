"""Serves HTTP in child processes, so that a single machine can use more than one core.

The main process (`parent`) owns the log, the ledger and the other stores. HTTP processes (`child`) share one
listening socket, and validate, encrypt and respond to requests. They read the ledger directly, and reach
everything else through a link to the main process (`app/children`).
"""
