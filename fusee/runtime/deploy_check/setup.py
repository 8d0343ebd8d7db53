"""Create the deploy check of an engine from its settings."""

from fusee.base.durations import seconds
from fusee.replay.deploy_check import DeployCheck
from fusee.replay.runs import ReplayOptions
from fusee.runtime.config import EngineConfig, policy_of
from fusee.runtime.run_limits import child_limits_of, journal_limits_of
lazy from fusee.io.host.environment import Environment
lazy from fusee.record.encryption.cipher import Cipher
lazy from fusee.sdk.registry import Registry


def create_check(
    config: EngineConfig, registry: Registry, environment: Environment, cipher: Cipher | None
) -> DeployCheck:
    """Return a check whose replays have the settings that the engine's own would have."""
    options = ReplayOptions(
        policy=policy_of(config),
        journal_limits=journal_limits_of(config),
        child_limits=child_limits_of(config),
        checks_inputs=config.check_inputs,
        public_url=config.public_url,
        build=config.build,
        accepted_builds=config.accept_inputs_for,
    )
    return DeployCheck(registry, options, environment, cipher, seconds(config.deploy_check_timeout))
