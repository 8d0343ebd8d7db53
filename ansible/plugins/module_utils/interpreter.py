"""The Python of the application. These modules run under the host's own, which may be older."""

from __future__ import annotations

import shutil

from ansible.module_utils.basic import AnsibleModule

VERSION = "3.15"
_PRINT_VERSION = "import sys; print('%d.%d' % sys.version_info[:2])"


def check_python(module: AnsibleModule) -> None:
    """Fail unless the option `python` names the version that Fusee needs."""
    python = module.params["python"]
    if not shutil.which(python):
        problem = "is not installed"
    else:
        code, version, _ = module.run_command([python, "-c", _PRINT_VERSION])
        if not code and version.strip() == VERSION:
            return
        problem = "does not start" if code else f"is Python {version.strip()}"
    module.fail_json(
        msg=f"Fusee needs Python {VERSION}, but {python} {problem}. Install it on this host, for"
        f" example: micromamba create -p /opt/python{VERSION} -c conda-forge python={VERSION}."
        f" Then link its bin/python{VERSION} into /usr/local/bin, or name that file in fusee_python"
        " (for step workers, in fusee_step_worker_python)."
    )
