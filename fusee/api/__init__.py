"""The calls that clients make of an engine, as pure types that every transport shares."""
