//! The signals and events that ask a process to stop.

use std::os::fd::AsFd;

use anyhow::anyhow;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::signal::unix::{Signal, SignalKind};

use crate::process::CommandError;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopRequest {
    Signal(&'static str),
    /// The parent process ended or closed the pipe. Its other nodes are stopping as well.
    ParentEnded,
}

impl std::fmt::Display for StopRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            StopRequest::Signal(name) => name,
            StopRequest::ParentEnded => "the parent process ended",
        })
    }
}

pub struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
    parent: Option<pipe::Receiver>,
}

impl StopSignals {
    /// Handles SIGTERM, SIGINT and, with `parent_pipe`, the end of standard input.
    pub fn listen(parent_pipe: bool) -> Result<StopSignals, CommandError> {
        let parent = if parent_pipe {
            let no_pipe = |error: std::io::Error| {
                CommandError::Usage(format!(
                    "--parent-pipe: standard input is not a pipe ({error})"
                ))
            };
            let stdin = std::io::stdin().as_fd().try_clone_to_owned().map_err(no_pipe)?;
            Some(pipe::Receiver::from_owned_fd(stdin).map_err(no_pipe)?)
        } else {
            None
        };
        Ok(StopSignals {
            terminate: listen_for(SignalKind::terminate())?,
            interrupt: listen_for(SignalKind::interrupt())?,
            parent,
        })
    }

    pub async fn requested(&mut self) -> StopRequest {
        let parent = async {
            match &mut self.parent {
                Some(pipe) => end_of(pipe).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.terminate.recv() => StopRequest::Signal("SIGTERM"),
            _ = self.interrupt.recv() => StopRequest::Signal("SIGINT"),
            () = parent => StopRequest::ParentEnded,
        }
    }

    pub async fn second_signal(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => (),
            _ = self.interrupt.recv() => (),
        }
    }
}

pub fn listen_for(kind: SignalKind) -> Result<Signal, CommandError> {
    crate::signals::listen(kind)
        .map_err(|error| CommandError::from(anyhow!("cannot wait for signals: {error}")))
}

async fn end_of(pipe: &mut pipe::Receiver) {
    let mut ignored = [0_u8; 64];
    while let Ok(1..) = pipe.read(&mut ignored).await {}
}
