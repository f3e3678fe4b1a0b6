//! A small client for HTTP/1.1 in plain text, with one request at a time.

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use super::Result;

/// Limit of a line, and of a piece of a body.
const PIECE_BYTES_MAX: usize = 1 << 20;

pub(super) struct Connection {
    stream: BufReader<TcpStream>,
    /// Length of the present answer's body. `None` if it comes in chunks.
    length: Option<usize>,
}

impl Connection {
    pub(super) async fn open(address: &str) -> Result<Connection> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Connection { stream: BufReader::new(stream), length: None })
    }

    /// Sends a request, and returns the body of its answer. Each header ends with CRLF.
    pub(super) async fn post(&mut self, path: &str, headers: &str, body: &str) -> Result<Vec<u8>> {
        self.send("POST", path, headers, body).await?;
        self.read_body().await
    }

    /// Sends a request, and reads the head of its answer. Fails unless the status is 200.
    pub(super) async fn send(
        &mut self,
        method: &str,
        path: &str,
        headers: &str,
        body: &str,
    ) -> Result<()> {
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: localhost\r\n\
             Content-Length: {}\r\n{headers}\r\n{body}",
            body.len()
        );
        self.stream.write_all(request.as_bytes()).await?;
        let status = self.read_line().await?;
        self.length = None;
        loop {
            let line = self.read_line().await?;
            let Some((name, value)) = line.split_once(':') else { break };
            if name.eq_ignore_ascii_case("content-length") {
                self.length = Some(value.trim().parse()?);
            }
        }
        if !status.starts_with("HTTP/1.1 200") {
            let why = String::from_utf8(self.read_body().await?)?;
            return Err(format!("{method} {path}: {}: {why}", status.trim()).into());
        }
        Ok(())
    }

    async fn read_body(&mut self) -> Result<Vec<u8>> {
        let mut body = Vec::new();
        while self.read_piece(&mut body).await? {}
        Ok(body)
    }

    /// Appends the next piece of the body. Returns false if the body has ended.
    pub(super) async fn read_piece(&mut self, body: &mut Vec<u8>) -> Result<bool> {
        let length = match self.length {
            Some(length) => length,
            None => usize::from_str_radix(self.read_line().await?.trim(), 16)?,
        };
        if length > PIECE_BYTES_MAX {
            return Err(format!("an answer has {length} bytes").into());
        }
        let start = body.len();
        body.resize(start + length, 0);
        self.stream.read_exact(&mut body[start..]).await?;
        if self.length.is_some() {
            return Ok(false);
        }
        self.read_line().await?;
        Ok(length > 0)
    }

    async fn read_line(&mut self) -> Result<String> {
        let mut line = String::new();
        if (&mut self.stream).take(PIECE_BYTES_MAX as u64).read_line(&mut line).await? == 0 {
            return Err("the node has closed the connection".into());
        }
        Ok(line)
    }
}
