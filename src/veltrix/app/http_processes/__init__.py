"""HTTP in processes of its own, so that the platform on one machine uses more than one core.

The deciding process (`parent`) has the log, the ledger and the other stores. HTTP processes (`child`) receive
requests, check and encrypt them, and answer. They read the ledger themselves, and reach everything else
through a link (`app/children`). They share one listening socket.
"""
