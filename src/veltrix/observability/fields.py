"""The keys allowed in structured log lines, with their meanings. A test checks that no other key is used.

`ALWAYS` lists the keys of every line, and `FIELDS` the optional keys. None of them holds personal data;
`masking.py` hides the values of keys that could.
"""

from __future__ import annotations

from typing import Final

ALWAYS: Final = {
    "time": "time in UTC, with milliseconds",
    "level": "debug, info, warning or error: see docs/operators/logs.md",
    "service": "the service that logs",
    "message": "what happened: a name in docs/operators/logs.md",
}
FIELDS: Final = {
    "after": "the message of the error that is resolved",
    "after_seq": "number of the previous fact",
    "ahead_s": "how many seconds a clock or log time is ahead; below 0, it is behind",
    "attempt": "number of the attempt, from 1",
    "by": "who requested it",
    "by_s": "by how many seconds a clock was set; below 0, back",
    "bytes": "size in bytes",
    "carried_out": "the last completed admin action",
    "changes": "number of changes",
    "channel": "the channel of a notice",
    "clock": "whose clock: this machine, PostgreSQL or a Kafka leader",
    "command": "a command's id",
    "connections": "number of open connections",
    "data": "the data directory",
    "detail": "the result of an attempt, as the channel reports it",
    "done": "the amount of a step that is done",
    "engine": "ledger, vault, log, Kafka, PostgreSQL or etcd",
    "error": "the error, with the remedy if there is one",
    "event": "an event's id",
    "exception": "the traceback",
    "failures": "number of failures in a row",
    "file": "a configured file",
    "found": "the unexpected value",
    "given": "the last requested admin action",
    "id": "id of a job, payment or other item of due work",
    "invariant": "an invariant, as named in the metrics",
    "invoice": "the title of an invoice, with its number",
    "job": "a background job's id",
    "key": "a key of personal data, by its id",
    "keys": "number of keys of personal data",
    "kind": "of a command, a fact, a notice or a process",
    "left": "remaining number",
    "left_s": "remaining seconds",
    "local_url": "URL on this machine",
    "member": "name of a process in etcd",
    "most": "the highest number allowed",
    "next_offset": "offset of the next command to decide",
    # A notice is an outgoing message, such as a mail or a webhook call.
    "notice": "a notice's id",
    "notices": "number of notices",
    "offset": "a command's place in the log",
    "order": "id of an admin action",
    "organizer": "an organizer's name",
    "partition": "a partition's number",
    "payment": "an online payment's id",
    "problem": "the problem of a setting",
    "reason": "a refusal, a problem code or another reason",
    "refund": "an online refund's id",
    "registration": "a registration's id",
    "remark": "a warning about the configuration",
    "results": "number of results",
    "route": "route of a request",
    "row": "a row of an import",
    "said": "the answer of the other side",
    "setting": "a setting's key",
    "size": "number of records",
    "slot": "a reply partition",  # the Kafka partition on which a process gets its commands' results
    "status": "of a notice",
    "step": "a step of a long task",
    "suppressed": "whether the address was suppressed",
    "target": "destination of notices: an endpoint's id or a mail channel",
    "term": "term of a partition",  # identifies one period of ownership, like a term in Raft
    "total": "the whole amount of a step",
    "trace_id": "id of the trace, as in the response header X-Trace-Id",
    "tries": "number of failed attempts",
    "turn": "what takes turns, such as the imports of an event",  # the name of a lock
    "unused_bytes": "size of the uploads that no order uses",
    "url": "public URL",
    "used_bytes": "size of the files of orders",
    "values": "cluster settings by key",
    "version": "of the cluster settings",
    "waiting": "how many wait",
    "watch": "base URL of /metrics",
}
