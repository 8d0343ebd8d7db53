DESCRIPTION = "A member that receives a StartView twice installs its log twice (V-10)."
MODULE = "fusee.vr.log_install"
FRAGMENT = """\
    if state.job is not None:
        return  # A duplicate: the first StartView is being installed.
"""
INSTEAD = ""
LEVEL = "protocol"
SCENARIO = "a_log_is_installed_once"
