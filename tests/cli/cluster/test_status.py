"""`fusee cluster status` and the other read-only commands, against loopback listeners."""

from __future__ import annotations

import json
import signal

import pytest
from msgspec.structs import replace

from fusee.wire.admin_messages import PeerReport, ViewBegun, ViewHistoryReply
from tests.support.fakes.fake_replicas import staged
from tests.support.fakes.replica_statuses import NOW_US, table


def ask(fusee, group, *command, slot=1, **options):
    return fusee("cluster", *command, "--seed", group.addresses[slot], **options)


def rows(result):
    """The cells of each replica's line."""
    lines = result.stdout.split("\n\n")[1].splitlines()
    return {line[3:].split()[0]: line.split() for line in lines[1:]}


def test_a_whole_group_is_healthy_and_exits_0(fusee):
    with staged(op=48_112_907) as group:
        result = ask(fusee, group, "status")
    assert result.exit_code == 0
    assert result.stdout.startswith("cluster   orders (9f3c71ab) ")
    assert "state   healthy\n" in result.stdout
    assert "quorum  2 of 3, 1 to spare\n" in result.stdout
    assert rows(result)["r0"][0] == "*"
    assert "48,112,907" in rows(result)["r2"]


def test_one_dead_replica_is_degraded_and_exits_3(fusee):
    with staged(view=13) as group:
        group.kill(0)
        result = ask(fusee, group, "status")
    assert result.exit_code == 3
    assert "state   degraded: r0 unreachable\n" in result.stdout
    assert rows(result)["r0"][:5] == ["!", "r0", group.addresses[0], "?", "unreachable"]
    assert f"r0: connection refused at {group.addresses[0]}\n" in result.stdout
    assert result.stdout.endswith("Losing one more replica stops commits: bring back r0\n")


def test_a_member_on_an_empty_directory_is_told_from_one_that_is_to_be_founded(fusee):
    with staged(view=13) as group:
        lost = {"status": "blank", "members": (), "group_id": b"", "incarnation": b""}
        group.change([0], **lost)
        result = ask(fusee, group, "status")
    assert result.exit_code == 3
    assert (
        "r0 is running on an empty directory: restart it on its original directory" in result.stdout
    )
    command = f"fusee cluster replace r0 --with {group.addresses[0]} --seed {group.addresses[1]}"
    assert f"is lost: {command}\n" in result.stdout
    assert result.stdout.endswith("Losing one more replica stops commits\n")
    with staged(view=13) as group:
        group.change([0, 2], **lost)
        result = ask(fusee, group, "status")
    assert "once the group has a primary: fusee cluster replace r2" in result.stdout
    assert "Bring back the lost directories; no data is lost" in result.stdout


@pytest.mark.parametrize("left_out", [[2], [1, 2]])
def test_an_init_that_was_cut_off_is_to_be_run_again(fusee, left_out):
    with staged() as group:
        group.change(left_out, status="blank", members=())
        result = fusee("cluster", "status", "--seed", group.addresses[0])
    assert "blank reserved" in result.stdout
    assert result.stdout.endswith(f"fusee cluster init --seed {','.join(group.addresses)}\n")
    for wrong in ("replace", "Do not run init", "directory"):
        assert wrong not in result.stdout


def test_a_reservation_that_init_would_refuse_is_a_lost_directory(fusee):
    with staged() as group:
        group.change(range(2), epoch=2)
        group.change([2], status="blank", members=())
        result = fusee("cluster", "status", "--seed", group.addresses[0])
    assert "r2 has lost its directory" in result.stdout
    assert "To resume" not in result.stdout
    assert "cluster init" not in result.stdout


def test_without_a_quorum_nothing_of_the_past_is_shown_as_now_and_it_exits_4(fusee):
    with staged(view=14, log_view=13) as group:
        heard = (PeerReport(0, heard_ms=134_000), PeerReport(1, heard_ms=21_000))
        group.change([2], status="view_change", is_leading=False, peers=heard)
        group.kill(0, 1)
        result = ask(fusee, group, "status", slot=2)
    assert result.exit_code == 4
    assert "state   unavailable: no quorum (1 of 3 answers, 2 needed)\n" in result.stdout
    assert "primary   none known" in result.stdout
    assert "last    r1, view 13, until 21s ago\n" in result.stdout
    assert "primary" not in {cell for row in rows(result).values() for cell in row}
    assert (
        "Bring back r0 or r1; no data is lost as long as their disks are intact." in result.stdout
    )


def test_when_nobody_answers_it_says_who_was_asked_and_exits_7(fusee):
    with staged() as group:
        group.kill(0, 1, 2)
        result = ask(fusee, group, "status")
        document = ask(fusee, group, "status", "-o", "json")
    assert (result.exit_code, result.stdout) == (7, "")
    assert f"connection refused at {group.addresses[1]}" in result.stderr
    assert document.exit_code == 7
    (reason,) = json.loads(document.stdout)["reasons"]
    assert reason["code"] == "connection_refused"


def test_a_disk_that_had_damage_is_named_though_all_is_well_again(fusee):
    with staged() as group:
        group.change([2], repaired=2, repaired_at_us=NOW_US - 40_000_000)
        result = ask(fusee, group, "status")
    assert result.exit_code == 0
    assert result.stdout.endswith("r2: damage found on its disk and repaired: 2, last 40s ago\n")


def test_json_is_one_document_with_units_in_its_keys(fusee):
    with staged(view=13) as group:
        group.kill(0)
        result = ask(fusee, group, "status", "-o", "json")
    document = json.loads(result.stdout)
    assert document["format"] == 1
    assert document["cluster"]["id"] == "9f3c71ab4d0e42c5a8b1c6d7e8f90123"
    assert document["state"] == "degraded"
    assert document["reasons"][0]["replica"] == 0
    assert document["quorum"] == {"size": 2, "members": 3, "answering": 2, "spare": 0}
    assert (document["primary"]["replica"], document["primary"]["view"]) == (1, 13)
    dead, primary, backup = document["replicas"]
    assert (dead["reachable"], dead["error"]) == (False, "connection_refused")
    assert "role" not in dead
    assert primary["role"] == "primary"
    assert (backup["lag_ops"], backup["lag_ms"], backup["lag_bytes"]) == (0, 0, 0)


def test_a_stale_address_is_listed_apart_and_changes_nothing(fusee):
    with staged() as group:
        seeds = f"127.0.0.1:1,{group.addresses[0]}"
        result = fusee("cluster", "status", FUSEE_SEED=seeds)
    assert result.exit_code == 0
    assert "not a member, does not count: connection refused at 127.0.0.1:1" in result.stdout


def test_a_replica_that_hangs_does_not_hang_the_command(fusee):
    async def never():
        time_is_up = group.thread.loop.create_future()
        await time_is_up

    with staged() as group:
        says = group.say
        group.say = lambda slot, question: never() if slot == 2 else says(slot, question)
        result = ask(fusee, group, "status", "--timeout", 2.5)
    assert result.exit_code == 3
    assert f"r2: no answer from {group.addresses[2]} within 2.5 s" in result.stdout


def test_the_members_come_from_the_table(fusee):
    with staged() as group:
        result = ask(fusee, group, "members", "-o", "tsv")
    rows = [line.split("\t") for line in result.stdout.splitlines()]
    assert rows[0] == ["SLOT", "REPLICA", "ADDRESS", "INCARNATION"]
    assert [row[2] for row in rows[1:]] == group.addresses


def test_history_is_put_together_from_what_each_remembers(fusee):
    told = {
        0: (ViewBegun(11, 2, NOW_US, "started", 5), ViewBegun(12, 0, NOW_US + 9, "silence", 212)),
        1: (
            ViewBegun(12, 0, NOW_US + 50, "others", 250),
            ViewBegun(13, 1, NOW_US + 99, "others", 7),
        ),
        2: (ViewBegun(13, 1, NOW_US + 98, "handover", 9, by="anna@bastion"),),
    }
    with staged() as group:
        group.on_question = lambda slot, question: ViewHistoryReply(told[slot])
        result = ask(fusee, group, "history", "-o", "json")
    changes = json.loads(result.stdout)
    assert [(one["from"], one["to"], one["view"], one["reason"]) for one in changes] == [
        ("r0", "r1", 13, "handover"),
        ("r2", "r0", 12, "silence"),
        (None, "r2", 11, "started"),
    ]
    assert [one["took_ms"] for one in changes] == [7, 212, 5]
    assert [one["by"] for one in changes] == ["anna@bastion", None, None]


def test_check_says_whether_a_replica_can_be_lost(fusee):
    with staged() as group:
        leads = ask(fusee, group, "check", "--can-lose", "r0")
        group.kill(2)
        no = ask(fusee, group, "check", "--can-lose", "r1")
        dead = ask(fusee, group, "check", "--can-lose", "r2")
        unknown = ask(fusee, group, "check", "--can-lose", "r9")
    assert leads.exit_code == 0
    assert "fusee node drain --replica r0" in leads.stdout
    assert (no.exit_code, no.stdout) == (
        1,
        "no: without r1 1 of 3 would remain (r0), and 2 are needed\n",
    )
    assert dead.exit_code == 0
    assert unknown.exit_code == 9
    assert "it has r0, r1, r2" in unknown.stderr


@pytest.mark.parametrize(
    ("options", "code", "text"),
    [
        (["--seed", "http://a"], 2, "is not an address"),
        (["--seed", "host:0"], 2, "the port must be a number"),
        (["--tls-cert", "a.pem"], 2, "must be given together"),
        (["--watch", "0"], 2, "is not in the range"),
        (["--dir", "nowhere"], 9, "no replica is known: name one with --seed ADDRESS"),
    ],
)
def test_what_it_cannot_ask_is_one_line_with_the_next_step(fusee, options, code, text):
    result = fusee("cluster", "status", *options)
    assert result.exit_code == code
    assert text in result.stderr


def test_a_lone_engine_s_directory_names_no_replica(fusee, shop_dir):
    result = fusee("cluster", "status", "--dir", shop_dir)
    assert result.exit_code == 9
    assert "belongs to a standalone engine" in result.stderr


@pytest.mark.real
def test_watch_prints_a_line_a_look_outlives_its_seed_and_remembers_what_it_saw(start_fusee):
    with staged(view=13) as group:
        process = start_fusee(
            "cluster", "status", "--watch", "0.1", "-o", "json", "--seed", group.addresses[0]
        )
        looks = map(json.loads, process.stdout)  # On a busy machine one may miss anybody.
        assert any(look["state"] == "healthy" for look in looks)
        group.kill(0)
        degraded = (look["replicas"][0] for look in looks if look["state"] == "degraded")
        lost = next(seed for seed in degraded if not seed["reachable"])
        process.send_signal(signal.SIGINT)
        process.communicate(timeout=300)
    assert process.returncode == 130
    assert lost["last_known"]["view"] == 13


def test_blank_replicas_are_told_how_to_become_a_group(fusee):
    with staged() as group:
        named = tuple(group.addresses)
        lost = {"status": "blank", "members": (), "group_id": b"", "incarnation": b""}
        group.change(range(3), **lost, named=named)
        result = ask(fusee, group, "status")  # One of them names the others.
        assert result.exit_code == 4
        assert set(rows(result)) == {"r0", "r1", "r2"}
        seeds = ",".join(named)
        assert result.stdout.endswith(
            f"once all replicas answer: fusee cluster init --seed {seeds}\n"
        )

        alone = b"an engine alone."
        group.change([1], has_log=True, group_id=alone)  # It had an id before anybody founds.
        group.kill(0)
        result = ask(fusee, group, "status")
        assert "\nTo create the group" in result.stdout
        assert f"also needed: connection refused at {named[0]}\n" in result.stdout
        assert result.stdout.endswith(f"init --seed {seeds} --from r1\n")

        group.change([2], group_id=alone)
        assert "\nAn init was interrupted" in ask(fusee, group, "status").stdout


def test_a_group_of_one_is_told_how_to_grow(fusee):
    with staged(1) as group:
        result = ask(fusee, group, "status", slot=0)
    assert result.exit_code == 0
    assert "fusee cluster grow --with ADDRESS,ADDRESS --seed " in result.stdout.splitlines()[-1]


def test_a_group_that_grows_says_whom_it_waits_for_and_what_goes_on_with_it(fusee):
    new = table(3)[1:]
    with staged(1) as group:
        group.change([0], coming=new, learners=(PeerReport(1, lag_ops=1203), PeerReport(2)))
        result = ask(fusee, group, "status", slot=0)
        assert result.exit_code == 0
        assert f"r1 at {new[0].address} is joining: 1,203 batches behind\n" in result.stdout
        assert "r2 at" in result.stdout
        assert "has not heard from it yet\n" in result.stdout
        document = json.loads(ask(fusee, group, "status", "-o", "json", slot=0).stdout)
        assert [one["name"] for one in document["newcomers"]] == ["r1", "r2"]
    with staged(2) as group:
        # The command was cut off: only the new one itself tells of it.
        alone = (replace(table(1)[0], address=group.addresses[0]),)
        group.change([0], members=alone, is_leading=True)
        group.change([1], members=alone, is_leading=False, status="learner")
        result = ask(fusee, group, "status")
        assert "r1 at" in result.stdout
        assert "but no grow or replace command is waiting for it\n" in result.stdout
        assert "To resume: fusee cluster grow --with" in result.stdout


def test_refused_connections_are_shown_by_reason_and_are_no_fault(fusee):
    refused = {"not a frame": 1_200, "expired": 3}
    with staged(refused=refused) as group:
        whole = ask(fusee, group, "status", "-o", "json")
        one = fusee("node", "status", "--replica", "r1", "--seed", group.addresses[1])
    assert (whole.exit_code, json.loads(whole.stdout)["replicas"][1]["refused"]) == (0, refused)
    assert one.stdout.endswith("connections refused: expired 3, not a frame 1,200\n")


def test_wide_adds_the_lag_in_ops_and_bytes_and_how_long_replicas_wait(fusee):
    with staged(silence_ms=150, quorum_ms=100) as group:
        group.change([0], peers=(PeerReport(1, lag_ops=2, lag_bytes=8_192, lag_ms=4),))
        group.kill(2)
        people = ask(fusee, group, "status", "--wide")
        scripts = ask(fusee, group, "status", "--wide", "-o", "tsv")
    assert "8,192" in rows(people)["r1"]
    assert [line.split("\t")[-4:] for line in scripts.stdout.splitlines()[1:]] == [
        ["-", "-", "150", "100"],
        ["2", "8,192", "150", "100"],
        ["?", "?", "?", "?"],
    ]


@pytest.mark.parametrize("watch", [(), ("--watch", "0.1")])
def test_who_requires_all_ends_at_a_degraded_group_though_it_watches(fusee, watch):
    with staged() as group:
        group.kill(2)
        assert ask(fusee, group, "status", "--require-all", *watch).exit_code == 3
