"""An engine with a path does not silently go without the key, backup or group of a variable."""

import pytest

from fusee import Cluster, ConfigError, Engine, EngineConfig
from fusee.embed.arguments import resolve_config

CLUSTER = Cluster("a", {"a": "127.0.0.1:7001"})
VARIABLES = {
    "FUSEE_ENCRYPTION_KEY_FILE": ("keys", {"key": bytes(range(32))}),
    "FUSEE_BACKUP_URL": ("backup", {"backup": None}),
    "FUSEE_CLUSTER_ME": ("a", {"cluster": CLUSTER}),
    "FUSEE_CLUSTER_REPLICAS": ("a=127.0.0.1:7001", {"cluster": CLUSTER}),
}


@pytest.fixture(params=VARIABLES)
def variable(request, monkeypatch):
    monkeypatch.setenv(request.param, VARIABLES[request.param][0])
    return request.param


def test_the_refusal_names_the_variable_and_what_to_write(variable, tmp_path):
    with pytest.raises(ConfigError, match=rf"would ignore {variable} and .*FUSEE_DIR={tmp_path}"):
        Engine.open(tmp_path, workflows=[])


def test_a_program_that_makes_its_own_choice_is_not_refused(variable, tmp_path):
    Engine.open(tmp_path, workflows=[], **VARIABLES[variable][1])
    assert Engine.open(tmp_path, workflows=[], config=EngineConfig()).config.backup is None
    Engine.open(":memory:", workflows=[])


def test_a_worker_needs_only_the_key(variable):
    if variable == "FUSEE_ENCRYPTION_KEY_FILE":
        with pytest.raises(ConfigError, match="plain text"):
            Engine.open("fusee://127.0.0.1:7001")
    else:
        Engine.open("fusee://127.0.0.1:7001")


def test_a_server_needs_no_key_and_an_empty_variable_is_unset(monkeypatch):
    monkeypatch.setenv("FUSEE_ENCRYPTION_KEY_FILE", "keys")
    monkeypatch.setenv("FUSEE_BACKUP_URL", " ")

    assert resolve_config(None, None, dir="data")[0].encryption_key_file is None


def test_the_file_that_a_variable_names_counts_too(tmp_path, monkeypatch):
    file = tmp_path / "fusee.toml"
    monkeypatch.setenv("FUSEE_CONFIG", str(file))
    file.write_text('drain = "1s"\n')
    Engine.open(tmp_path, workflows=[])

    file.write_text('[backup]\nurl = "backup"\n')

    with pytest.raises(ConfigError, match=r"backup\.url in the file of FUSEE_CONFIG"):
        Engine.open(tmp_path, workflows=[])
