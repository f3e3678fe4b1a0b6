//! The leader's rules for the request Supervise, with a caller that is no supervisor.

use anyhow::{Result, ensure};
use cluster_tests::commands::{at_control, printed, run};
use cluster_tests::{Cluster, PATIENCE};
use quire_client::wire::supervisor::{
    CommitPiece, CommittedVersion, SupervisorAction, SupervisorRequest,
};
use quire_client::{Client, DriverError, SupervisorConnection};
use quire_store::pages::page_hash;

use super::{ALL, stored, supervise};

struct Caller(SupervisorConnection, u64);

impl Caller {
    fn new(client: Client, id: u64) -> Caller {
        Caller(SupervisorConnection::new(client), id)
    }

    async fn ask(
        &mut self,
        action: SupervisorAction,
    ) -> Result<Option<CommittedVersion>, DriverError> {
        let request =
            SupervisorRequest { supervisor: self.1, databases: vec!["shop".into()], action };
        Ok(self.0.send(request, PATIENCE).await?.databases.pop())
    }

    async fn take(&mut self) -> Result<CommittedVersion> {
        Ok(self.ask(SupervisorAction::Take { machine: "a\nb".into() }).await?.unwrap())
    }

    async fn is_refused(&mut self, action: SupervisorAction, words: &str) -> Result<()> {
        let answer = self.ask(action).await;
        ensure!(
            answer.as_ref().is_err_and(|it| it.to_string().contains(words)),
            "{words}: {answer:?}"
        );
        Ok(())
    }
}

fn file_of(cluster: &Cluster) -> Result<Vec<u8>> {
    let path = cluster.scratch("dump.db");
    run(cluster, &["dump", "shop", &path])?;
    let bytes = std::fs::read(&path)?;
    Ok(std::fs::remove_file(path).map(|()| bytes)?)
}

/// Returns the commit that replaces page 2 of `file` with `page`.
fn commit(base: CommittedVersion, file: &[u8], page: &[u8]) -> CommitPiece {
    let digest = base.digest ^ page_hash(2, &file[4096..]) ^ page_hash(2, page);
    let pages = [&2_u32.to_le_bytes(), page].concat().into();
    CommitPiece { base: base.at, page_count: 2, digest, number: 0, is_last: true, pages }
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_pages_are_refused_and_damaged_ones_stop_no_node() -> Result<()> {
    use SupervisorAction::{Commit, Release, Renew};
    let cluster = Cluster::start(3).await?;
    supervise(&cluster)?;
    let file = file_of(&cluster)?;
    let (mut one, mut other) =
        (Caller::new(cluster.client()?, 1), Caller::new(cluster.client()?, 2));
    let base = one.take().await?;
    let good = commit(base, &file, &[0xff; 4096]);

    let record = |number: u32, page: &[u8]| [&number.to_le_bytes(), page].concat().into();
    let mut huge = file[..4096].to_vec();
    huge[28..32].fill(0xff);
    let mut later = base.at;
    later.version += 1;
    for (piece, words) in [
        (CommitPiece { pages: record(0, &[0; 4096]), ..good.clone() }, "no page 0"),
        (CommitPiece { pages: record(2, &[0; 100]), ..good.clone() }, "whole pages"),
        (CommitPiece { pages: record(1, &[0; 4096]), ..good.clone() }, "page size"),
        (CommitPiece { pages: record(u32::MAX, &[0; 4096]), ..good.clone() }, "expected digest"),
        (
            CommitPiece { pages: record(1, &huge), page_count: u32::MAX, ..good.clone() },
            "each added page",
        ),
        (CommitPiece { page_count: 1, ..good.clone() }, "needs page 1"),
        (CommitPiece { pages: record(1, &huge), page_count: 0, ..good.clone() }, "needs page 1"),
        (CommitPiece { digest: 1, ..good.clone() }, "expected digest"),
        (CommitPiece { number: 1, ..good.clone() }, "out of order"),
        (CommitPiece { base: later, ..good.clone() }, "another version"),
    ] {
        one.ask(Renew).await?;
        one.is_refused(Commit(piece), words).await?;
    }
    other.is_refused(Commit(good.clone()), "lost the lease").await?;
    other.is_refused(Renew, "lost the lease").await?;
    other.ask(Release { alert: "not mine".into() }).await?;
    other.is_refused(SupervisorAction::Take { machine: "".into() }, "ab has the lease").await?;
    assert_eq!(one.take().await?, base);

    // A repeat has no second effect, also after the pages have returned to their old content.
    let damaged = one.ask(Commit(good.clone())).await?.unwrap();
    assert_eq!((damaged.at, damaged.digest), (later, good.digest));
    assert_eq!(one.ask(Commit(good.clone())).await?, Some(damaged));
    ensure!(format!("{:?}", stored(&cluster, ALL).await).contains("malformed"));
    let undo = commit(damaged, &[0xff; 8192], &file[4096..]);
    assert_eq!(one.ask(Commit(undo)).await?.unwrap().digest, base.digest);
    one.is_refused(Commit(good), "another version").await?;

    assert_eq!(stored(&cluster, ALL).await?, "");
    run(&cluster, &["digest", "shop"])?;
    run(&cluster, &["health"]).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn each_action_needs_the_role_admin_on_each_database() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    supervise(&cluster)?;
    let control = |words: &str| printed(&at_control(&cluster, words)?);
    let mut clients = Vec::new();
    for user in
        ["root --role admin", "low --role schema --role other=admin", "app --role shop=admin"]
    {
        control(&format!("user add {user}"))?;
        let token = Some(control(&format!("user token {}", &user[..4]))?);
        let options = quire_client::Options { token, ..Default::default() };
        clients.push(Client::new(cluster.addresses(), options)?);
    }
    control("access on")?;

    let (mut low, mut app) =
        (Caller::new(clients[1].clone(), 1), Caller::new(clients[2].clone(), 1));
    app.take().await?;
    for action in [
        SupervisorAction::Take { machine: "".into() },
        SupervisorAction::Renew,
        SupervisorAction::Commit(CommitPiece::default()),
        SupervisorAction::Release { alert: "".into() },
    ] {
        for databases in [vec!["shop".into()], vec!["other".into(), "shop".into()]] {
            let request = SupervisorRequest { supervisor: 1, databases, action: action.clone() };
            let answer = low.0.send(request, PATIENCE).await;
            ensure!(matches!(answer, Err(DriverError::Sqlite { code: 23, .. })), "{answer:?}");
        }
    }
    Ok(())
}
