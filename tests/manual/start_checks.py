"""Each language gets from an empty folder to three replicas with the commands of the Start pages.

`.ci/run start` runs this file, because it needs the tools of all five languages.
"""

import re

import pytest

from docs.tabs import LANGUAGES
from tests.manual.reader import page_in, reading
from tests.support.children import ROOT


@pytest.mark.parametrize("language", LANGUAGES)
def test_a_new_project_survives_a_kill_a_failover_and_two_deploys(tmp_path, language):
    project = tmp_path / "shop"
    quickstart = page_in(language, "start/quickstart.md").replace("~/shop", str(project))
    _, _install, create, write, kill, look, _ = quickstart.split("\n## ")
    program = project / re.search(r"Your program will be `(.*?)`", create)[1]
    (command,) = re.findall(r"```sh\n(.*)", kill)
    first_line, last_line = re.findall(r"prints `(.*?)`", kill)

    with reading(tmp_path) as reader:
        reader.run(f"cd '{ROOT}'")
        # In ~/.m2, the user's later builds would find the jar that the page installs.
        reader.run(f'mvn() {{ command mvn "-Dmaven.repo.local={ROOT}/build/maven-start" "$@"; }}')
        reader.follow(create + write, program)
        # With job control, the job has its own process group, which gets Ctrl-C as in a terminal.
        reader.run(f"set -m; {{ {command}; }} > first.log 2>&1 & set +m")
        reader.run(f"until grep -q '{first_line}' first.log || ! kill -0 $!; do sleep 0.1; done")
        reader.expect("fusee runs show order-1 --journal --dir data", "... sleep ...")
        reader.try_command("kill -INT -- -$!; wait $!")
        reader.expect("grep charging first.log", f"...{first_line}")
        second = reader.run(command)
        assert last_line in second
        assert first_line not in second
        reader.follow(look, program)

        replica = program.with_stem("Replica") if language == "Java" else program
        reader.follow(page_in(language, "start/replicas.md"), replica)
        assert reader.run("cat ?.log | grep -c charging") == "2\n"
