"""Each rule of old runs is protected by a test that fails if those runs get the newest behaviour."""

import re
import subprocess
import sys

import pytest

from fusee.base.run_rules import FIRST_LEVELS
from tests.support.release import ROOT

TESTS = {
    "stores_exact_values": "compat/test_values.py::test_a_run_of_the_release_replays_with_the_values_that_it_saw",
    "accepts_wider_types": "compat/test_refusals.py::test_a_run_of_the_release_takes_the_same_branches_live_and_on_replay",
    "records_read_values": "embed/replay/test_old_rules.py::test_a_value_that_is_read_from_plain_json_is_recorded",
    "marks_schema_effects": "host/test_old_rules.py::test_the_effect_of_a_schema_is_recorded",
    "keeps_hosted_digits": "host/test_old_rules.py::test_an_input_keeps_its_digits",
    "stores_ordinary_values": "values/test_ordinary_values.py::test_an_ordinary_value_arrives_unchanged_and_level_6_still_refuses_it",
    "accepts_unknown_keys": "host/test_diagnostics.py::test_a_signal_that_an_earlier_sdk_has_passed_over_satisfies_no_later_wait",
    "stores_converted_arguments": "values/test_signature.py::test_a_wrapper_may_convert_the_arguments_that_it_names_from_level_8_on",
    "stores_error_arguments": "embed/steps/test_error_arguments.py::test_a_run_below_level_8_still_has_an_error_refused",
    "stores_plain_objects": "embed/steps/test_error_arguments.py::test_an_unknown_class_in_an_any_field_arrives_as_plain_data",
    "stores_small_patches": "values/test_patch_sizes.py::test_a_large_value_is_stored_once_and_comes_back_as_below_level_8",
    "marks_whole_instances": "values/test_raising_hooks.py::test_json_from_outside_and_older_records_are_validated",
    "stores_layouts": "values/test_layouts.py::test_flags_are_combined_again",
    "stores_newer_values": "values/test_newer_values.py::test_an_earlier_level_still_refuses_them",
    "stores_exact_graph_outputs": "agents/langgraph/test_framework_rules.py::test_the_output_of_an_older_run_stays_as_langgraph_stores_it",
    "stores_exact_failures": "compat/test_release_failures.py::test_a_run_of_the_release_takes_the_branches_that_it_took",
    "rebuilds_mixed_errors": "values/test_failure_classes.py::test_an_earlier_format_level_keeps_its_step_failed",
    "stores_unmasked_fields": "values/test_other_languages.py::test_an_older_run_and_an_error_of_a_library_record_only_masked_fields",
    "marks_mixed_step_failures": "values/test_failure_classes.py::test_a_class_with_two_built_in_bases_arrives_as_itself_at_level_6",
    "records_seen_errors": "embed/replay/test_old_rules.py::test_the_classes_of_an_error_are_recorded",
    "links_large_files": "embed/misuse/test_payload_checks.py::test_the_refusal_links_to_the_recipe_but_keeps_its_text_in_an_older_run",
    "masks_attributes": "values/test_failure_values.py::test_an_older_run_keeps_the_attributes_that_its_replay_may_pass_to_a_step",
    "stores_input_deltas": "journal/test_inputs.py::test_a_run_of_an_earlier_format_level_stores_every_input_whole",
    "marks_skippable_inputs": "embed/replay/test_old_rules.py::test_a_growing_input_is_marked_as_skippable",
    "stores_result_deltas": "embed/steps/test_result_deltas.py::test_a_run_of_level_6_stores_whole_inputs",
    "marks_unchecked_inputs": "host/test_old_rules.py::test_a_start_without_a_mark_counts_as_accepted",
    "pins_asyncio": "compat/test_asyncio_versions.py::test_a_run_of_the_release_ends_as_it_did_from_every_point",
    "keeps_timers_pending": "loop/test_loop_asyncio.py::test_a_timer_without_a_date_is_refused",
    "closes_anonymous_generators": "embed/replay/test_old_rules.py::test_an_abandoned_generator_is_closed",
    "guards_anyio": "embed/replay/test_old_rules.py::test_a_thread_of_anyio_is_refused_by_name",
    "reads_spelled_durations": "compat/test_durations.py::test_a_run_of_the_release_replays_with_the_errors_that_it_caught",
    "refuses_shared_waits": "embed/misuse/test_shared_objects.py::test_an_older_run_that_went_on_without_its_refused_task_replays",
    "accepts_eager_tasks": "loop/test_loop_turns.py::test_an_older_run_still_has_an_eager_task_refused",
    "ranks_races": "embed/messages/test_races.py::test_an_older_run_keeps_its_order",
    "cancels_handlers_last": "compat/test_model_seeds.py::test_the_runs_of_each_seed_replay",
    "cancels_other_tasks": "compat/test_model_seeds.py::test_the_runs_of_each_seed_replay",
    "refuses_continuing_in_updates": "embed/replay/test_old_rules.py::test_an_update_handler_may_not_continue_the_run_for_the_workflow",
    "waits_for_handler_steps": "host/test_old_rules.py::test_a_run_that_continues_waits_for_the_step_of_a_handler",
    "records_stream_ends": "embed/streams/test_retention.py::test_a_run_that_has_continued_below_level_6_may_have_written_any_stream",
    "shares_signals": "embed/replay/test_old_rules.py::test_the_next_run_shares_a_backlog_of_signals",
    "cancels_leftover_tasks": "embed/control/test_leftover_tasks.py::test_an_older_run_cuts_a_waiting_task_off_and_is_not_held",
    "is_remembered": "embed/replay/test_old_rules.py::test_the_request_of_a_deleted_run_starts_no_other_run",
    "may_call_children": "embed/group/test_later_calls.py::test_a_refusal_at_the_end_of_the_last_turn_is_not_taken_back",
    "has_backfill_lane": "embed/replay/test_old_rules.py::test_an_older_schedule_records_when_it_gains_the_lane_of_backfills",
    "records_awaited_children": "embed/group/test_queues.py::test_a_run_can_await_a_child_in_its_own_queue_from_level_6_on",
    "shortens_child_ids": "embed/children/test_chains.py::test_a_run_of_level_7_replays_the_refusal_of_a_long_default_id",
    "restarts_children": "embed/replay/test_old_rules.py::test_the_next_run_of_a_parent_starts_its_child_again",
    "holds_unawaited_children": "embed/replay/test_old_rules.py::test_a_return_while_a_child_runs_holds_the_parent",
    "holds_moved_inputs": "embed/replay/test_moved_inputs.py::test_in_a_run_of_level_5_only_a_repeated_call_is_held",
    "holds_renamed_parameters": "embed/replay/test_old_rules.py::test_a_renamed_parameter_holds_the_run",
    "holds_undone_updates": "embed/replay/test_old_rules.py::test_an_update_that_no_longer_succeeds_holds_the_run",
    "adapts_time_reads": "embed/replay/test_old_rules.py::test_a_read_of_the_time_may_be_removed",
    "records_map_limits": "embed/replay/test_old_rules.py::test_the_limit_of_a_map_is_recorded",
    "accepts_added_results": "embed/replay/test_old_rules.py::test_a_step_may_gain_a_result",
    "has_strict_replays": "embed/replay/test_diagnostics.py::test_by_default_an_upgrade_holds_no_older_run_for_its_replay",
    "has_checked_code": "guards/test_replays.py::test_a_recorded_read_holds_no_run",
    "holds_varying_inputs": "embed/replay/test_deployed_inputs.py::test_a_run_of_an_earlier_level_is_held_for_neither",
    "shares_patches": "embed/replay/test_patches.py::test_an_older_run_that_gets_both_answers_at_two_places_warns_once",
    "holds_handler_failures": "embed/replay/test_old_rules.py::test_a_failed_step_of_a_handler_holds_the_run",
}


def test_each_rule_names_a_test():
    assert list(TESTS) == list(FIRST_LEVELS)


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.timeout(900)
def test_the_removal_of_each_rule_fails_its_test():
    tests = sorted({f"tests/{test}" for test in TESTS.values()})
    plugin = "-p", "tests.compat.without_rules"
    command = [sys.executable, "-m", "pytest", *plugin, "-q", "--tb=no", "--timeout=60", *tests]

    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)

    assert re.findall(r"(?m)^noticed (\w+)", done.stdout) == sorted(TESTS), (
        done.stdout + done.stderr
    )
