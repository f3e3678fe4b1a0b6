//! Runs a selection of the operator drills, with little data. A drill causes one failure from
//! docs/troubleshooting.md and follows the documented steps. `cluster-tests soak` runs all drills
//! in full size.

use cluster_tests::drills::{self, Size};

macro_rules! in_ci {
    ($($name:ident),*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $name() -> anyhow::Result<()> {
            drills::run(&stringify!($name).replace('_', "-"), Size::Small).await
        }
    )*};
}

in_ci!(all_killed, node_killed, quorum_lost, two_of_five_gone);
in_ci!(founder_emptied, directory_copied, directories_swapped);
in_ci!(one_disk_full, disk_read_only, disks_stalled, clock_wrong);
in_ci!(far_behind, late_join, long_statements);
in_ci!(import, backup_restored);

#[test]
fn the_operators_guide_lists_every_drill() {
    let guide = include_str!("../../../docs/troubleshooting.md");
    for name in drills::NAMES {
        assert!(guide.contains(&format!("`{name}`")), "{name}");
    }
}
