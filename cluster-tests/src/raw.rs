//! A low-level client that sends and reads frames on one socket, and never retries. A test controls
//! each byte and its timing, and can send what no correct client sends.
//!
//! *Invariant*: every wait for the server ends after [`PATIENCE`].

use std::net::Ipv4Addr;

use anyhow::{Context, Result, bail};
use bytes::BytesMut;
use quire_client::wire::{
    Frame, FrameDecoder, Handshake, Params, Request, Response, RowStep, RowsDecoder, RowsEnd, Value,
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use crate::PATIENCE;

/// Size limit of a frame from the server.
const FRAME_BYTES_MAX: usize = 256 << 20;

pub struct Raw<S = TcpStream> {
    stream: S,
    decoder: FrameDecoder,
}

/// A whole answer: one message, or the rows of all its Rows messages.
#[derive(Clone, Debug, PartialEq)]
pub enum RawResponse {
    /// One message other than Rows.
    Message(Response),
    /// All rows, and the number of messages that carried them.
    Rows(Vec<Vec<Value>>, usize),
}

impl RawResponse {
    /// Returns the code and text of a Failure.
    pub fn failure(&self) -> Option<(u64, String)> {
        match self {
            RawResponse::Message(Response::Failure { code, message }) => {
                Some((*code, message.to_string()))
            }
            _ => None,
        }
    }

    /// Returns the integer in the first column of the first row.
    pub fn integer(&self) -> Option<i64> {
        match self {
            RawResponse::Rows(rows, _) => match rows.first()?.first()? {
                Value::Integer(integer) => Some(*integer),
                _ => None,
            },
            RawResponse::Message(_) => None,
        }
    }
}

impl Raw {
    /// Connects without sending anything.
    pub async fn dial(address: &str) -> Result<Raw> {
        let stream = timeout(PATIENCE, TcpStream::connect(address)).await??;
        stream.set_nodelay(true)?;
        Ok(Raw { stream, decoder: FrameDecoder::new(FRAME_BYTES_MAX) })
    }

    /// Like [`Raw::connect`], but connects from the address `source` of this machine.
    pub async fn connect_from(source: Ipv4Addr, address: &str) -> Result<Raw> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((source, 0).into())?;
        let stream = timeout(PATIENCE, socket.connect(address.parse()?)).await??;
        stream.set_nodelay(true)?;
        Raw::greet(stream).await
    }

    /// Connects and sends the handshake that selects the current client protocol.
    pub async fn connect(address: &str) -> Result<Raw> {
        Raw::greet(Raw::dial(address).await?.stream).await
    }

    /// Connects and opens a database.
    pub async fn open(address: &str, database: &str) -> Result<Raw> {
        let mut raw = Raw::connect(address).await?;
        match raw.ask(&open(database)).await? {
            RawResponse::Message(Response::Db { .. }) => Ok(raw),
            other => bail!("{address} did not open {database}: {other:?}"),
        }
    }

    /// Closes the connection when an answer has arrived, without reading it.
    pub async fn close_when_readable(self) -> Result<()> {
        timeout(PATIENCE, self.stream.peek(&mut [0])).await??;
        Ok(())
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Raw<S> {
    /// Sends the handshake that selects the current client protocol.
    pub async fn greet(stream: S) -> Result<Raw<S>> {
        let mut raw = Raw { stream, decoder: FrameDecoder::new(FRAME_BYTES_MAX) };
        raw.send_bytes(&Handshake::Current.bytes()).await?;
        Ok(raw)
    }

    pub async fn send_bytes(&mut self, bytes: &[u8]) -> Result<()> {
        timeout(PATIENCE, self.stream.write_all(bytes)).await.context("the socket is full")??;
        Ok(())
    }

    /// Sends requests in one write, without waiting for answers.
    pub async fn send(&mut self, requests: &[Request]) -> Result<()> {
        let mut out = BytesMut::new();
        for request in requests {
            request.encode(&mut out)?;
        }
        self.send_bytes(&out).await
    }

    /// Returns the next frame, or `None` when the server has closed the connection.
    pub async fn frame(&mut self) -> Result<Option<Frame>> {
        loop {
            if let Some(frame) = self.decoder.next_frame()? {
                return Ok(Some(frame));
            }
            let read = timeout(PATIENCE, self.stream.read_buf(self.decoder.space())).await;
            match read.context("no answer in time")? {
                Ok(0) | Err(_) => return Ok(None),
                Ok(_) => {}
            }
        }
    }

    pub async fn response(&mut self) -> Result<Response> {
        let frame = self.frame().await?.context("the server closed the connection")?;
        Ok(Response::decode(&frame)?)
    }

    /// Reads the next whole answer.
    pub async fn answer(&mut self) -> Result<RawResponse> {
        let mut rows = Vec::new();
        for messages in 1.. {
            let body = match self.response().await? {
                Response::Rows(body) => body,
                other => return Ok(RawResponse::Message(other)),
            };
            if add_rows(&body, &mut rows)? == RowsEnd::Done {
                return Ok(RawResponse::Rows(rows, messages));
            }
        }
        bail!("an answer without an end")
    }

    /// Sends a request and reads its whole answer.
    pub async fn ask(&mut self, request: &Request) -> Result<RawResponse> {
        self.send(std::slice::from_ref(request)).await?;
        self.answer().await
    }

    /// Runs statements that return no rows.
    pub async fn exec(&mut self, sql: &str) -> Result<RawResponse> {
        self.ask(&exec_sql(sql)).await
    }

    /// Runs statements that must succeed. Returns the last insert id and the affected row count.
    pub async fn run(&mut self, sql: &str) -> Result<(i64, u64)> {
        match self.exec(sql).await? {
            RawResponse::Message(Response::Result { last_insert_id, rows_affected }) => {
                Ok((last_insert_id, rows_affected))
            }
            other => bail!("{sql}: {other:?}"),
        }
    }

    pub async fn query(&mut self, sql: &str) -> Result<RawResponse> {
        self.ask(&query_sql(sql)).await
    }

    /// Returns the integer that a query yields.
    pub async fn integer(&mut self, sql: &str) -> Result<i64> {
        let said = self.query(sql).await?;
        said.integer().with_context(|| format!("{sql}: {said:?}"))
    }

    /// Returns true when the server closes the connection without another frame.
    pub async fn is_closed(&mut self) -> Result<bool> {
        Ok(self.frame().await?.is_none())
    }

    /// Waits for the end of the connection. Returns true if the server reset the connection, and
    /// false if it closed the connection normally.
    pub async fn is_reset(&mut self) -> Result<bool> {
        Ok(timeout(PATIENCE, self.stream.read_to_end(&mut Vec::new())).await?.is_err())
    }

    /// Closes the sending direction only.
    pub async fn finish_sending(&mut self) -> Result<()> {
        Ok(self.stream.shutdown().await?)
    }
}

/// Adds the rows of a Rows message to `rows`, and returns how the message ends.
pub fn add_rows(body: &[u8], rows: &mut Vec<Vec<Value>>) -> Result<RowsEnd> {
    let mut decoder = RowsDecoder::new(body)?;
    let mut row = Vec::new();
    loop {
        match decoder.next_row(&mut row)? {
            RowStep::Row => rows.push(row.iter().map(|value| value.to_value()).collect()),
            RowStep::End(end) => return Ok(end),
        }
    }
}

pub fn open(database: &str) -> Request {
    Request::Open { name: database.into(), flags: 0, vfs: "volatile".into() }
}

pub fn exec_sql(sql: &str) -> Request {
    Request::ExecSql { database: 0, sql: sql.into(), params: Params::new([]) }
}

pub fn query_sql(sql: &str) -> Request {
    Request::QuerySql { database: 0, sql: sql.into(), params: Params::new([]) }
}

pub const INTERRUPT: Request = Request::Interrupt { database: 0 };
