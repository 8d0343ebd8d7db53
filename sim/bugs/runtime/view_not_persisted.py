DESCRIPTION = "A replica writes in its next view before that view is durable."
MODULE = "fusee.runtime.backends.standalone"
FRAGMENT = """\
            view=state.view,
            log_view=state.log_view,
            vouch=vouch,
"""
INSTEAD = "            vouch=vouch,\n"
LEVEL = "full"
SCENARIO = "each_process_leads_its_own_view"
FAILURE = "A standalone engine starts a view only in memory, so recovery cannot tell which process wrote its frames."
