"""What adds to the duration of a hang (PG-6)."""

from fusee.node.hang_timer import COUNTED_NS_MAX, SAMPLE_NS, HangTimer


def blocked_for(samples):
    timer = HangTimer()
    timer.find_cause = lambda: "a handler"
    for count in range(1, samples + 1):
        timer.tick(count * SAMPLE_NS, count * SAMPLE_NS)
    assert timer.hung_ns == samples * SAMPLE_NS
    return timer


def test_a_pause_of_the_whole_process_adds_little():
    timer = blocked_for(1)

    timer.tick(600 * SAMPLE_NS, 600 * SAMPLE_NS)

    assert timer.hung_ns == SAMPLE_NS + COUNTED_NS_MAX


def test_an_answer_or_a_cause_that_does_not_count_ends_the_hang():
    answered, excused = blocked_for(50), blocked_for(50)
    excused.find_cause = lambda: ""

    answered.tick(0, 51 * SAMPLE_NS)
    excused.tick(51 * SAMPLE_NS, 51 * SAMPLE_NS)

    assert (answered.hung_ns, excused.hung_ns) == (0, 0)
