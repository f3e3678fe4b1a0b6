//! Deployments that go backwards, and updates that old builds can live with.

use std::sync::Arc;

use parking_lot::Mutex;
use quire_schema::{
    BasicApiExtensions, Builder, Database, Error, Local, Module, NodeStatus, Registration,
    SchemaProvider, StandardSchema, Status, Update,
};

use super::support::{Fixed, boom, builder, dir, execute, module, select, tables};

const READY: Result<Status, Error> = Ok(Status::Ready);

/// Returns a module with one update for each letter. A `c` is a compatible one.
fn updates(name: &str, letters: &str) -> Module {
    let mut module = module(name, letters.len() as u64);
    for (at, _) in letters.match_indices('c') {
        module = module.with_compatible(&format!("{name}/{:04}.sql", at + 1)).unwrap();
    }
    module
}

fn build(letters: &str) -> Builder {
    builder().module(updates("app", letters))
}

fn extended(letters: &str) -> Builder {
    build(letters).api_extensions(Arc::new(BasicApiExtensions(2)))
}

struct Shared(Arc<dyn Database>);

impl Shared {
    fn empty() -> Shared {
        Shared(Arc::new(Local::in_memory().unwrap()))
    }

    /// Returns a database on which the nodes 1 to 3 run a build with one update.
    async fn of_three() -> Shared {
        let shared = Shared::empty();
        for id in 1..=3 {
            assert_eq!(shared.start(id, build("u")).await, READY);
        }
        shared
    }

    async fn start(&self, id: u64, build: Builder) -> Result<Status, Error> {
        let own = Registration { id, name: format!("n{id}"), address: format!("a{id}") };
        build.registration(own).database(self.0.clone()).build().ensure_schema("", dir()).await
    }

    async fn applied(&self) -> usize {
        tables(&*self.0).await.iter().filter(|name| name.starts_with("app_")).count()
    }
}

#[tokio::test]
async fn nodes_go_back_in_any_order_after_a_failed_update() {
    for order in [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]] {
        let shared = Shared::of_three().await;
        let mut bad = updates("app", "u");
        bad.add(boom());
        for id in 1..=3 {
            assert_eq!(shared.start(id, builder().module(bad.clone())).await.is_err(), id == 3);
        }
        for id in order {
            assert_eq!(shared.start(id, build("u")).await, READY);
        }
        assert_eq!(select(&*shared.0, "SELECT DISTINCT schema FROM nodes").await, ["3"]);
    }
}

#[tokio::test]
async fn extensions_are_taken_back_node_by_node() {
    let shared = Shared::of_three().await;
    for id in 1..=3 {
        shared.start(id, extended("u")).await.unwrap();
    }
    for id in 1..=3 {
        assert_eq!(shared.start(id, build("u")).await, READY);
        assert_eq!(select(&*shared.0, "SELECT min(api_extensions) FROM nodes").await, ["1"]);
    }
}

/// The rows of an abandoned release refuse the next one, but only until their own nodes have it.
#[tokio::test]
async fn the_rows_of_an_abandoned_release_block_nothing_for_ever() {
    let higher: fn() -> Builder = || build("uuu");
    for (abandoned, error) in [(higher, Error::NodeBehind), (|| extended("u"), Error::Inconsistent)]
    {
        let shared = Shared::of_three().await;
        for id in [1, 2] {
            shared.start(id, abandoned()).await.unwrap();
        }
        assert_eq!(shared.start(1, build("uu")).await, Err(error));
        for id in [2, 3] {
            shared.start(id, build("uu")).await.unwrap();
        }
        assert_eq!(shared.start(1, build("uu")).await, READY);
        assert_eq!(shared.applied().await, 2);
    }
}

#[tokio::test]
async fn old_and_new_builds_serve_beside_compatible_updates() {
    let shared = Shared::of_three().await;
    assert_eq!(shared.start(1, build("uc")).await, READY);
    assert_eq!(shared.start(2, build("ucc")).await, READY);
    assert_eq!(shared.applied().await, 3);
    let mut tx = shared.0.begin().await.unwrap();
    let statuses = quire_schema::nodes::statuses(&mut *tx, 0, Default::default()).await.unwrap();
    assert!(statuses.iter().all(|(_, status)| *status == NodeStatus::Online), "{statuses:?}");
    tx.rollback().await.unwrap();

    // The releases are rolled back after their migration, and an old build joins.
    for id in 1..=4 {
        assert_eq!(shared.start(id, build("u")).await, READY);
    }
    assert_eq!(shared.start(1, build("")).await, Err(Error::NodeBehind));
    assert_eq!(shared.start(1, build("uccu")).await, Ok(Status::Waiting(3)));

    let mut other = updates("app", "u");
    other.add(Update::sql("other", "CREATE TABLE other(x)"));
    let refused = shared.start(2, builder().module(other)).await;
    assert!(matches!(refused, Err(Error::UpdateEdited { .. })), "{refused:?}");
}

#[tokio::test]
async fn any_other_release_waits() {
    for release in [build("uu"), build("ucu"), build("uuc"), extended("uc")] {
        let shared = Shared::of_three().await;
        assert_eq!(shared.start(1, release).await, Ok(Status::Waiting(2)));
        assert_eq!(shared.applied().await, 1);
    }
}

/// A later build can neither add a mark nor take one away.
#[tokio::test]
async fn only_the_applying_build_marks_an_update() {
    for (applying, later, is_marked) in [("uu", "uc", false), ("uc", "uu", true)] {
        let shared = Shared::empty();
        for letters in ["u", applying, later] {
            assert_eq!(shared.start(1, build(letters)).await, READY);
        }
        assert_eq!(shared.start(1, build("u")).await.is_ok(), is_marked);
    }
}

/// The totals are equal, but the build lacks one update, and brings another.
#[tokio::test]
async fn marks_count_for_each_module_and_for_functions() {
    let shared = Shared::of_three().await;
    let mut search = Module::new("search");
    search.add(Update::function("fill", |_| Box::pin(async { Ok(()) })));
    let with_search = build("u").module(search.with_compatible("fill").unwrap());
    assert_eq!(shared.start(1, with_search).await, READY);
    assert_eq!(shared.start(2, build("uc")).await, READY);
    assert_eq!(shared.applied().await, 2);
    assert_eq!(select(&*shared.0, "SELECT count(*) FROM nodes").await, ["3"]);
}

/// An earlier release clears `pending` whenever it passes the gate. It could not start again after
/// an early migration, so there is none.
#[tokio::test]
async fn a_node_that_knows_no_marks_is_waited_for() {
    let shared = Shared::of_three().await;
    execute(&*shared.0, "UPDATE quire_nodes SET pending = 0 WHERE id = 3").await;
    assert_eq!(shared.start(1, build("uc")).await, Ok(Status::Waiting(2)));
    assert_eq!(shared.start(3, build("u")).await, READY);
    assert_eq!(shared.start(1, build("uc")).await, READY);
}

#[tokio::test]
async fn the_stored_sample_of_marks_opens() {
    let shared = Shared::empty();
    execute(&*shared.0, include_str!("../../../cluster-tests/data/gate-tables-3.sql")).await;
    assert_eq!(shared.start(1, build("u")).await, READY);
    assert_eq!(shared.start(1, build("ucc")).await, READY, "node 2 knows marks");
    assert_eq!(shared.applied().await, 3);
}

#[test]
fn the_file_compatible_names_updates() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["0001_a.sql", "0002_b.sql", "notes"] {
        std::fs::write(dir.path().join(name), "").unwrap();
    }
    let read = |list: &str| {
        std::fs::write(dir.path().join("compatible"), list).unwrap();
        let module = Module::read("app", dir.path()).map_err(|error| error.to_string())?;
        Ok::<Vec<bool>, String>(module.updates().iter().map(Update::is_compatible).collect())
    };
    assert_eq!(read("\u{feff}# A new table.\r\n\r\n 0002_b.sql \r\n"), Ok(vec![false, true]));
    assert!(read("0002_c.sql").unwrap_err().contains("line 1 names \"0002_c.sql\""));
    assert!(read("notes").unwrap_err().contains("no update named \"notes\""));
}

/// Each callback of the application runs, and its error takes the migration back.
#[tokio::test]
async fn the_applications_callbacks_run() {
    let all = ["check", "hook", "finish"];
    for failing in 0..=all.len() {
        let shared = Shared::of_three().await;
        let called = Arc::new(Mutex::new(Vec::new()));
        let [check, hook, finish] = [0, 1, 2].map(|at| {
            let called = called.clone();
            move || {
                called.lock().push(all[at]);
                std::future::ready(if at == failing { Err(Error::other("no")) } else { Ok(()) })
            }
        });
        let mut schema = StandardSchema.schema().unwrap();
        schema.check(Arc::new(move |_, _| Box::pin(check())));
        schema.hook(Arc::new(move |_, _| Box::pin(hook())));
        schema.finish(Arc::new(move |_, _| Box::pin(finish())));

        let started = shared.start(1, build("uc").schema_provider(Arc::new(Fixed(schema)))).await;
        assert_eq!(*called.lock(), all[..=failing.min(2)]);
        assert_eq!(started.is_ok(), failing == all.len());
        assert_eq!(shared.applied().await, 1 + usize::from(started.is_ok()));
    }
}
