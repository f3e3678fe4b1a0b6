//! Lists of databases have pages.

use anyhow::Result;
use cluster_tests::commands::{refused_to_begin, run};
use cluster_tests::{Cluster, Options};
use serde_json::json;

use super::{names, on_each};
use crate::protocols::{Http, Secure};

#[tokio::test(flavor = "multi_thread")]
async fn pages_have_each_database_once() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client()?;
    let tenants = names(300);
    for name in tenants.iter().map(String::as_str).chain(["t", "t-1", "u_1", "T_1"]) {
        client.create_database(name).await?;
    }
    on_each(&client, &["t_0001"], "CREATE TABLE t(n)").await?;
    let mut http = Http::plain(cluster.address(1));

    for limit in [7, 100, 300, 301] {
        let mut found = Vec::new();
        let mut after = json!("");
        while let Some(last) = after.as_str() {
            let mut page =
                http.ok(&format!("GET /db?prefix=t_&limit={limit}&after={last}"), "").await?;
            found.extend(serde_json::from_value::<Vec<String>>(page["databases"].take())?);
            after = page["next"].take();
        }
        assert_eq!(found, tenants, "limit {limit}");
    }

    let page = http.ok("GET /db?after=t_0000&limit=1", "").await?;
    let id = client.digest("t_0001", false).await?.database;
    let details = json!([{
        "name": "t_0001", "id": id, "version": 1, "pages": 2, "bytes": 8192, "import": null,
        "is_unwritten": false,
    }]);
    assert_eq!((&page["details"], &page["room"]), (&details, &json!(1000 - 304)));
    let whole = http.ok("GET /db", "").await?;
    assert_eq!(whole.as_object().map(|it| it.len()), Some(1), "without options, as in 0.15");
    assert_eq!(whole["databases"].as_array().map(Vec::len), Some(304));
    for wrong in ["limit=0", "limit=10001", "limit=x", "limit=", "prefix=t_*"] {
        http.send(&format!("GET /db?{wrong}"), "").await?.refuses(400, "BAD_REQUEST")?;
    }

    let listed = run(&cluster, &["database", "list", "t_*", "--mode", "csv"])?;
    assert_eq!(listed.lines().take(3).collect::<Vec<_>>()[1..], ["t_0000,0,0", "t_0001,1,2"]);
    assert_eq!(listed.lines().count(), 301);
    refused_to_begin(&cluster.quire(&["database", "list", "t*"])?, &["as in 't_*'"])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_counts_only_what_the_caller_may_read() -> Result<()> {
    let secure = Secure::start(Options::new(1)).await?;
    let mut admin = secure.as_admin().await?;
    for name in ["a", "b", "t_1", "t_2", "t_3", "u", "v"] {
        admin.ok(&format!("PUT /db/{name}"), "").await?;
    }
    let token = secure.user("app", json!({ "t_*": "read", "v": "write" })).await?;
    let mut app = secure.http(1, &token)?;

    let page = app.ok("GET /db?limit=2", "").await?;
    assert_eq!((&page["databases"], &page["room"]), (&json!(["t_1", "t_2"]), &json!(null)));
    let caller = app.ok("GET /caller?after=t_2&limit=5", "").await?;
    assert_eq!(caller["roles"], json!({ "t_3": "read", "v": "write" }));
    assert_eq!(caller["next"], json!(null));
    Ok(())
}
