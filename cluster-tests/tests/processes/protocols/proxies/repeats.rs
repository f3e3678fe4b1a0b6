//! No proxy repeats a write whose answer is lost, or calls it 503. The members are imitations,
//! which count the requests for `/lost` and close their connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Result, bail, ensure};
use cluster_tests::wait_for;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::{Program, Proxy};

struct Members {
    are_ready: bool,
    stored: AtomicUsize,
}

impl Members {
    async fn serve(self: Arc<Members>, listener: TcpListener) {
        while let Ok((stream, _)) = listener.accept().await {
            let members = self.clone();
            let service = service_fn(move |request| members.clone().answer(request));
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    }

    async fn answer(self: Arc<Members>, request: Request<Incoming>) -> Result<Response<String>> {
        let (head, body) = request.into_parts();
        body.collect().await?;
        let status = match head.uri.path() {
            "/lost" => {
                self.stored.fetch_add(1, Ordering::SeqCst);
                bail!("the answer is lost");
            }
            "/readyz" if !self.are_ready => 503,
            _ => 200,
        };
        Ok(Response::builder().status(status).body("member".to_owned())?)
    }
}

async fn lose_answers(program: Program, are_ready: bool) -> Result<()> {
    let members = Arc::new(Members { are_ready, stored: AtomicUsize::new(0) });
    let mut tasks = JoinSet::new();
    let mut addresses = Vec::new();
    for _ in 0..3 {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        addresses.push(listener.local_addr()?.to_string());
        tasks.spawn(members.clone().serve(listener));
    }
    let proxy = Proxy::before_plain(program, &addresses).await?;
    wait_for("a member", async || Ok(proxy.http().ok("GET /console", "").await.ok())).await?;

    for method in ["POST", "PUT", "DELETE"] {
        for header in ["x-no-key", "idempotency-key"] {
            for body in ["", "{}"] {
                // Proxies repeat more readily on a connection that they have used before.
                let mut http = proxy.http().with(header, "1");
                for _ in addresses.iter().filter(|_| are_ready) {
                    http.ok(&format!("{method} /answered"), body).await?;
                }

                // A closed connection would not do: curl and browsers then repeat the write.
                let reply = http.send(&format!("{method} /lost"), body).await;
                let status = reply.ok().map(|reply| reply.status);
                let stored = members.stored.swap(0, Ordering::SeqCst);
                ensure!(
                    matches!((status, stored), (Some(502), 1) | (Some(503), 0)),
                    "{program:?}, {method} {header} {body}: {status:?}, stored {stored} times"
                );
            }
        }
    }

    // These need no leader.
    for line in ["GET /console", "POST /db/shop@local/query"] {
        assert_eq!(proxy.http().send(line, "").await?.text(), "member", "{program:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_write_whose_answer_is_lost_is_sent_once() -> Result<()> {
    for program in Program::ALL {
        for are_ready in [true, false] {
            lose_answers(program, are_ready).await?;
        }
    }
    Ok(())
}
