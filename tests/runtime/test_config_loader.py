"""A configuration is read as people write it, or refused with the line and the fix."""

from __future__ import annotations

import pytest

from fusee import ConfigError, Engine, EngineConfig
from fusee.runtime.config_loader import load_config
from tests.support.aio import in_loop

REPLICA = """\
dir = "data"
drain = "3s"  # a comment
[cluster]
me = "a"
[cluster.replicas]
a = "127.0.0.1:7001"
"""


@pytest.fixture(autouse=True)
def empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def load(tmp_path, content, **variables):
    file = tmp_path / "fusee.toml"
    file.write_bytes(content if isinstance(content, bytes) else content.encode())
    return load_config(file, variables)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
def test_a_file_is_read_however_an_editor_saved_it(tmp_path, encoding, line_end):
    loaded = load(tmp_path, REPLICA.replace("\n", line_end).encode(encoding))

    assert (loaded.config.dir, loaded.config.drain) == (str(tmp_path / "data"), "3s")
    assert loaded.config.cluster.replicas == {"a": "127.0.0.1:7001"}
    assert loaded.origins["cluster.replicas"].endswith("fusee.toml:5")


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ('dir = "d"\n\ndrian = 3', ":3: unknown key 'drian'; did you mean 'drain'?"),
        ("Sync-Threads = 3", ":1: unknown key 'Sync-Threads'; did you mean 'sync_threads'?"),
        ('[clutser]\nme = "a"', ":1: unknown key 'clutser'; did you mean 'cluster'?"),
        ('[cluster]\nme = "a"\nlisen = "x"', ":3: unknown key 'cluster.lisen'; did you mean"),
        ('cluster = { me = "a", nmae = "x" }', ":1: unknown key 'cluster.nmae'; did you mean"),
        ('[cluster]\ndrain = "1s"', ":2: unknown key 'cluster.drain'; move it above the line"),
        ('me = "a"', ":1: unknown key 'me'; move it below the line [cluster]"),
        ('[cluster]\nkey = "secret"', "did you mean 'cluster.key_file'?"),
        ('[fusee]\ndir = "d"', ":1: unknown key 'fusee'; remove the line [fusee]"),
        ('[tool.fusee]\ndir = "d"', ":1: unknown key 'tool'; remove the line [tool.fusee]"),
        ('health = "7003"', "'7003' is a port without a host; write HOST:7003"),
        ('[cluster]\nlisten = "7001"', "'7001' is a port without a host"),
        ("\ndrain = 10s", ":2: invalid TOML"),
        ("health = True", "write true and false in lower case"),
        ("dir = “data”", "replace the typographic quotes"),
        ('dir = "C:\\data"', "single quotes"),
        ("drain = 1\ndrain = 2\n", ":2: invalid TOML"),
        ("sync_threads = 0", ":1: sync_threads=0: a whole number of at least 1"),
        ('on_stop = "quit"', ":1: on_stop='quit': 'raise' or 'exit'"),
        ("drain = [1]", ":1: drain=[1]: a list is not a duration"),
        ("health = 7003", ':1: health=7003: true, false, or an address such as "0.0.0.0:7003"'),
        ('[cluster]\nme = "a"', "cluster.replicas is needed too"),
        (b'\ndir = "caf\xe9"', ":2: this is not UTF-8"),
        ("dir = " + "[" * 5000, "fusee.toml"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_a_mistake_is_refused_with_its_line_and_the_fix(tmp_path, content, message):
    with pytest.raises(ConfigError) as refused:
        load(tmp_path, content)

    assert message in str(refused.value)


@pytest.mark.parametrize(
    ("variable", "text", "key", "value"),
    [
        ("FUSEE_DRAIN", " 2.5 ", "drain", 2.5),
        ("FUSEE_DRAIN", "", "drain", 10.0),
        ("FUSEE_MEMORY_BYTES", "512 MiB", "memory_bytes", 512 << 20),
        ("FUSEE_MEMORY_BYTES", "1.5gb", "memory_bytes", 1_500_000_000),
        ("FUSEE_SYSTEMD_NOTIFY", "Yes", "systemd_notify", True),
        ("FUSEE_HEALTH", "true", "health", True),
        ("FUSEE_HEALTH", "0.0.0.0:9000", "health", "0.0.0.0:9000"),
        ("FUSEE_BLOCKED_AFTER", "none", "blocked_after", None),
        ("FUSEE_ON_STOP", "EXIT", "on_stop", "exit"),
        ("FUSEE_DIR", ":memory:", "dir", ":memory:"),
    ],
)
def test_a_variable_is_read_as_people_type_it(variable, text, key, value):
    assert getattr(load_config(None, {variable: text}).config, key) == value


def test_variables_alone_describe_a_replica():
    replicas = "a=h1:7001, b=h2:7001 ,c=h3,"
    config = load_config(None, {"FUSEE_CLUSTER_ME": "b", "FUSEE_CLUSTER_REPLICAS": replicas}).config

    assert config.cluster.replicas == {"a": "h1:7001", "b": "h2:7001", "c": "h3"}


@pytest.mark.parametrize("replicas", ["h1:7001,h2:7001", "a=h1,a=h2", "a=h1:port"])
def test_a_wrong_variable_is_named(replicas):
    with pytest.raises(ConfigError, match=r"^FUSEE_CLUSTER_REPLICAS: "):
        load_config(None, {"FUSEE_CLUSTER_ME": "a", "FUSEE_CLUSTER_REPLICAS": replicas})


def test_a_misspelt_variable_is_a_warning_and_those_of_kubernetes_are_none():
    variables = {"FUSEE_CLUSTER__ME": "a", "FUSEE_SERVICE_HOST": "10.0.0.1", "FUSEE_PORT": "tcp://"}

    assert [one.text for one in load_config(None, variables).findings] == [
        "the variable FUSEE_CLUSTER__ME is not a setting; did you mean FUSEE_CLUSTER_ME?"
    ]


def test_a_named_file_that_is_missing_is_an_error():
    with pytest.raises(ConfigError, match=r"cannot read the configuration file absent\.toml"):
        load_config(None, {"FUSEE_CONFIG": "absent.toml"})


def test_an_argument_wins_over_a_variable_and_that_over_the_file(tmp_path, monkeypatch):
    (tmp_path / "fusee.toml").write_text("drain = 1\nsync_threads = 1\nasync_steps = 1")
    monkeypatch.setenv("FUSEE_DRAIN", "2")
    monkeypatch.setenv("FUSEE_SYNC_THREADS", "2")

    config = Engine.open(workflows=[], drain=3).config

    assert config == EngineConfig(drain=3, sync_threads=2, async_steps=1)


def test_a_call_with_a_path_reads_nothing_unless_it_passes_config(tmp_path, monkeypatch):
    (tmp_path / "fusee.toml").write_text('dir = "other"\ndrain = 1')
    monkeypatch.setenv("FUSEE_SYNC_THREADS", "2")

    assert Engine.open("data", workflows=[]).config == EngineConfig(dir="data")
    assert Engine.open("data", workflows=[], config="fusee.toml").config == EngineConfig(
        dir="data", drain=1, sync_threads=2
    )
    assert Engine.open(workflows=[], config=EngineConfig(drain=4)).config == EngineConfig(drain=4)


def test_a_path_of_none_is_not_taken_for_the_default_directory():
    with pytest.raises(TypeError):
        Engine.open(None, workflows=[])


def test_a_group_that_cannot_be_is_refused_with_the_lines_that_describe_it(tmp_path):
    (tmp_path / "fusee.toml").write_text(REPLICA + 'b = "127.0.0.1:7002"')

    with pytest.raises(ConfigError, match=r"toml:5\): a group has one, three or five replicas"):
        Engine.open(workflows=[])


@in_loop
async def test_without_any_configuration_the_engine_uses_the_default_directory(tmp_path):
    async with Engine.open(workflows=[]):
        assert (tmp_path / ".fusee" / "superblock").exists()


def test_a_retention_without_a_unit_means_seconds_and_is_reported(tmp_path):
    backup = '[backup]\nurl = "copy"\nretention = '

    bare = load(tmp_path, backup + "30", FUSEE_BACKUP_BASE_INTERVAL="1")

    assert (bare.config.backup.retention, bare.config.backup.base_interval) == (30, 1)
    first, second = (one.text for one in bare.findings)
    assert ":3: backup.retention = 30 has no unit, so it means 30 seconds" in first
    assert second.startswith("FUSEE_BACKUP_BASE_INTERVAL: backup.base_interval = 1 has")
    assert len(load(tmp_path, backup + '"30"').findings) == 1
    assert load(tmp_path, backup + '"30s"').findings == ()


def test_the_variables_of_a_file_with_crlf_are_read(tmp_path):
    (tmp_path / "own.toml").write_text('drain = "3s"')

    config = load_config(None, {"FUSEE_CONFIG": "own.toml\r", "FUSEE_DIR": "data\r"}).config

    assert (config.drain, config.dir) == ("3s", "data")
