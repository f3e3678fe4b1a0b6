//! Sign-ups on the `conductor`. A processor refuses a name that is taken, in the transaction of the
//! event. A reactor welcomes each new user afterwards.

mod common;

use std::sync::Arc;

use quire_events::conductor::{
    Codec, Conductor, Db, Listen, Message, Plugins, Reactor, StatelessProcessor, TxReadOnly, TxRw,
    Writer as _,
};
use quire_events::db::{Access, DbError, Statement};
use quire_events::{BoxError, async_trait};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

#[derive(Serialize, Deserialize)]
struct SignedUp {
    name: String,
}

struct UniqueNames;

#[async_trait]
impl StatelessProcessor for UniqueNames {
    async fn process(&self, event: &Message, tx: &mut TxRw<'_>) -> Result<(), BoxError> {
        let Some(SignedUp { name }) = event.get() else { return Ok(()) };
        match tx.run(Statement::new("INSERT INTO member VALUES(?1)").bind(name).into()).await {
            Err(error) if matches!(error.db(), Some(DbError::Duplicate { .. })) => {
                Err(format!("the name {name} is taken").into())
            }
            inserted => Ok(inserted.map(drop)?),
        }
    }
}

/// Holds the version of the last event that it has handled, so that this example can end.
struct Welcome(watch::Sender<u64>);

#[async_trait]
impl Reactor for Welcome {
    fn projection_id(&self) -> i32 {
        1
    }

    async fn react(&self, event: &Message, _: &mut TxReadOnly<'_>) -> Result<(), BoxError> {
        if let Some(SignedUp { name }) = event.get() {
            println!("welcome, {name}");
        }
        self.0.send_replace(event.version);
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let dir = tempfile::tempdir()?;
    let db = common::database(&dir).await?;
    let create = Statement::new("CREATE TABLE IF NOT EXISTS member(name VARCHAR(99) PRIMARY KEY)");
    let mut tx = db.begin(Access::Write).await?;
    tx.run(create).await?;
    tx.commit(Vec::new()).await?;

    let (handled, mut progress) = watch::channel(0);
    let plugins = Plugins {
        stateless: vec![Arc::new(UniqueNames)],
        reactors: vec![Arc::new(Welcome(handled))],
        ..Plugins::default()
    };
    let (log, codec) =
        (Db::open(db).await?, Codec::new("example").register::<SignedUp>("SignedUp"));
    let conductor = Arc::new(Conductor::new(log.clone(), codec, plugins).await?);

    let how = Listen { listener: Some(Arc::new(log)), ..Listen::default() };
    let (stop, listener) = (how.stop.clone(), conductor.clone());
    let listening = tokio::spawn(async move { listener.listen(how, || ()).await });

    for name in ["alice", "bob", "alice"] {
        match conductor.sync_append(&SignedUp { name: name.to_owned() }).await {
            Ok(version) => drop(progress.wait_for(|handled| *handled >= version).await?),
            Err(error) => println!("{error}"),
        }
    }
    stop.cancel();
    Ok(listening.await??)
}

#[test]
fn it_runs() -> Result<(), BoxError> {
    main()
}
