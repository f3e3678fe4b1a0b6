//! Tests of projectors. A name such as `TestRun` is that of a test of hellofresh/goengine.

pub mod bank;
mod builds;
mod errors;
mod listeners;
mod locks;
mod operators;
mod parts;
mod runs;

use self::builds::*;
use self::errors::*;
use self::listeners::*;
use self::locks::*;
use self::operators::*;
use self::runs::*;
use crate::engines::on_engines;

on_engines!(sqlite, #[ignore = "long"] cluster:
    a_stream_projector_runs,
    an_aggregate_projector_runs,
    projectors_run_and_listen,
    a_restart_finds_events_appended_while_down,
    a_catch_up_fills_the_queue_with_its_own_type,
    a_loader_can_be_replaced,
    bad_arguments_are_named,
    an_unreadable_payload_is_not_skipped,
    a_type_that_the_old_build_does_not_know_stalls_nothing,
    a_damaged_checkpoint_is_reported,
    errors_and_panics_are_trapped,
    the_callback_chooses_the_action,
    the_retry_delay_is_honoured,
    a_failure_ends_a_listening_stream_projector,
    a_failed_aggregate_waits_for_the_operator,
    an_old_failure_does_not_lengthen_catch_ups,
    a_stop_parks_no_event_before_its_turn,
    a_refused_effect_blames_only_its_event,
    a_projector_outlasts_a_failing_database,
    a_projection_is_created_once,
    each_situation_has_its_lock_result,
    out_of_sync_aggregates_are_found,
    two_projectors_compete,
    a_crash_repeats_the_event_but_not_its_effect,
    a_stale_owner_is_fenced,
    listeners_report_events_and_recover,
    a_listener_starts_during_an_outage,
    idle_projectors_do_not_poll,
    a_durable_queue_outlasts_a_crash,
    the_list_shows_position_and_lag,
    a_run_serves_resets_and_rebuilds,
    a_request_outlasts_the_end_of_a_rebuild,
    a_listening_projector_rebuilds_side_by_side,
    a_failing_generation_is_not_swapped_in,
    a_failing_rebuild_holds_no_aggregate_up,
    an_old_build_stands_back_while_a_new_one_runs,
    a_new_type_names_the_events_before_it,
    what_a_projector_without_tallies_takes_is_in_doubt,
    a_parked_event_waits_for_a_build_that_handles_it,
    killed_builds_leave_each_event_handled_or_named,
);
