//! Tests of the schema gate. The gate was modelled on three Go programs, "the originals":
//! thermionic, LXD and microcluster. The table maps their tests (left) to the tests in the modules
//! below (right). Bold rows name a group of tests. "Corrected" marks where Quire deliberately
//! differs from the original.
//!
//! | original | here |
//! |---|---|
//! | **thermionic, integration** | on a replicated cluster and on an SQLite file |
//! | TestEnsureSchema_NoClustered | `real::not_clustered` |
//! | TestEnsureSchema_ClusterNotUpgradable, five cases | `real::cluster_not_upgradable` |
//! | TestEnsureSchema_UpdateNodeVersion, two cases | `real::update_node_version`; corrected: the second case really runs, and checks that a waiting node keeps its new level in its row |
//! | **thermionic, mocks** | |
//! | New, Open, OpenWithEmptyName, OpenWithErrorFromOpening | `check::open`; corrected: can open again, and keeps the old handle after a failure. Quire has no names of SQL drivers to test |
//! | EnsureSchema | `check::the_order_of_calls` |
//! | EnsureSchemaWithRetrySemanticsAroundEnsure | `check::only_transient_errors_are_retried`; corrected: the original retried permanent errors instead of transient errors |
//! | .. WithTxBeginFailure, TxExecFailure, TxRollbackFailure, CommitFailure | `check::the_initial_row_fails`; corrected: the next start inserts the node's missing row |
//! | Hook | `check::backup`, `check::backup_before_a_patch_and_before_a_fresh_schema` |
//! | HookWithNoUpdates | `check::nothing_is_copied_where_it_is_fresh_or_clustered` |
//! | Hook: failures of query, rows, scan, count; backup failure; more than one unclustered | `check::the_hook_fails` |
//! | Check | `check::the_order_of_calls`, `real::cluster_not_upgradable` |
//! | CheckWithCurrentEqualsZero | `check::check_with_current_equal_zero` |
//! | Check: failures of count, scan, update, affected rows, select | `check::the_check_fails` |
//! | CheckWithFallenBehindNode, InconsistentVersions, FallenComrades | `real::cluster_not_upgradable`, `real::the_order_of_rows_decides_nothing`; the error text of FallenComrades: `engine::checks` |
//! | Updates: provider, two updates, update 1 | `check::the_provider`, `engine::the_projects_own_schema_is_flattened`; "executes one statement": not needed, an update may have several statements |
//! | errors while reading rows | not needed: a query returns all its rows, or an error |
//! | **schema package** | |
//! | NewFromMap, NewFromMap_MissingVersions | `engine::new_from_map`: an error, no panic |
//! | VersionMoreRecentThanExpected | `engine::version_more_recent_than_expected` |
//! | FreshStatementError | `engine::fresh_statement_error` |
//! | MissingVersion; ZeroUpdates | `engine::a_hole_is_an_error`; `engine::zero_updates` |
//! | ApplyAllUpdates, OnlyApplyMissing | `engine::apply_all_updates_and_only_those_missing` |
//! | ApplyAfterInitialDumpCreation | `engine::apply_after_initial_dump_creation` |
//! | FailingUpdate; FailingHook | `engine::failing_update`; `engine::failing_hook` |
//! | CheckGracefulAbort, and the unit tests of checks | `engine::checks` |
//! | Dump | `engine::a_dump_keeps_indices_views_and_triggers`; corrected: the original's dump lacked indices, views and triggers |
//! | Dump_MissingUpdates | `engine::what_cannot_be_dumped` |
//! | File, File_Hook, File_NotExists | `engine::patch_file` |
//! | File_Garbage, execFromFile's failures | `engine::patch_file_failures` |
//! | Trim; ExerciseUpdate | `engine::trim`; `engine::exercise_update` |
//! | units: table exists, created, their failures; select, insert failing | `engine::the_engines_own_statements_fail` |
//! | units: hooks | `engine::hooks_are_called_before_each_change`; corrected: the hook runs before a flattened schema too |
//! | **query helpers** | |
//! | IsRetriableError, six cases | `errors::which_errors_are_transient`; by error kind, not text |
//! | Transaction: begin, func, rollback, commit | `check::transactions`; "tx done": not needed, commit and rollback consume the transaction |
//! | Count | `check::the_check_fails` for its errors; other tests use it too |
//! | SelectStrings, SelectIntegers, UpsertObject, DeleteObject | not needed: the driver returns Rust types, and the SQL is written out |
//! | config: select, update, delete on empty value | `nodes::heartbeats_and_thresholds` |
//! | **db.Cluster** | |
//! | Open, OpenWithMultipleNodes, NoMatchingAddress, OpenWithVersionMissmatch, EnsureSchemaFailure | `nodes::start` |
//! | OpenFailure | `check::open` |
//! | PingFailure | `nodes::start_without_a_leader` |
//! | NodeAdd, NodesCount, NodeName, NodeRename, NodeRemove, NodePending, Operation | `nodes::node_operations`, `nodes::more_than_one_node_matches` |
//! | NodeIsOutdated, four cases | `nodes::node_is_outdated` |
//! | NodeHeartbeat, IsOffline | `nodes::heartbeats_and_thresholds` |
//! | nodeinfo Version | `real::side_rows` |
//! | EnterExclusive, ExitExclusive | `check::the_exclusive_lock`, `check::the_exclusive_lock_times_out`; corrected: a caller that has timed out never gets the lock |
//! | Accept's preconditions, five cases | `real::the_join_gate`, `real::clustering_is_enabled_by_the_first_node`, `nodes::accepted` |
//! | Upgraded | `wait::a_node_that_notifies_unblocks_one_that_waits` |
//! | **LXD extras** | |
//! | EnsureSchema_*, "behind" as HTTP 412 | `wait::a_node_that_is_behind`: see `WhenBehind` |
//! | NotifyUpgradeCompleted | `wait::the_others_are_told_of_a_migration` |
//! | MaybeUpdate_*, TriggerUpdate_* | not needed: the gate starts no programs |
//! | DqliteVersionTooNew | not needed: there is one protocol |
//! | **microcluster** | |
//! | Test_waitUpgradeSchema, 20 rows | `tables::wait_upgrade_schema` |
//! | Test_waitUpgradeAPI, 7 rows | `tables::wait_upgrade_api` |
//! | Test_waitUpgradeSchemaAndAPI, 4 rows | `tables::wait_upgrade_schema_and_api` |
//! | Test_updateFromV1, twelve cases | `engine::modules_that_grow` |
//! | Test_updateFromV1ClusterMembers | `engine::modules`, `real::side_rows` |
//! | extensions: names, registry, same version, 10,000 | `tables::names_of_extensions`, `tables::a_registry_of_extensions` |
//! | extensions: JSON, DB value | `real::side_rows` |
//! | **additions** | the originals lack these tests; the left column says what is tested |
//! | the wait misses no notification and can be cancelled | `wait::a_notification_before_the_wait_is_not_lost`, `wait::the_wait_can_be_cancelled` |
//! | two nodes migrate together | `real::two_nodes_migrate_together` |
//! | leader change during Ensure | `real::the_leader_changes_during_the_migration`, `upgrade::killed` in `cluster-tests` |
//! | patch file crash points | `crash` |
//! | a joining node is ignored; rows of newer and older nodes in every order | `real::the_order_of_rows_decides_nothing` |
//! | the backup has the state before the migration | `check::backup`, `real::backup_of_a_replicated_database` |

mod adoption;
mod check;
mod crash;
mod deployments;
mod engine;
mod errors;
mod nodes;
mod old_tables;
mod real;
mod rebuilds;
mod sections;
mod support;
mod tables;
mod unregistered;
mod wait;
