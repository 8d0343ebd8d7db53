"""The details of a heartbeat wait for the items before them."""

from queue import SimpleQueue

from fusee.step_worker.items import ItemSender


def test_details_follow_recorded_writes_and_never_pass_a_refused_one():
    writes, answers, details = SimpleQueue(), SimpleQueue(), []

    def send(document):
        writes.put(document)
        return answers.get()

    def write(*rows):
        for row in rows:
            sender.add("rows", row)
            sender.add_details(row)

    sender = ItemSender(send, details.append)
    sender.add_details(b"0")
    write(b"1")
    writes.get()
    write(b"2", b"3")
    assert details == [b"0"]

    answers.put(True)
    writes.get()
    write(b"4")
    assert details == [b"0", b"1"]

    answers.put(True)
    answers.put(False)
    sender.close()
    write(b"5")
    assert details == [b"0", b"1", b"3"]
