"""The unit of the step workers, and the checks before it is installed."""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
import sys

import yaml

VARIABLES = {
    "fusee_step_worker_module": "app.steps",
    "fusee_step_worker_pools": ["gpu", "big 50%"],
    "fusee_step_worker_urls": ["https://a:7118", "https://b:7118"],
    "fusee_step_worker_token": "a-secret-token",
    "fusee_step_worker_slots": 2,
}


def test_the_unit_runs_fusee_work_with_every_pool_and_address_and_no_secret(tmp_path):
    roles = f"{os.environ['ANSIBLE_COLLECTIONS_PATH']}/ansible_collections/fusee/cluster/roles"
    role, unit = f"{roles}/fusee_step_worker", tmp_path / "unit"
    template = {
        "src": f"{role}/templates/fusee-work@.service.j2",
        "dest": str(unit),
        "mode": "0644",
    }
    tasks = [{"include_vars": f"{role}/defaults/main.yml"}, {"template": template}]
    play = {"hosts": "localhost", "gather_facts": False, "tasks": tasks}
    variables = VARIABLES | {"ansible_python_interpreter": sys.executable}
    (tmp_path / "play.yml").write_text(yaml.safe_dump([play]))
    (tmp_path / "variables.yml").write_text(yaml.safe_dump(variables))

    command = ["ansible-playbook", "-e", "@variables.yml", "play.yml"]
    subprocess.run(command, cwd=tmp_path, stdin=subprocess.DEVNULL, capture_output=True, check=True)

    (line,) = [one for one in unit.read_text().splitlines() if one.startswith("ExecStart=")]
    assert shlex.split(line.removeprefix("ExecStart=")) == [
        *("/opt/fusee-work/current/bin/fusee", "work", "app.steps", "--slots", "2"),
        *("--drain", "30s", "--pool=gpu", "--pool=big 50%%"),
        *("--url=https://a:7118", "--url=https://b:7118", "--token-file=/etc/fusee-work/token"),
    ]
    assert "a-secret-token" not in unit.read_text()


def test_a_missing_variable_stops_the_playbook_before_it_connects(play):
    hosts = {"g1": {"ansible_ssh_executable": "false"}}

    code, output = play("step_workers", inventory={"fusee_step_workers": {"hosts": hosts}})

    assert (code, "missing required arguments: fusee_step_worker_module" in output) == (2, True)


def test_an_unreachable_host_stops_the_playbook_before_the_next_one(play, tmp_path):
    ssh = tmp_path / "ssh"
    ssh.write_text("#!/bin/sh\nexit 255")
    ssh.chmod(0o755)
    hosts = {name: {"ansible_ssh_executable": str(ssh)} for name in ("g1", "g2")}

    code, output = play(
        "step_workers", inventory={"fusee_step_workers": {"hosts": hosts}}, **VARIABLES
    )

    assert (code != 0, "g1 became unreachable, so no later host was changed" in output) == (
        True,
        True,
    )


def test_a_dry_run_on_this_machine_reaches_the_unit_and_prints_no_secret(play, tmp_path):
    host = {"ansible_connection": "local", "ansible_python_interpreter": sys.executable}
    inventory = {"fusee_step_workers": {"hosts": {"g1": host | {"ansible_become": False}}}}
    (tmp_path / "wheels").mkdir()
    (tmp_path / "wheels/fusee-1-py3-none-any.whl").touch()

    code, output = play("step_workers", "--check", "--diff", inventory=inventory, **VARIABLES)

    assert (code, "+Type=notify" in output, "a-secret-token" in output) == (0, True, False)


SYSTEMCTL = """#!/bin/sh
case "$1" in
  show) printf 'LoadState=loaded\\nActiveState=active\\n';;
  is-enabled) echo enabled;;
  restart) echo "$2" >> {directory}/restarts; test ! -e "{directory}/broken-$2";;
esac
"""


def test_a_play_stops_at_the_first_failure_and_the_next_one_finishes(tmp_path):
    """The role's last tasks run on this machine, with a stand-in for systemctl."""
    (tmp_path / "systemctl").write_text(SYSTEMCTL.format(directory=tmp_path))
    (tmp_path / "systemctl").chmod(0o755)
    (tmp_path / "started").mkdir()
    (tmp_path / "hosts").write_text("[fusee_step_workers]\ng1 ansible_connection=local")

    def play(release):
        started = [{"path": str(path)} for path in (tmp_path / "started").iterdir()]
        variables = VARIABLES | {
            "ansible_become": False,
            "ansible_python_interpreter": sys.executable,
            "fusee_step_worker_processes": 3,
            "fusee_step_worker_markers_dir": str(tmp_path / "started"),
            # The results of the earlier tasks, once a previous play has installed every file.
            "fusee_step_worker_built": {"release": release},
            "fusee_step_worker_has_changed": False,
            "fusee_step_worker_started": {"files": started},
            "fusee_step_worker_enabled": {"files": []},
        }
        (tmp_path / "restarts").write_text("")
        command = ["ansible-playbook", "-i", "hosts", "fusee.cluster.step_workers"]
        command += ["-e", json.dumps(variables), "--start-at-task", "Start or restart the step*"]
        done = subprocess.run(
            command,
            cwd=tmp_path,
            env=os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            check=False,
        )
        return done.returncode, "".join(re.findall(r"\d", (tmp_path / "restarts").read_text()))

    broken = tmp_path / "broken-fusee-work@2.service"
    broken.touch()
    failed = play("first")
    broken.unlink()

    assert failed == (2, "12")
    assert [play("first"), play("first"), play("second")] == [(0, "23"), (0, ""), (0, "123")]
