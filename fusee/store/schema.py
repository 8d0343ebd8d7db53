"""The tables and indexes of the run store.

The columns of `runs` are the fields of the fold's `RunRow`, then the row's checksum and the first
bytes of the journal. A missing value is 0, which takes no space, and indexes that only some runs
need are partial. A waiting run takes about 300 bytes.

`chunks` has row IDs although no query uses them. Without them, SQLite reads a whole row to compare
its key: when 3 % of the chunks had a megabyte, adding small ones took 37 times as long.

The twin indexes detect damage. A missing row has no checksum, so two indexes must agree that it
is missing (RS-23).
"""

from fusee.store.search.attribute_index import ATTRIBUTES
from fusee.store.sqlite_version import STRICT

SCHEMA_VERSION = 1
"""Stored as `user_version`. A store with another version is rebuilt from the log."""
APPLICATION_ID = 0x46755365
"""Identifies the database to `file` and to SQLite's tools: "FuSe"."""

HEAD_BYTES_MAX = 1024
"""The most journal bytes that are kept in a run's own row, where one read gets them.

A longer journal continues in `chunks`, so that a frequently rewritten row stays small.
"""

ITEM_TABLES = f"""
CREATE TABLE streams (
    number INTEGER PRIMARY KEY,
    id TEXT NOT NULL,
    ordinal INTEGER NOT NULL,
    value BLOB NOT NULL,
    checksum INTEGER NOT NULL
) {STRICT};
CREATE INDEX streams_by_id ON streams (id, ordinal);
CREATE TABLE item_pieces (
    number INTEGER NOT NULL,
    last INTEGER NOT NULL,
    first INTEGER NOT NULL,
    checksum INTEGER NOT NULL,
    data BLOB NOT NULL,
    PRIMARY KEY (number, last)
) {STRICT};
"""
"""The tables of `items`. They are empty below format level 5, so they need no new version, and a
store of an older release gets them when it is opened (IT-6)."""
USED_BYTES = (
    "SELECT (page_count - freelist_count) * page_size"
    " FROM pragma_page_count, pragma_freelist_count, pragma_page_size"
)
HAS_ITEMS = "SELECT 1 FROM streams UNION ALL SELECT 1 FROM item_pieces LIMIT 1"

GONE_END = "ended INTEGER NOT NULL DEFAULT 0"
"""The column of `gone` with the end of the row's run, or 0 if this store does not know it.

Replicas neither compare nor exchange it, so it needs no format level. An older release replaces
whole rows, which resets it.
"""

GONE_REQUESTS = "requests BLOB NOT NULL DEFAULT x''"
"""The column of `gone` with `RememberingRow.requests`. It is empty below format level 9."""

TABLES = (
    f"""
CREATE TABLE state (
    one INTEGER PRIMARY KEY CHECK (one = 1),
    value BLOB NOT NULL,
    checksum INTEGER NOT NULL,
    file_op INTEGER NOT NULL
) {STRICT};
CREATE TABLE runs (
    number INTEGER PRIMARY KEY,
    id TEXT NOT NULL,
    ordinal INTEGER NOT NULL,
    shard INTEGER NOT NULL,
    workflow TEXT NOT NULL,
    version TEXT NOT NULL,
    request INTEGER NOT NULL,
    started_us INTEGER NOT NULL,
    retention_s INTEGER NOT NULL,
    status INTEGER NOT NULL,
    closed_us INTEGER NOT NULL,
    due_us INTEGER NOT NULL,
    awake INTEGER NOT NULL,
    inherits INTEGER NOT NULL,
    turns INTEGER NOT NULL,
    journal_bytes INTEGER NOT NULL,
    journal_crc INTEGER NOT NULL,
    search TEXT NOT NULL,
    checksum INTEGER NOT NULL,
    head BLOB NOT NULL
) {STRICT};
CREATE TABLE chunks (
    number INTEGER NOT NULL,
    start INTEGER NOT NULL,
    data BLOB NOT NULL,
    PRIMARY KEY (number, start)
) {STRICT};
CREATE TABLE gone (
    id_hash INTEGER PRIMARY KEY,
    ordinal INTEGER NOT NULL,
    checksum INTEGER NOT NULL,
    {GONE_END},
    {GONE_REQUESTS}
) {STRICT};
CREATE INDEX runs_by_id ON runs (id, ordinal, request);
CREATE INDEX runs_by_id_twin ON runs (id, ordinal, request);
CREATE INDEX gone_twin ON gone (id_hash, ordinal);
CREATE INDEX runs_by_status ON runs (status);
CREATE INDEX runs_due ON runs (due_us, shard) WHERE due_us != 0;
CREATE INDEX runs_awake ON runs (awake) WHERE awake = 1;
CREATE INDEX runs_expiring ON runs (closed_us + retention_s * 1000000)
    WHERE closed_us != 0 AND retention_s != 0;
"""
    + ATTRIBUTES
    + ITEM_TABLES
)
