//! Runs a selection of the operator drills, with little data. A drill causes one failure from
//! docs/troubleshooting.md and follows the documented steps. `cluster-tests soak` runs all drills
//! in full size.

use cluster_tests::drills::{self, Size};

macro_rules! drills {
    ($($(#[$tier:meta])? $name:ident,)*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        $(#[$tier])?
        async fn $name() -> anyhow::Result<()> {
            drills::run(&stringify!($name).replace('_', "-"), Size::Small).await
        }
    )*};
}

drills! {
    all_killed, node_killed, quorum_lost, founder_emptied, directory_copied, directories_swapped,
    disk_read_only, clock_wrong, backup_restored,
    #[ignore = "long"] two_of_five_gone,
    #[ignore = "long"] one_disk_full,
    #[ignore = "long"] disks_stalled,
    #[ignore = "long"] leader_stalled,
    #[ignore = "long"] follower_stalled,
    #[ignore = "long"] all_stalled,
    #[ignore = "long"] disks_slow,
    #[ignore = "long"] members_distant,
    #[ignore = "long"] far_behind,
    #[ignore = "long"] late_join,
    #[ignore = "long"] long_statements,
    #[ignore = "long"] import,
}

#[test]
fn the_operators_guide_lists_every_drill() {
    let guide = include_str!("../../../../docs/troubleshooting.md");
    for name in drills::NAMES {
        assert!(guide.contains(&format!("`{name}`")), "{name}");
    }
}
