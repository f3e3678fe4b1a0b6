//! The names of a node, with lookups of 5 s on a paused clock.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::time::sleep;

use super::*;
use quire_base::Role;
use quire_client::{Dial, Stream};

const NAME: &str = "db2:9001";
const LOOKUP: Duration = Duration::from_secs(5);
const MOMENT: Duration = Duration::from_millis(10);

const LIVE: &str = "127.0.0.1:9001";
const ALSO_LIVE: &str = "127.0.0.2:9001";
const UNRESPONSIVE: &str = "127.0.0.3:9001";
const CLOSED: &str = "127.0.0.4:9001";
const NO_ROUTE: &str = "[::1]:9001";

/// A name server and a network, in memory.
#[derive(Default)]
struct World {
    /// Lookups fail while it is empty.
    records: Mutex<Vec<&'static str>>,
    lookups: AtomicUsize,
    last_dialed: Mutex<String>,
}

impl NameService for World {
    fn look_up(&self, _: &str) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        self.lookups.fetch_add(1, Ordering::Relaxed);
        let found: Vec<SocketAddr> =
            self.records.lock().iter().map(|record| record.parse().unwrap()).collect();
        Box::pin(async move {
            sleep(LOOKUP).await;
            if found.is_empty() { Err(io::Error::other("no server")) } else { Ok(found) }
        })
    }
}

impl Dial for World {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        *self.last_dialed.lock() = address.to_owned();
        Box::pin(async move {
            match address {
                UNRESPONSIVE => std::future::pending().await,
                CLOSED => Err(io::ErrorKind::ConnectionRefused.into()),
                NO_ROUTE => Err(io::ErrorKind::NetworkUnreachable.into()),
                _ => Ok(Box::new(tokio::io::empty()) as Box<dyn Stream>),
            }
        })
    }
}

fn world_with(records: &[&'static str]) -> (Arc<World>, NamedDial) {
    let world = Arc::new(World { records: Mutex::new(records.to_vec()), ..World::default() });
    let dialer =
        NamedDial { names: HostNames::new(world.clone()), plain: world.clone(), exempt: None };
    (world, dialer)
}

fn members() -> [MemberInfo; 1] {
    [MemberInfo { id: 2, address: format!("{NAME} public:1"), role: Role::Voter }]
}

async fn connects_at_once(dialer: &NamedDial) -> bool {
    matches!(timeout(MOMENT, dialer.dial(NAME)).await, Ok(Ok(_)))
}

#[tokio::test(start_paused = true)]
async fn a_member_that_was_never_dialed_is_reached_at_once_also_after_a_move() {
    let (world, dialer) = world_with(&[UNRESPONSIVE]);
    dialer.names.pin_members(&members());
    sleep(10 * UNUSED_MAX).await;
    *world.records.lock() = vec![LIVE];
    sleep(REFRESH_EVERY + 2 * LOOKUP + MOMENT).await;
    assert!(connects_at_once(&dialer).await);
}

#[tokio::test(start_paused = true)]
async fn callers_that_give_up_share_one_lookup_and_its_answer_is_kept() {
    let (world, dialer) = world_with(&[LIVE]);
    for _ in 0..300 {
        assert!(!connects_at_once(&dialer).await);
    }
    assert_eq!(world.lookups.load(Ordering::Relaxed), 1);
    assert!(!dialer.names.failure(NAME).unwrap().has_addresses);
    sleep(LOOKUP / 2).await;
    assert!(connects_at_once(&dialer).await);
    assert_eq!(dialer.names.failure(NAME), None);
}

#[tokio::test(start_paused = true)]
async fn a_failed_lookup_is_reported_and_removes_no_address() {
    let (world, dialer) = world_with(&[LIVE]);
    dialer.names.pin_members(&members());
    sleep(LOOKUP).await;
    world.records.lock().clear();
    sleep(10 * UNUSED_MAX).await;
    assert!(connects_at_once(&dialer).await);
    let failure = dialer.names.failure(NAME).unwrap();
    assert_eq!(failure.to_string(), "cannot resolve db2:9001: no server");
    assert!(failure.has_addresses);
}

#[tokio::test(start_paused = true)]
async fn a_new_address_is_used_one_lookup_after_a_dial() {
    for before in [&[][..], &[UNRESPONSIVE], &[CLOSED], &[ALSO_LIVE]] {
        let (world, dialer) = world_with(before);
        dialer.names.wait_for(&[NAME.to_owned()]).await;
        *world.records.lock() = vec![LIVE];
        connects_at_once(&dialer).await;
        sleep(LOOKUP + MOMENT).await;
        assert!(connects_at_once(&dialer).await);
        assert_eq!(*world.last_dialed.lock(), LIVE);
    }
}

#[tokio::test(start_paused = true)]
async fn all_addresses_of_a_name_are_tried() {
    let (world, dialer) = world_with(&[NO_ROUTE, UNRESPONSIVE, CLOSED, ALSO_LIVE, LIVE]);
    assert!(dialer.dial(NAME).await.is_ok());
    assert!(connects_at_once(&dialer).await, "the unresponsive address comes later now");
    assert_eq!(*world.last_dialed.lock(), ALSO_LIVE);

    dialer.names.mark_not_admitted(NAME);
    assert!(connects_at_once(&dialer).await);
    assert_eq!(*world.last_dialed.lock(), LIVE);
}

/// A refused connection to the leader lets an election begin early.
#[tokio::test(start_paused = true)]
async fn a_missing_route_does_not_hide_a_refusal() {
    for records in [[CLOSED, NO_ROUTE], [NO_ROUTE, CLOSED]] {
        let (_, dialer) = world_with(&records);
        let error = dialer.dial(NAME).await.err().unwrap();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
    }
}

#[tokio::test(start_paused = true)]
async fn other_names_are_limited_and_forgotten_and_crowd_out_no_member() {
    let (_, dialer) = world_with(&[LIVE]);
    for number in 0..2 * NAMES_MAX {
        dialer.names.begin(&format!("joiner{number}:9001"));
    }
    assert_eq!(dialer.names.table.lock().names.len(), NAMES_MAX);
    dialer.names.pin_members(&members());
    assert!(dialer.dial(NAME).await.is_ok());
    sleep(2 * UNUSED_MAX).await;
    assert_eq!(dialer.names.table.lock().names.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn only_host_names_are_looked_up() {
    let (world, dialer) = world_with(&[]);
    for address in [LIVE, "127.0.0.1", "::1", "1", "@node", "/run/node"] {
        assert!(dialer.dial(address).await.is_ok(), "{address}");
    }
    assert_eq!(world.lookups.load(Ordering::Relaxed), 0);
}
