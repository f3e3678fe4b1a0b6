//! Every kind of reader on every kind of store: order, restores, and events that cannot be handled.

mod backup;
mod conductors;
mod drops;
mod feeds;
mod poison;
mod restores;
mod world;

use self::conductors::*;
use self::feeds::*;
use self::poison::*;
use self::restores::*;
use crate::engines::on_engines;

on_engines!(sqlite, #[ignore = "long"] cluster:
    readers_get_each_event_once_and_in_order,
    competing_readers_commit_each_effect_once,
    feeds_give_pages_of_matching_events,
    feeds_are_read_backward,
    a_feed_creates_nothing_and_needs_no_lock,
    an_own_feed_can_be_consumed,
    a_restore_makes_no_reader_skip_an_event,
    a_restore_refuses_the_effects_of_lost_events,
    a_restore_stops_a_follower_for_good,
    a_restore_fails_the_conditions_of_appends,
    a_restore_outdates_a_loaded_aggregate,
    a_restore_lets_a_stream_be_created_again,
    a_restore_repeats_no_fence,
    a_restore_ends_a_data_store,
    a_restore_stops_a_stateful_processor,
    poison_stops_a_reader_until_retry_or_skip,
    poison_is_parked_and_retried_once,
    poison_of_a_newer_program_is_not_parked,
    poison_of_an_outage_is_not_parked,
    poison_stops_only_the_plugins_that_want_it,
    tables_of_version_1_work_and_are_updated,
);
