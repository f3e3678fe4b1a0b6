//! A bank on `persistence`. Accounts are aggregates, and a transfer is a process.
//!
//! Each step takes a message from the queue, and commits its removal together with all its effects.
//! So after a crash at any moment, the next run goes on, and no money is lost or doubled.

mod common;

use std::time::SystemTime;

use quire_events::BoxError;
use quire_events::persistence::{
    Batch, DataStore, Envelope, Identity, Operation, Packet, Provider as _, QueueMessage,
    SqlProvider,
};
use serde::{Deserialize, Serialize};

const APP: &str = "bank";

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Message {
    /// Command for a process.
    Transfer {
        from: String,
        to: String,
        cents: i64,
    },
    /// Command for an account. `transfer` is the process that waits for the answer.
    Book {
        account: String,
        cents: i64,
        transfer: Option<String>,
    },
    /// Events of an account.
    Booked {
        cents: i64,
        transfer: Option<String>,
    },
    Declined {
        cents: i64,
        transfer: Option<String>,
    },
}

impl Message {
    fn wrap(&self) -> Envelope {
        let name = match self {
            Message::Transfer { .. } => "Transfer",
            Message::Book { .. } => "Book",
            Message::Booked { .. } => "Booked",
            Message::Declined { .. } => "Declined",
        };
        common::envelope(APP, name, self)
    }

    /// Wraps a message that an instance of a handler sends because of `cause`.
    fn wrap_from(&self, handler: &str, instance: &str, cause: &Envelope) -> Envelope {
        Envelope {
            causation_id: cause.message_id.clone(),
            correlation_id: cause.correlation_id.clone(),
            source_handler: Identity::new(handler, handler),
            source_instance_id: instance.to_owned(),
            ..self.wrap()
        }
    }
}

fn enqueue(envelope: Envelope) -> Operation {
    Operation::save_message(QueueMessage::new(envelope, SystemTime::now()))
}

/// Computes an account's state from its events.
async fn balance(store: &dyn DataStore, account: &str) -> Result<i64, BoxError> {
    let (mut events, mut balance) =
        (store.load_events_by_source("account", account, None).await?, 0);
    while let Some(event) = events.next().await? {
        if let Message::Booked { cents, .. } = serde_json::from_slice(&event.envelope.data)? {
            balance += cents;
        }
    }
    Ok(balance)
}

/// Returns the effects of one message.
async fn handle(store: &dyn DataStore, cause: &Envelope) -> Result<Vec<Operation>, BoxError> {
    let message: Message = serde_json::from_slice(&cause.data)?;
    println!("{message:?}");
    Ok(match message {
        // The aggregate. Its revision makes the batch fail if the account has changed meanwhile.
        Message::Book { account, cents, transfer } => {
            let mut meta_data = store.load_aggregate_meta_data("account", &account).await?;
            let event = match balance(store, &account).await? + cents {
                0.. => Message::Booked { cents, transfer },
                _ => Message::Declined { cents, transfer },
            };
            let event = event.wrap_from("account", &account, cause);
            meta_data.last_event_id = event.message_id.clone();
            let save = Operation::save_event(event.clone());
            vec![Operation::save_aggregate(meta_data), save, enqueue(event)]
        }
        // The process begins: it remembers the receiver, and asks for the money.
        Message::Transfer { from, to, cents } => {
            let id = cause.message_id[..8].to_owned();
            let mut process = store.load_process_instance("transfer", &id).await?;
            process.packet = Packet { media_type: "text/plain".to_owned(), data: to.into() };
            let debit = Message::Book { account: from, cents: -cents, transfer: Some(id.clone()) };
            vec![Operation::save_process(process), enqueue(debit.wrap_from("transfer", &id, cause))]
        }
        // The process ends: it passes the money on, or there is none.
        Message::Booked { cents, transfer: Some(id) } => {
            let process = store.load_process_instance("transfer", &id).await?;
            let account = String::from_utf8(process.packet.data.to_vec())?;
            let credit = Message::Book { account, cents: -cents, transfer: None };
            let credit = enqueue(credit.wrap_from("transfer", &id, cause));
            vec![Operation::remove_process(process), credit]
        }
        Message::Declined { transfer: Some(id), .. } => {
            vec![Operation::remove_process(store.load_process_instance("transfer", &id).await?)]
        }
        Message::Booked { .. } | Message::Declined { .. } => Vec::new(),
    })
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let dir = tempfile::tempdir()?;
    let store = SqlProvider::new(common::database(&dir).await?).open(APP).await?;

    let transfer = |cents| Message::Transfer { from: "alice".into(), to: "bob".into(), cents };
    let deposit = Message::Book { account: "alice".into(), cents: 100, transfer: None };
    let commands = [deposit, transfer(70), transfer(70)];
    store.persist(commands.iter().map(|command| enqueue(command.wrap())).collect()).await?;

    while let Some(message) = store.load_queue_messages(1).await?.pop() {
        let mut effects = handle(&*store, &message.envelope).await?;
        effects.push(Operation::remove_message(message));
        store.persist(Batch(effects)).await?;
    }
    let (alice, bob) = (balance(&*store, "alice").await?, balance(&*store, "bob").await?);
    println!("alice has {alice}, bob has {bob}");
    assert_eq!((alice + bob) % 100, 0, "only deposits make money");
    Ok(store.close().await?)
}

#[test]
fn it_runs() -> Result<(), BoxError> {
    main()
}
