"""Workloads other than short chains, which are chosen to show where Fusee is slow.

catalog     the shapes, as data
steps       their values and step functions, which both engines run
driver      what an engine must offer; `on_fusee` and `on_restate` implement it
program     the process that runs rounds of shapes on one engine, and checks their results
measures    the gains over another commit; `bench.engines.shapes` compares with Restate
"""
