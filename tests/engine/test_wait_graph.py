"""The search for blocked nodes agrees with the definition, and finds a cycle for each of them."""

from __future__ import annotations

import random

from fusee.engine.queues.wait_graph import Wait, cycles_in, find_blocked
from fusee.journal.pieces import at_once


def blocked_by_definition(waits):
    blocked = set(waits)
    while free := {n for n in blocked if len(blocked & {*waits[n].on}) < waits[n].needed}:
        blocked -= free
    return blocked


def test_random_graphs_have_the_blocked_roots_of_the_definition_and_real_cycles():
    generator, with_cycle = random.Random(1), 0
    for _ in range(500):
        nodes = range(generator.randint(4, 9))
        waits = {
            node: Wait(
                tuple(generator.sample(nodes, generator.randint(0, 4))), generator.randint(1, 2)
            )
            for node in nodes
        }
        roots, expected = generator.sample(nodes, 2), blocked_by_definition(waits)

        found = at_once(find_blocked(roots, waits.__getitem__))
        cycles = list(cycles_in(found))

        assert expected & {*roots} <= set(found) <= expected
        assert bool(cycles) == bool(found)
        assert all(c[i] in waits[c[i - 1]].on for c in cycles for i in range(len(c)))
        with_cycle += bool(cycles)
    assert 100 < with_cycle < 400


def test_a_search_leaves_a_node_at_the_first_free_one_that_it_waits_for():
    asked = []

    def wait_of(node):
        asked.append(node)
        return Wait(tuple(range(1_000)), 1_000) if node == "bound" else Wait()

    assert at_once(find_blocked(["bound"], wait_of)) == {}
    assert len(asked) == 2
