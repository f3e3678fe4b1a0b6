//! A request by HTTP has a slip, and so asks for something else than its author meant. It must be
//! refused, because some of these would drop a database.

use anyhow::{Context, Result};
use cluster_tests::Cluster;
use serde_json::json;

use super::Http;

#[tokio::test(flavor = "multi_thread")]
async fn a_request_with_a_slip_changes_nothing() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let mut http = Http::plain(cluster.address(1));
    http.create("archive", "CREATE TABLE t AS SELECT 7").await?;

    for address in cluster.addresses() {
        for (request, body, code) in [
            ("DELETE /db/archive", r#"{"dry_run":true}"#, "BAD_REQUEST"),
            ("DELETE /archives", r#"{"except":["archive"]}"#, "BAD_REQUEST"),
            ("POST /archives", r#"{"destination":"/backups"}"#, "BAD_REQUEST"),
            ("PUT /db/archive/replicas", r#"{"enabled":false}"#, "BAD_REQUEST"),
            ("DELETE /db/archive/checkpoints/mail", r#"{"part":"a"}"#, "BAD_REQUEST"),
            ("DELETE /db/archive?table=t", "", "BAD_REQUEST"),
            ("POST /db/archive/archive?keep=7d", "", "BAD_REQUEST"),
            ("PUT /db/archive/backup?replace&into=copy", "", "BAD_REQUEST"),
            ("GET /db/archive/file?as_of=1", "", "BAD_REQUEST"),
            ("POST /db/archive/query?as-of=1", "SELECT 1", "BAD_REQUEST"),
            ("POST /users/ann/tokens?authorization=read-only", "", "BAD_REQUEST"),
            ("POST /users/ann/tokens?expiration=1d", "", "BAD_REQUEST"),
            ("PUT /db/archive/replicas?enabled=false", "", "BAD_REQUEST"),
            ("DELETE /db/archive/replicas?enabled=true", "", "BAD_REQUEST"),
            ("PUT /db/archive/replicas", "off", "BAD_REQUEST"),
            ("DELETE /db/archive", r#"{"name":"other"}"#, "BAD_REQUEST"),
            ("DELETE /db//archive", "", "BAD_REQUEST"),
            ("PUT /db//concurrent", "", "BAD_REQUEST"),
            ("DELETE /users//tokens", "", "BAD_REQUEST"),
            ("DELETE /db/archive@local", "", "SQLITE_READONLY"),
            ("PUT /db/archive@local/file?replace", "", "SQLITE_READONLY"),
        ] {
            Http::plain(&address).send(request, body).await?.refuses(400, code).context(request)?;
        }
    }
    assert_eq!(http.rows("archive", "SELECT * FROM t").await?, json!([[7]]));

    // A spare slash and an empty object have only one meaning.
    http.ok("PUT /db//shop/", "").await?;
    http.ok("DELETE /db/archive", "{}").await?;
    assert_eq!(http.ok("GET /db", "").await?["databases"], json!(["shop"]));
    Ok(())
}
