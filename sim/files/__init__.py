"""A run store in real files, on a disk that fails, tears and loses what SQLite writes."""
