"""The items of streams in the engine. The rules are in docs/internals/streams.md.

`append` puts them into the log, `tail` keeps the committed ones until the run store has them, and
`read` finds them in both places.
"""
