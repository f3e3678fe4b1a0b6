//! A tool sends a one-shot OFF, and rebuilds a table on later streams. The child rows must stay,
//! with any name for the copy, and although another instance of the application sends ON.

use anyhow::{Context as _, Result, ensure};
use cluster_tests::Options;
use serde_json::{Value, json};

use super::{ALL, CHILDREN, Caller, FAMILY, OFF, ON, Secure};
use super::{database, execute, follower, kinds, pipeline};

const CREATE: &str = "CREATE TABLE IF NOT EXISTS main.\"Any name\"(id INTEGER PRIMARY KEY)";
const COPY: &str = "INSERT INTO [any name] SELECT id FROM parent";
const DROP: &str = "DROP TABLE parent";
const RENAME: &str = "ALTER TABLE [any name] RENAME TO parent";

#[tokio::test(flavor = "multi_thread")]
async fn a_rebuild_keeps_the_children_on_each_transport() -> Result<()> {
    let (cluster, mut http) = database("any-copy", FAMILY).await?;
    for mut caller in Caller::each(&cluster, "any-copy", &ALL).await? {
        for sql in [OFF, CREATE, COPY, ON, DROP, RENAME, ON] {
            caller.run(sql).await?;
        }
        assert_eq!(http.rows("any-copy", CHILDREN).await?, json!([[2]]), "{:?}", caller.transport);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_one_shot_on_ends_the_off_unless_a_new_table_has_its_first_name() -> Result<()> {
    let (_cluster, mut http) = database("first-names", FAMILY).await?;
    let own_on = format!("{ON}; {DROP}");
    let own_off = format!("{OFF}; {CREATE}");
    let used_off = format!("{OFF}; {CREATE}; {COPY}");
    let closed_off = format!("{OFF}; {CREATE}; {COPY}; {ON}");
    let filled = "INSERT INTO [any name] VALUES (1), (2)";
    let (own_off, own_copy) = (format!("{own_off}; {filled}"), format!("{COPY} WHERE id > 1"));
    // The child rows that are left, or `None` if the last request is refused.
    let cases: &[(&[&str], Option<i64>)] = &[
        (&[OFF, DROP], Some(2)),
        (&[OFF, CREATE, COPY, ON, ON, DROP], Some(2)),
        (&[&own_off, ON, DROP], Some(2)),
        (&[&used_off, DROP], Some(2)),
        (&[OFF, CREATE, COPY, ON, DROP, RENAME, CREATE, COPY, DROP], Some(2)),
        (&[OFF, CREATE, ON, "DELETE FROM parent WHERE id = 1", &own_copy, DROP], Some(1)),
        (&[OFF, CREATE, &own_on], Some(0)),
        (&[OFF, ON, DROP], None),
        (&[&closed_off, DROP], None),
        (&[CREATE, OFF, CREATE, ON, DROP], None),
        (&[OFF, CREATE, "ALTER TABLE [any name] RENAME TO other", ON, DROP], None),
        (&[OFF, CREATE, COPY, ON, DROP, RENAME, ON, DROP], None),
        (&[OFF, CREATE, COPY, DROP, RENAME, ON, CREATE, DROP], None),
    ];
    for (at, (requests, children)) in cases.iter().enumerate() {
        let name = format!("first-names-{at}");
        http.create(&name, FAMILY).await?;
        let (last, earlier) = requests.split_last().context("a request")?;
        for sql in earlier {
            http.rows(&name, sql).await.with_context(|| format!("{requests:?}"))?;
        }
        let dropped = http.rows(&name, last).await;
        assert_eq!(dropped.is_ok(), children.is_some(), "{requests:?}: {dropped:?}");
        let left = json!([[children.unwrap_or(2)]]);
        assert_eq!(http.rows(&name, CHILDREN).await?, left, "{requests:?}");
    }
    Ok(())
}

/// The ON comes while only the tool's transaction can see the copy.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_counts_before_its_commit() -> Result<()> {
    let (_cluster, mut http) = database("open-copy", FAMILY).await?;
    for rest in [[DROP, RENAME, "COMMIT"], ["COMMIT", DROP, RENAME]] {
        http.rows("open-copy", OFF).await?;
        let start = ["BEGIN", CREATE, COPY].map(execute);
        let open = pipeline(&mut http, "open-copy", &Value::Null, &start).await?.json();
        http.rows("open-copy", ON).await?;
        let end =
            pipeline(&mut http, "open-copy", &open["baton"], &rest.map(execute)).await?.json();
        ensure!(kinds(&end) == "ok ok ok", "{end}");
        assert_eq!(http.rows("open-copy", CHILDREN).await?, json!([[2]]), "{rest:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rebuild_outlives_its_leader_and_binds_only_its_user() -> Result<()> {
    let mut secure = Secure::start(Options::new(3)).await?;
    secure.as_admin().await?.create("shop", FAMILY).await?;
    let tool = secure.user("tool", json!({ "shop": "schema" })).await?;
    let other = secure.user("other", json!({ "shop": "schema" })).await?;
    let survivor = follower(&secure.cluster).await?;
    let mut tool = secure.http(survivor, &tool)?;
    let mut other = secure.http(survivor, &other)?;
    for sql in [OFF, CREATE, COPY] {
        tool.rows("shop", sql).await?;
    }

    let leader = secure.cluster.wait_for_leader().await?;
    secure.cluster.kill(leader)?;
    secure.cluster.wait_for_leader().await?;
    for sql in [CHILDREN, ON, DROP, RENAME, CREATE] {
        tool.rows("shop", sql).await?;
    }
    assert_eq!(tool.rows("shop", CHILDREN).await?, json!([[2]]));
    tool.rows("shop", COPY).await?;
    ensure!(other.rows("shop", DROP).await.is_err());
    assert_eq!(tool.rows("shop", CHILDREN).await?, json!([[2]]));
    Ok(())
}
