DESCRIPTION = "A replica leads its next view before that is on disk."
MODULE = "fusee.runtime.backends.standalone"
FRAGMENT = """\
            view=state.view,
            log_view=state.log_view,
            vouch=vouch,
"""
INSTEAD = "            vouch=vouch,\n"
LEVEL = "full"
SCENARIO = "every_life_leads_a_view_of_its_own"
