//! Plug-ins that write their calls into a journal. A test can make a call fail or wait.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use anyhow::Result;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quire_events::backoff::Backoff;
use quire_events::clock::ManualClock;
use quire_events::conductor::{
    ApplyError, Codec, Commit, Conductor, Db, Error, Event, Listen, Message, Plugins, Reactor,
    Reader as _, StatefulProcessor, StatelessProcessor, TxReadOnly, TxRw, Writer as _,
};
use quire_events::db::Database;
use quire_events::{BoxError, async_trait};
use serde::{Deserialize, Serialize};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

/// The event of most tests.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Note(pub String);

pub fn note(text: &str) -> Note {
    Note(text.to_owned())
}

pub fn codec() -> Codec {
    Codec::new("abc123").register::<Note>("Note")
}

pub fn event(text: &str) -> Event {
    Event::new("Note", format!("{text:?}"))
}

/// Returns the text of a call's error.
#[track_caller]
pub fn refusal<T, E: ToString>(result: Result<T, E>) -> String {
    result.err().expect("the call must fail").to_string()
}

/// Appends one event without plug-ins.
pub async fn append_at(db: &Db, assumed: u64, event: Event) -> Result<u64, Error> {
    db.tx_rw(|tx| tx.append_event(assumed, event.clone())).await
}

/// Appends a note for each word, without plug-ins.
pub async fn fill(db: &Db, words: &str) -> Result<(), Error> {
    db.tx_rw(|tx| {
        Box::pin(async move {
            let mut version = tx.read_system_version().await?;
            for word in words.split(' ') {
                version = tx.append_event(version, event(word)).await?;
            }
            Ok(())
        })
    })
    .await
}

pub async fn projection(db: &Db, id: i32) -> Result<Option<u64>, Error> {
    db.tx_read_only(|tx| tx.read_projection_version(id)).await
}

/// Starts an instance with a clock that stands still. So no lease expires on a slow machine.
pub async fn start(db: Arc<dyn Database>, mut plugins: Plugins) -> Result<Arc<Conductor>> {
    plugins.reactor_lease.clock = Arc::new(ManualClock::new(SystemTime::UNIX_EPOCH));
    Ok(Conductor::new(Db::open(db).await?, codec(), plugins).await?.into())
}

pub type Task<T> = JoinHandle<Result<T, Error>>;

/// Calls `listen` in a task, and waits until it listens.
pub async fn listen(conductor: &Arc<Conductor>, how: Listen) -> Result<Task<()>> {
    let (conductor, (ready, is_ready)) = (conductor.clone(), oneshot::channel());
    let on_listening = || ready.send(()).unwrap();
    let task = tokio::spawn(async move { conductor.listen(how, on_listening).await });
    is_ready.await?;
    Ok(task)
}

/// Returns settings with the database's listener and no poller.
pub fn notified(conductor: &Conductor) -> Listen {
    Listen { listener: Some(Arc::new(conductor.db().clone())), ..Listen::default() }
}

/// Returns settings with a poller and no listener, and the function that causes a poll.
pub fn polled() -> (Listen, impl Fn()) {
    let (sender, ticks) = futures::channel::mpsc::unbounded();
    let how = Listen { poller: Some(Box::pin(ticks)), ..Listen::default() };
    (how, move || sender.unbounded_send(()).unwrap())
}

type Action = BoxFuture<'static, Result<(), BoxError>>;

/// The calls of all probes. `s applies a@3` means that `s` got the note `a` with version 3.
#[derive(Clone, Default)]
pub struct Journal {
    lines: watch::Sender<Vec<String>>,
    actions: Arc<Mutex<BTreeMap<String, Action>>>,
}

impl Journal {
    /// Makes a probe for each word. Its first letter is its kind: `p` is a stateless processor, `s`
    /// a stateful one, and `r` a reactor. The reactors' ids count from 1.
    pub fn plugins(&self, names: &'static str) -> Plugins {
        let mut plugins = Plugins::default();
        for name in names.split(' ') {
            let id = i32::try_from(plugins.reactors.len()).unwrap() + 1;
            let probe = Arc::new(Probe { id, ..self.probe(name) });
            match &name[..1] {
                "p" => plugins.stateless.push(probe),
                "s" => plugins.stateful.push(probe),
                _ => plugins.reactors.push(probe),
            }
        }
        plugins
    }

    pub fn probe(&self, name: &'static str) -> Probe {
        Probe { name, id: 1, version: AtomicU64::new(0), journal: self.clone() }
    }

    /// Runs `action` in the next call with this line. Its error becomes the call's error.
    pub fn once(&self, line: &str, action: Action) {
        self.actions.lock().insert(line.to_owned(), action);
    }

    pub fn fail(&self, line: &str) {
        self.once(line, Box::pin(async { Err("no".into()) }));
    }

    /// Makes the next call with this line wait until the result is dropped.
    pub fn hold(&self, line: &str) -> oneshot::Sender<()> {
        let (held, released) = oneshot::channel();
        self.once(line, Box::pin(async { released.await.or(Ok(())) }));
        held
    }

    /// Lets another writer append the note `foreign` during the next call with this line.
    pub fn interfere(&self, line: &str, db: &Db) {
        let db = db.clone();
        self.once(line, Box::pin(async move { Ok(fill(&db, "foreign").await?) }));
    }

    /// Waits until the journal has this line.
    pub async fn wait(&self, line: &str) {
        let mut lines = self.lines.subscribe();
        lines.wait_for(|lines| lines.iter().any(|it| it == line)).await.unwrap();
    }

    /// Returns the lines that contain `word`, and clears the journal.
    pub fn take(&self, word: &str) -> Vec<String> {
        self.lines.send_replace(Vec::new()).into_iter().filter(|it| it.contains(word)).collect()
    }

    async fn write(&self, line: String) -> Result<(), BoxError> {
        let action = self.actions.lock().remove(&line);
        self.lines.send_modify(|lines| lines.push(line));
        match action {
            Some(action) => action.await,
            None => Ok(()),
        }
    }
}

pub struct Probe {
    name: &'static str,
    id: i32,
    pub version: AtomicU64,
    journal: Journal,
}

impl Probe {
    fn line(&self, verb: &str, event: &Message) -> String {
        format!("{} {verb} {}@{}", self.name, event.get::<Note>().unwrap().0, event.version)
    }
}

fn short_backoff() -> Backoff {
    Backoff::new(Duration::from_millis(1), Duration::from_millis(2), 2.0, 0.0).unwrap()
}

#[async_trait]
impl StatelessProcessor for Probe {
    async fn process(&self, event: &Message, _: &mut TxRw<'_>) -> Result<(), BoxError> {
        self.journal.write(self.line("judges", event)).await
    }
}

#[async_trait]
impl StatefulProcessor for Probe {
    async fn apply<'a>(&'a self, assumed: u64, event: &Message) -> Result<Commit<'a>, ApplyError> {
        assert_eq!(event.version, assumed + 1);
        self.journal.write(self.line("applies", event)).await?;
        if assumed != self.version.load(Ordering::SeqCst) {
            return Err(ApplyError::OutOfSync);
        }
        let line = self.line("commits", event);
        Ok(Box::pin(async move {
            self.journal.write(line).await?;
            self.version.store(assumed + 1, Ordering::SeqCst);
            Ok(())
        }))
    }

    async fn version(&self) -> Result<u64, BoxError> {
        let version = self.version.load(Ordering::SeqCst);
        self.journal.write(format!("{} is at {version}", self.name)).await.map(|()| version)
    }

    fn backoff(&self) -> Backoff {
        short_backoff()
    }
}

#[async_trait]
impl Reactor for Probe {
    fn projection_id(&self) -> i32 {
        self.id
    }

    async fn react(&self, event: &Message, tx: &mut TxReadOnly<'_>) -> Result<(), BoxError> {
        assert!(tx.read_system_version().await? >= event.version);
        self.journal.write(self.line("handles", event)).await
    }

    fn backoff(&self) -> Backoff {
        short_backoff()
    }
}
