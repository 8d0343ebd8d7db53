"""The Kubernetes demo uses only a cluster that the user has named."""

from __future__ import annotations

import pytest

from cluster.kubernetes_lab import demo
from cluster.kubernetes_lab.target import Target


def test_each_command_names_the_context_and_a_new_namespace():
    target = Target("test", "example.com/team")
    namespace = f"--namespace={target.namespace}"

    assert target.command("kubectl", "get") == ["kubectl", "--context=test", namespace, "get"]
    assert target.command("helm", "list") == ["helm", "--kube-context=test", namespace, "list"]


@pytest.mark.parametrize(
    "arguments", [["--context=test"], ["--context=", "--registry=example.com"]]
)
def test_a_cluster_needs_both_a_context_and_a_registry(arguments, monkeypatch, capsys):
    monkeypatch.setattr("sys.argv", ["demo", *arguments])

    with pytest.raises(SystemExit):
        demo.main()

    assert "give both --context and --registry" in capsys.readouterr().err
