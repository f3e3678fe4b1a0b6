//! Tests of the conductor. A name such as `TestSync` is that of a test of romshark/conductor.

mod append;
mod codec;
mod log;
mod probes;
mod sync;

use self::append::*;
use self::codec::*;
use self::log::*;
use self::sync::*;
use crate::engines::on_engines;

on_engines!(sqlite, #[ignore = "long"] cluster, embedded:
    an_append_needs_the_right_version,
    one_appender_wins_each_version,
    an_error_or_a_panic_rolls_back,
    stored_events_cannot_be_changed,
    reads_are_ordered_and_stop_at_the_ends,
    a_read_only_transaction_sees_one_state_and_cannot_write,
    a_projection_needs_its_first_version,
    the_listener_reports_each_event,
    the_iterator_moves_in_both_directions,
    a_veto_keeps_nothing,
    processors_run_in_order,
    a_failed_commit_keeps_the_event,
    an_append_first_catches_up,
    a_foreign_append_outdates_an_append,
    two_instances_share_a_log,
    a_processors_table_follows_the_event,
    an_ignored_database_error_commits_nothing,
    the_cached_version_waits_for_the_commit,
    all_processors_see_the_same_time,
    one_connection_is_enough,
    old_events_are_upcast,
    a_sync_catches_up,
    a_failed_sync_is_repeated_with_the_same_event,
    a_sync_names_the_plugin_that_cannot_read_an_event,
    wrong_calls_are_refused,
    notifications_run_the_reactors,
    polls_run_the_reactors,
    polling_outlasts_a_running_append,
    a_lost_listener_is_reported_or_replaced,
    a_stop_finishes_the_running_sync,
    a_reactor_may_append,
    two_instances_handle_each_event_once,
    another_instance_takes_a_reactor_over,
);
