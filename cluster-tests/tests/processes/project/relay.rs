//! Tests of the relay, which other tests put between nodes to cut, delay or reset connections.

use std::io;
use std::time::Duration;

use cluster_tests::PATIENCE;
use cluster_tests::chaos::relay::{Link, Relay};
use quire::internal::raft::frames::{Hello, ListedRole, PREAMBLE, VERSION};
use quire::internal::raft::high_water::HighWaterMark;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;

/// Starts a relay in front of a server that sends everything back.
async fn echo() -> io::Result<(Relay, String)> {
    let server = TcpListener::bind("127.0.0.1:0").await?;
    let relay = Relay::new(1);
    let address = relay.add(2, &server.local_addr()?.to_string())?;
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = server.accept().await {
            tokio::spawn(async move {
                let (mut read, mut write) = stream.split();
                tokio::io::copy(&mut read, &mut write).await
            });
        }
    });
    Ok((relay, address))
}

/// Dials, sends the hello of node `from`, and reads it back.
async fn dial(address: &str, from: u64) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(address).await?;
    let (standing, high_water_mark) = (ListedRole::Unknown, HighWaterMark::default());
    let hello = Hello {
        version: VERSION,
        cluster: 1,
        from,
        to: 2,
        channel: 1,
        listed_role: standing,
        mark: high_water_mark,
    };
    let mut said = PREAMBLE.to_vec();
    said.extend(hello.encode().to_bytes());
    stream.write_all(&said).await?;
    let mut back = vec![0; said.len()];
    stream.read_exact(&mut back).await?;
    assert_eq!(back, said);
    Ok(stream)
}

async fn echoes(stream: &mut TcpStream, within: Duration) -> io::Result<bool> {
    stream.write_all(b"!").await?;
    Ok(tokio::time::timeout(within, stream.read_u8()).await.is_ok_and(|read| read.is_ok()))
}

#[tokio::test]
async fn what_is_cut_waits_and_goes_on() -> io::Result<()> {
    let (relay, address) = echo().await?;
    let (mut one, mut three) = (dial(&address, 1).await?, dial(&address, 3).await?);
    for (from, to) in [(1, 2), (2, 1)] {
        relay.set(from, to, Link::CUT);
        assert!(!echoes(&mut one, Duration::from_millis(300)).await?);
        assert!(echoes(&mut three, PATIENCE).await?);
        let late = tokio::time::timeout(Duration::from_millis(200), dial(&address, 1)).await;
        assert!(late.is_err());
        relay.heal();
        // Expects two bytes back: the byte that `echoes` sent during the cut, and this one.
        one.write_all(b"!").await?;
        one.read_exact(&mut [0; 2]).await?;
    }
    dial(&address, 1).await?;
    Ok(())
}

#[tokio::test]
async fn a_reset_ends_what_is_open_between_the_two_only() -> io::Result<()> {
    let (relay, address) = echo().await?;
    let (mut one, mut three) = (dial(&address, 1).await?, dial(&address, 3).await?);
    relay.reset(2, 1);
    assert!(one.read_exact(&mut [0]).await.is_err());
    assert!(echoes(&mut three, PATIENCE).await?);
    dial(&address, 1).await?;
    Ok(())
}

#[tokio::test]
async fn slow_links_keep_the_order() -> io::Result<()> {
    let (relay, address) = echo().await?;
    let mut stream = dial(&address, 1).await?;
    let slow = Link {
        latency: Duration::from_millis(20),
        jitter: Duration::from_millis(20),
        stalls: 50,
        ..Link::QUICK
    };
    relay.set_both(1, 2, slow);
    let said: Vec<u8> = (0..200).collect();
    let start = Instant::now();
    let (mut read, mut write) = stream.split();
    let write = async {
        for byte in &said {
            write.write_all(&[*byte]).await?;
            tokio::task::yield_now().await;
        }
        Ok::<_, io::Error>(())
    };
    let mut back = vec![0; said.len()];
    tokio::try_join!(write, read.read_exact(&mut back))?;
    assert_eq!(back, said);
    assert!(start.elapsed() >= Duration::from_millis(40));
    Ok(())
}

#[tokio::test]
async fn a_node_that_is_not_there_is_a_reset() -> io::Result<()> {
    let relay = Relay::new(1);
    let address = relay.add(2, &cluster_tests::free_address().map_err(io::Error::other)?)?;
    assert!(dial(&address, 1).await.is_err());
    Ok(())
}
