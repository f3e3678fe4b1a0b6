use anyhow::{Context, Result, bail};
use axum::{Json, Router, extract::State, http::StatusCode, routing::post};
use quire::client::{Database, DriverError, Options};
use quire::node::{Config, Node};
use quire::schema::{Migrations, Module, embed_migrations};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

static MIGRATIONS: Migrations = embed_migrations!("$CARGO_MANIFEST_DIR/migrations");

#[tokio::main]
async fn main() -> Result<()> {
    run(MIGRATIONS.module("app")?).await
}

pub async fn run(updates: Module) -> Result<()> {
    tracing_subscriber::fmt().init();
    let mut terminate = signal(SignalKind::terminate())?;
    let config = Config::load(None, std::env::vars(), &[])?;
    let node = Node::start_with_schema(config, updates).await?;
    let ended = tokio::select! {
        ended = serve(&node) => ended,
        _ = terminate.recv() => Ok(()),
    };
    node.stop().await;
    ended
}

async fn serve(node: &Node) -> Result<()> {
    let http = std::env::var("HTTP").context("set HTTP to an address")?;
    node.wait_ready().await?;
    let notes = node.client(Options { request_ids: true, ..Options::default() }).database("main");
    let routes = Router::new().route("/notes", post(add).get(list)).with_state(notes);
    let listener = TcpListener::bind(http).await?;
    tokio::select! {
        ended = axum::serve(listener, routes) => Ok(ended?),
        why = node.wait_fatal() => bail!(why),
    }
}

type Answer<T> = Result<T, (StatusCode, String)>;

async fn add(State(notes): State<Database>, text: String) -> Answer<()> {
    notes.execute("INSERT INTO note(text) VALUES (?)", (text,)).await.map(drop).map_err(failed)
}

async fn list(State(notes): State<Database>) -> Answer<Json<Vec<String>>> {
    notes.query_as("SELECT text FROM note ORDER BY id", ()).await.map(Json).map_err(failed)
}

fn failed(error: DriverError) -> (StatusCode, String) {
    (StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
}
