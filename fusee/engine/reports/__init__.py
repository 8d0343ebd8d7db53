"""What users are told about runs. These modules read records and run state, and change nothing.

describe         a run's description and the type of its list row
journal_entries  the operations of a run, with their inputs and outcomes
control_info     the fields of a description for the memo, the status text and control requests
link_info        the fields of a description for the parent and the children
tree             the runs that are linked to one run
journal_index    find one page of a journal without decoding the other turns
journal_reader   a bounded cache of those indexes
page_types       the results of the requests for a page and for the counts by status
list_types       the requests and results of listing and counting runs
"""
