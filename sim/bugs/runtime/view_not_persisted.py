DESCRIPTION = "A replica writes in its next view before that view is durable."
MODULE = "fusee.runtime.backends.standalone"
FRAGMENT = """\
            view=state.view,
            log_view=state.log_view,
            vouch=vouch,
"""
INSTEAD = "            vouch=vouch,\n"
LEVEL = "full"
SCENARIO = "every_life_leads_a_view_of_its_own"
FAILURE = "A standalone engine starts a view only in memory, so recovery cannot tell which process wrote its frames."
