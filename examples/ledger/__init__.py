"""A ledger of transfers in SQLite, with transactional steps and an outbox."""
