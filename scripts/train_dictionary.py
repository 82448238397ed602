"""Train the dictionary with which the ledger compresses its JSON, on ledgers with many kinds of events.

    python scripts/train_dictionary.py ID LEDGER.db… >src/veltrix/adapters/sqlite/sql/json-ID.dictionary

Stored rows need their dictionary for ever. So a better one gets the next id and a file of its own.
"""

import sqlite3
import sys
from contextlib import closing

import zstandard

from veltrix.adapters.sqlite.compression import decompress_json

_ROWS_OF_EACH = 400
_BYTES = 2_048


def main() -> None:
    """Read facts and registrations, about as many of each ledger, and write the dictionary."""
    number, *paths = sys.argv[1:]
    samples: list[bytes] = []
    for path in paths:
        with closing(sqlite3.connect(path)) as connection:
            for query in ("SELECT data FROM facts", "SELECT snapshot FROM registrations"):
                rows = [decompress_json(cell) for (cell,) in connection.execute(query)]
                samples += rows[:: max(1, len(rows) // _ROWS_OF_EACH)]
    trained = zstandard.train_dictionary(_BYTES, samples, dict_id=int(number), level=1)
    sys.stdout.buffer.write(trained.as_bytes())


if __name__ == "__main__":
    main()
