//! Avoids sending one TCP packet for each query of go-dqlite.
//!
//! go-dqlite sends a request as two small packets. If a read then empties the socket, Linux sends a
//! TCP acknowledgement in a separate packet. So the node only *peeks* at such a request
//! (`MSG_PEEK`), which leaves the bytes in the socket. The acknowledgement then travels in the
//! packet of the answer. Later, one read removes the bytes of several requests from the socket.
//!
//! Closing a socket with unread bytes resets the connection. After a reset, go-dqlite repeats the
//! statement. That is harmless only for a statement that reads.
//!
//! *Invariant*: the gateway calls [`Peek::take`] before it runs a request that may write, and
//! before it reads the socket in another way or closes it.

use std::any::Any;
use std::future::poll_fn;
use std::io::{self, ErrorKind};

use rustix::net::{RecvFlags, recv};
use tokio::io::{AsyncReadExt, Interest};
use tokio::net::TcpStream;

use crate::server::net::sockets::WatchedStream;
use quire_client::wire::FrameDecoder;

/// Maximum size of one peek, including earlier requests that are still in the socket. The rest of a
/// longer request is read as usual. More is slower, because each peek copies those requests again.
const BYTES_MAX: usize = 512;

#[derive(Default)]
pub(crate) struct Peek {
    /// Set when the next read should only peek.
    pub is_wanted: bool,
    /// Number of peeked bytes: the decoder has a copy of them, but they are still in the socket.
    bytes: usize,
}

impl Peek {
    /// Adds the next bytes of `stream` to `decoder`, and returns their number: 0 at the end of the
    /// stream. Dropping the future loses no bytes.
    pub(crate) async fn read(
        &mut self,
        stream: &mut WatchedStream,
        decoder: &mut FrameDecoder,
    ) -> io::Result<usize> {
        if let Some(socket) = tcp(stream).filter(|_| self.is_wanted || self.bytes > 0) {
            poll_fn(|context| socket.poll_read_ready(context)).await?;
            if self.bytes > BYTES_MAX / 2 {
                self.consume(stream)?;
            }
            let before = self.bytes;
            if std::mem::take(&mut self.is_wanted) && self.peek(socket, decoder)? {
                return Ok(self.bytes - before);
            }
            self.consume(stream)?;
        }
        stream.read_buf(decoder.space()).await
    }

    /// Copies new bytes to `decoder` and leaves them in the socket. Returns true if there were any.
    fn peek(&mut self, socket: &TcpStream, decoder: &mut FrameDecoder) -> io::Result<bool> {
        let (mut buffer, before) = ([0; BYTES_MAX], self.bytes);
        let peeked = socket.try_io(Interest::READABLE, || {
            (self.bytes, _) = recv(socket, &mut buffer, RecvFlags::PEEK)?;
            // If the peek did not fill the buffer, the socket has no further bytes. `WouldBlock`
            // tells tokio to wait for new bytes before it reports the socket as readable again.
            if self.bytes < BYTES_MAX { Err(ErrorKind::WouldBlock.into()) } else { Ok(()) }
        });
        decoder.space().extend_from_slice(&buffer[before.min(self.bytes)..self.bytes]);
        match peeked {
            Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
            _ => Ok(self.bytes > before),
        }
    }

    /// Takes the peeked bytes from the socket.
    pub(crate) fn consume(&mut self, stream: &WatchedStream) -> io::Result<()> {
        while self.bytes > 0 {
            let socket = tcp(stream).ok_or(ErrorKind::Unsupported)?;
            match recv(socket, &mut [0; BYTES_MAX][..self.bytes], RecvFlags::empty())? {
                (0, _) => return Err(ErrorKind::UnexpectedEof.into()),
                (taken, _) => self.bytes -= taken,
            }
        }
        Ok(())
    }
}

fn tcp(stream: &WatchedStream) -> Option<&TcpStream> {
    let stream: &dyn Any = stream.stream();
    stream.downcast_ref()
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    use super::*;
    use crate::server::Sockets;

    /// The decoder gets each byte once, even if a request comes in pieces or exceeds `BYTES_MAX`.
    #[tokio::test]
    async fn peeked_bytes_stay_in_the_socket_and_are_read_once() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let mut client = TcpStream::connect(listener.local_addr()?).await?;
        let permit = Sockets::new(1, 0).admit(None, false).unwrap();
        let mut stream = WatchedStream::new(Box::new(listener.accept().await?.0), &permit);
        let (mut peek, mut decoder) = (Peek::default(), FrameDecoder::new(1 << 20));
        let mut sent = Vec::new();
        for (fill, bytes) in (1..).zip([8, 40, BYTES_MAX, BYTES_MAX + 1, 1, 3 * BYTES_MAX]) {
            client.write_all(&vec![fill; bytes]).await?;
            sent.resize(sent.len() + bytes, fill);
            peek.is_wanted = true;
            while decoder.buffered_bytes() < sent.len() {
                assert!(peek.read(&mut stream, &mut decoder).await? > 0);
            }
            assert!(fill > 2 || peek.bytes == sent.len());
        }
        drop(client);
        peek.is_wanted = true;
        assert_eq!(peek.read(&mut stream, &mut decoder).await?, 0);
        assert_eq!(decoder.space()[..], sent);
        Ok(())
    }
}
