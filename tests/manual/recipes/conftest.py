"""Deployments that run the recipes, and that end with their test."""

import pytest

from tests.manual.recipes.deployment import Deployment


@pytest.fixture
def deploy(tmp_path):
    """Return a function that prepares a deployment of some workflows, without starting it."""
    deployments = []

    def prepare(*workflows, **variables):
        deployments.append(Deployment(tmp_path / workflows[0], workflows, variables))
        return deployments[-1]

    yield prepare
    for deployment in deployments:
        deployment.kill()
        deployment.http.close()
