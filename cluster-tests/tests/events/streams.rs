//! Tests of event streams, aggregates and queries. A name such as `TestLoad` is that of a test of
//! hellofresh/goengine.

mod aggregates;
pub mod bank;
mod matching;
mod sql;
mod stores;
mod units;

use std::sync::Arc;

use anyhow::{Result, ensure};
use quire_events::projections::MemoryEventStore;

use self::bank::{Subject, sql_stores};
use self::sql::*;
use crate::engines::{TestDb, on_engines};

/// Makes a test on the memory store for each function, and a case with both strategies.
macro_rules! on_stores {
    ($($module:ident::$case:ident),* $(,)?) => {
        mod memory {
            use super::*;
            $(
                #[tokio::test]
                async fn $case() -> Result<()> {
                    let store = Arc::new(MemoryEventStore::default());
                    $module::$case(Subject::create(store, "memory").await?).await
                }
            )*
        }
        $(
            async fn $case(test: TestDb) -> Result<()> {
                let mut failed = Vec::new();
                for (stream, store) in sql_stores(&test) {
                    let result = $module::$case(Subject::create(Arc::new(store), stream).await?);
                    failed.extend(result.await.err().map(|it| format!("{stream}: {it:#}")));
                }
                ensure!(failed.is_empty(), "{}", failed.join("\n"));
                Ok(())
            }
        )*
    };
}

on_stores!(
    stores::streams_have_exact_names,
    stores::an_append_keeps_order_and_content,
    stores::a_load_selects_by_number_count_and_metadata,
    stores::a_long_load_ends_where_it_began,
    stores::a_refused_append_keeps_nothing,
    stores::a_query_sees_each_event_once,
    matching::values_match_as_in_memory,
    matching::large_numbers_match_as_in_memory,
    matching::any_key_matches_only_itself,
    aggregates::a_repository_saves_and_replays,
    aggregates::one_writer_wins_each_version,
    aggregates::a_failed_save_can_be_repeated,
    aggregates::any_type_is_an_id,
    stores::instances_create_a_stream_at_once,
);

on_engines!(sqlite, #[ignore = "long"] cluster:
    streams_have_exact_names,
    an_append_keeps_order_and_content,
    a_load_selects_by_number_count_and_metadata,
    a_long_load_ends_where_it_began,
    a_refused_append_keeps_nothing,
    a_query_sees_each_event_once,
    values_match_as_in_memory,
    large_numbers_match_as_in_memory,
    any_key_matches_only_itself,
    a_repository_saves_and_replays,
    one_writer_wins_each_version,
    a_failed_save_can_be_repeated,
    any_type_is_an_id,
    instances_create_a_stream_at_once,
    an_own_table_has_four_indices,
    a_view_shows_one_stream_and_is_read_only,
    a_taken_table_name_is_refused,
    a_strategy_may_add_a_column,
    a_faulty_strategy_is_reported,
    unknown_payloads_are_refused,
    a_load_in_a_transaction_sees_its_state,
    conjoined_handlers_commit_with_the_append,
);
