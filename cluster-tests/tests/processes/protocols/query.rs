//! SQL, keys and files over plain HTTP, as a user of curl meets them.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use cluster_tests::{Cluster, Options, PATIENCE, Shared, wait_for};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::hrana::{closed, kinds, pipeline};
use super::{Http, execute, follower};

pub static OPEN: Shared = Shared::new(|| Options::new(3));

/// Creates a database on the shared cluster. Returns a client of a follower.
pub async fn database(name: &str, schema: &str) -> Result<(std::sync::Arc<Cluster>, Http)> {
    let cluster = OPEN.get().await?;
    let mut http = Http::plain(cluster.address(follower(&cluster).await?));
    http.create(name, schema).await?;
    Ok((cluster, http))
}

pub const MANY: &str =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 50000)";

#[tokio::test(flavor = "multi_thread")]
async fn values_go_in_and_come_out() -> Result<()> {
    let (_cluster, mut http) = database("values", "CREATE TABLE t(v)").await?;
    let line = "POST /db/values/query";
    let values = json!([null, i64::MIN, 0.1, 1e300, "é\"\n\0", { "base64": "AP8=" }]);
    let insert =
        json!({ "sql": "INSERT INTO t VALUES(?), (?), (?), (?), (?), (?)", "args": values });
    let answer = json!({ "columns": [], "rows": [], "changes": 6, "last_insert_rowid": 6 });
    assert_eq!(http.ok(line, insert).await?, answer);
    let rows = http.rows("values", "SELECT v FROM t").await?;
    assert_eq!(
        json!(rows.as_array().context("rows")?.iter().map(|row| &row[0]).collect::<Vec<_>>()),
        values
    );
    let named = json!({ "sql": "SELECT :a, @b, :a", "args": { "a": true, "@b": 2 } });
    assert_eq!(http.ok(line, named).await?["rows"], json!([[1, 2, 1]]));

    let many = format!("{MANY} SELECT i AS id FROM n");
    assert_eq!(http.rows("values", &many).await?[49_999], json!([50_000]));
    let written_first = format!("DELETE FROM t; {many}");
    assert_eq!(http.rows("values", &written_first).await?[49_999], json!([50_000]));
    let lines = Http::plain(&http.address)
        .with("accept", "application/x-ndjson")
        .send(line, many)
        .await?
        .text();
    assert_eq!((lines.lines().count(), lines.lines().last()), (50_000, Some(r#"{"id":50000}"#)));
    // The status 200 is gone when the last row fails. The answer must not look complete.
    let fails_late = format!("{MANY} SELECT iif(i < 50000, i, json('[')) FROM n");
    ensure!(http.send(line, fails_late).await.is_err());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_mistake_has_its_status_and_changes_nothing() -> Result<()> {
    let (_cluster, mut http) =
        database("mistakes", "CREATE TABLE t(n UNIQUE); INSERT INTO t VALUES(1)").await?;
    for (body, status, code) in [
        ("SELEC 1", 400, "SQLITE_ERROR"),
        ("INSERT INTO t VALUES(2); INSERT INTO t VALUES(1)", 409, "SQLITE_CONSTRAINT"),
        ("BEGIN; DELETE FROM t", 400, "SQL_INPUT_ERROR"),
        ("BEGIN; DELETE FROM t; ROLLBACK", 400, "SQL_INPUT_ERROR"),
        ("BEGIN; DELETE FROM t; COMMIT; SELECT 1", 400, "SQL_INPUT_ERROR"),
        ("BEGIN SELECT 1; DELETE FROM t; COMMIT", 400, "SQL_INPUT_ERROR"),
        ("BEGIN; DELETE FROM t; COMMIT SELECT 1", 400, "SQL_INPUT_ERROR"),
        (
            "BEGIN; INSERT INTO t VALUES(2); INSERT INTO t VALUES(1); COMMIT",
            409,
            "SQLITE_CONSTRAINT",
        ),
        ("DELETE FROM t\0 WHERE n = 9", 400, "SQL_INPUT_ERROR"),
        ("DELETE FROM t WHERE n IS NOT ?", 400, "ARGS_INVALID"),
        (r#"{"sql":"DELETE FROM t","args":[1]}"#, 400, "ARGS_INVALID"),
        (r#"{"sql":"SELECT ?","args":[18446744073709551615]}"#, 400, "ARGS_INVALID"),
        (r#"{"query":"DELETE FROM t"}"#, 400, "BAD_REQUEST"),
        (" -- nothing", 400, "SQL_NO_STATEMENT"),
    ] {
        http.send("POST /db/mistakes/query", body).await?.refuses(status, code).context(body)?;
    }
    http.send("POST /db/typo/query", "SELECT 1").await?.refuses(404, "NO_DATABASE")?;
    http.send("POST /db/_quire/query", "SELECT 1").await?.refuses(400, "BAD_REQUEST")?;
    ensure!(http.send("POST /db/v2/pipeline", "").await?.text().contains("must end with a slash"));
    wait_for("the follower's copy", async || {
        Ok(http.rows("mistakes@local", "SELECT * FROM t").await.ok())
    })
    .await?;
    ensure!(matches!(
        http.send("POST /db/mistakes@local/query", "DELETE FROM t").await?.status,
        400 | 403
    ));
    for (name, value, status) in
        [("origin", "https://evil.example", 403), ("host", "evil.example", 421)]
    {
        let mut page = Http::plain(&http.address).with(name, value);
        page.send("POST /db/mistakes/query", "DELETE FROM t").await?.refuses(status, "REFUSED")?;
    }
    assert_eq!(http.rows("mistakes", "SELECT * FROM t").await?, json!([[1]]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_key_runs_once_or_is_refused() -> Result<()> {
    let (_cluster, mut http) = database("keys", "CREATE TABLE t(n)").await?;
    let (line, address) = ("POST /db/keys/query", http.address.clone());
    let send = async |key: &str, sql: &str| {
        Http::plain(&address).with("idempotency-key", key).send(line, sql).await
    };
    let position =
        http.send(line, "SELECT 1").await?.headers["quire-position"].to_str()?.to_owned();
    let (one, two) =
        ("INSERT INTO t VALUES(random()) RETURNING n", "INSERT INTO t VALUES(1); SELECT random()");
    for (key, sql) in [("a".to_owned(), one), ("b".to_owned(), two), (format!("{position}.c"), one)]
    {
        let all = futures::future::try_join_all((0..4).map(|_| send(&key, sql))).await?;
        ensure!(
            all.iter().all(|reply| reply.status == 200 && reply.body == all[0].body),
            "{all:?}"
        );
        for other in ["DELETE FROM t", "DELETE FROM t; DELETE FROM t"] {
            send(&key, other).await?.refuses(422, "KEY_INVALID")?;
        }
    }
    let large = "INSERT INTO t VALUES(1) RETURNING zeroblob(70000)";
    send("d", large).await?.refuses(413, "SQLITE_TOOBIG")?;
    send("d", &format!("SELECT 1; {large}")).await?.refuses(413, "SQLITE_TOOBIG")?;
    send(&format!("{position}999999.e"), one).await?.refuses(410, "KEY_FORGOTTEN")?;

    // 32 MiB of later answers push out the first large ones, but no key.
    let fill = async |n| {
        send(&format!("fill {n}"), "DELETE FROM t WHERE 0; SELECT printf('%.60000c', 'x')").await
    };
    for round in 0..57 {
        futures::future::try_join_all((0..10).map(|n| fill(round * 10 + n))).await?;
    }
    fill(0).await?.refuses(410, "KEY_FORGOTTEN")?;
    assert_eq!(send(&format!("{position}.c"), one).await?.status, 200);
    let later = http.send(line, "SELECT 1").await?.headers["quire-position"].to_str()?.to_owned();
    assert_ne!(later, position);
    let position = later;
    let backup = http.send("GET /db/keys/backup", "").await?.body;
    ensure!(http.send_bytes("PUT /db/keys/backup?replace", backup).await?.status == 200);
    send(&format!("{position}.f"), one).await?.refuses(410, "KEY_FORGOTTEN")?;
    assert_eq!(http.rows("keys", "SELECT count(*) FROM t").await?, json!([[3]]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn files_go_out_and_in_and_damaged_ones_change_nothing() -> Result<()> {
    let fill =
        format!("CREATE TABLE t(n, b); {MANY} INSERT INTO t SELECT i, randomblob(180) FROM n");
    let (cluster, mut http) = database("files", &fill).await?;
    let file = http.send("GET /db/files/file", "").await?;
    let backup = http.send("GET /db/files/backup", "").await?.body;
    let client = cluster.client()?;
    let digest = client.digest("files", false).await?.value();
    assert_eq!(file.headers["quire-digest"], format!("{digest:032x}"));
    let file = file.body;

    // The command and the route read each other's backups.
    let path = cluster.scratch("files.db.zst");
    std::fs::write(&path, &backup)?;
    ensure!(cluster.quire(&["restore", "by-command", &path])?.status.success());
    for (line, body) in [("PUT /db/imported/file", &file), ("PUT /db/restored/backup", &backup)] {
        assert_eq!(
            http.send_bytes(line, body.clone()).await?.json(),
            json!({ "bytes": file.len() })
        );
    }
    for name in ["by-command", "imported", "restored"] {
        assert_eq!(client.digest(name, false).await?.value(), digest, "{name}");
    }

    let flipped =
        |bytes: &[u8], at: usize| [&bytes[..at], &[!bytes[at]], &bytes[at + 1..]].concat();
    for (route, body, words) in [
        ("file", b"not a database".to_vec(), "no SQLite database"),
        ("file", file[..file.len() - 1].to_vec(), "cut short"),
        ("file", flipped(&file, 19), "newer format"),
        ("file", flipped(&file, 4096), "damaged"),
        ("file", backup[..200].to_vec(), "is a backup"),
        ("backup", file[..200].to_vec(), "not a backup"),
        ("backup", backup[..backup.len() - 1].to_vec(), "cut short"),
        ("backup", flipped(&backup, backup.len() - 1000), "damaged in the bytes"),
    ] {
        let reply = http.send_bytes(&format!("PUT /db/files/{route}?replace"), body).await?;
        ensure!(reply.status == 400 && reply.text().contains(words), "{words}: {}", reply.text());
    }
    let reply = http.send_bytes("PUT /db/files/file", file.slice(..4096)).await?;
    ensure!(reply.text().contains("use ?replace"), "{}", reply.text());
    assert_eq!(client.digest("files", false).await?.value(), digest);
    Ok(())
}

/// The node refuses an upload by its first bytes. If it closed the socket then, a client that sends
/// everything before it reads, as Python's does, would see only "broken pipe".
#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_is_still_sending_gets_its_refusal() -> Result<()> {
    const BYTES: usize = 24 << 20;
    let cluster = OPEN.get().await?;
    let mut stream = TcpStream::connect(cluster.address(1)).await?;
    let head = format!(
        "PUT /db/noise/file HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Content-Length: {BYTES}\r\n\r\n"
    );
    stream.write_all(&[head.as_bytes(), &vec![b'x'; BYTES]].concat()).await?;
    let mut answer = String::new();
    timeout(PATIENCE, stream.read_to_string(&mut answer)).await??;
    ensure!(answer.contains("no SQLite database"), "{answer}");
    Ok(())
}

/// The node refuses a request of HTTP/2 before its body has arrived. If it reset the request, curl
/// would show an error of the protocol, and not the reason.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "curl", ignore = "needs curl")]
async fn curl_shows_why_it_is_refused() -> Result<()> {
    let secure = super::Secure::start(cluster_tests::Options::new(1)).await?;
    let url = format!("https://{}/db/shop/query", secure.cluster.address(1));
    for _ in 0..20 {
        let words = ["--noproxy", "*", "--cacert", &secure.file("ca.pem"), &url, "-d", "SELECT 1"];
        let output = Command::new("curl").args(words).output()?;
        ensure!(String::from_utf8_lossy(&output.stdout).contains("UNAUTHORIZED"), "{output:?}");
    }
    std::fs::write(secure.file("zeros"), vec![0; 600_000])?;
    let mut curl = Command::new("curl");
    curl.args(["--noproxy", "*", "--cacert", &secure.file("ca.pem"), "-T", &secure.file("zeros")]);
    let output =
        curl.args(["--oauth2-bearer", &secure.admin, &url.replace("query", "file")]).output()?;
    ensure!(String::from_utf8_lossy(&output.stdout).contains("no SQLite database"), "{output:?}");
    Ok(())
}

/// Python writes a false boolean as `False`. An upload with `?replace=False` must replace nothing.
#[tokio::test(flavor = "multi_thread")]
async fn only_a_clear_yes_replaces_a_database() -> Result<()> {
    let (_cluster, mut http) = database("flags", "CREATE TABLE t(v)").await?;
    for route in ["file", "backup"] {
        let empty = http.send(&format!("GET /db/flags/{route}"), "").await?.body;
        let upload = |value: &str| format!("PUT /db/flags/{route}?replace{value}");
        http.ok("POST /db/flags/query", "INSERT INTO t VALUES(1)").await?;
        for (values, words) in [
            (&["=False", "=no", "=OFF", "=0"][..], "use ?replace"),
            (&["=None", "=", "=&a", "=f", "=2"], "must be true or false"),
            (&["&replace=false"], "both true and false"),
        ] {
            for value in values {
                let reply = http.send_bytes(&upload(value), empty.clone()).await?;
                ensure!(reply.text().contains(words), "{value}: {}", reply.text());
                assert_eq!(http.rows("flags", "SELECT v FROM t").await?, json!([[1]]));
            }
        }
        for value in ["", "=True", "=1", "=yes", "=ON"] {
            http.ok("POST /db/flags/query", "INSERT INTO t VALUES(2)").await?;
            let reply = http.send_bytes(&upload(value), empty.clone()).await?;
            ensure!(reply.status == 200, "{value}: {}", reply.text());
            assert_eq!(http.rows("flags", "SELECT v FROM t").await?, json!([]));
        }
    }
    let is_ready =
        async || Ok((http.send("GET /readyz?leader=False", "").await?.status == 200).then_some(()));
    wait_for("a follower to be ready", is_ready).await?;
    http.send("GET /readyz?leader=maybe", "").await?.refuses(400, "BAD_REQUEST")
}

/// A row is missing from its index. After an import, a query by that index would not find the row.
#[tokio::test(flavor = "multi_thread")]
async fn an_import_compares_indexes_with_their_tables() -> Result<()> {
    let (cluster, dir) = (OPEN.get().await?, tempfile::tempdir()?);
    let mut http = Http::plain(cluster.address(follower(&cluster).await?));
    let path = dir.path().join("indexed.db");
    let edit = |sql| -> Result<bytes::Bytes> {
        rusqlite::Connection::open(&path)?.execute_batch(sql)?;
        Ok(std::fs::read(&path)?.into())
    };
    let wrong = edit(
        "CREATE TABLE t(a, b); CREATE INDEX i ON t(a); INSERT INTO t VALUES(1, 2);
         PRAGMA writable_schema = ON;
         UPDATE sqlite_schema SET sql = 'CREATE INDEX i ON t(b)' WHERE name = 'i'",
    )?;
    let reply = http.send_bytes("PUT /db/indexed/file", wrong.clone()).await?;
    ensure!(reply.status == 400 && reply.text().contains("run REINDEX"), "{reply:?}");
    ensure!(http.send_bytes("PUT /db/unchecked/file?no_check", wrong).await?.status == 200);
    ensure!(http.send_bytes("PUT /db/indexed/file", edit("REINDEX")?).await?.status == 200);
    assert_eq!(http.rows("indexed", "SELECT a FROM t WHERE b = 2").await?, json!([[1]]));
    Ok(())
}

/// A JSON reader keeps only one of two columns with the same name, so the names must differ. Bytes
/// of a text must not become U+FFFD.
#[tokio::test(flavor = "multi_thread")]
async fn no_column_or_byte_is_lost_in_json() -> Result<()> {
    let (_cluster, mut http) = database("whole", "CREATE TABLE t(n)").await?;
    let mut lines = Http::plain(&http.address).with("accept", "application/x-ndjson");
    let row = lines.ok("POST /db/whole/query", "SELECT 1 id, 2 id, 3 id_2, 4 id").await?;
    assert_eq!(row, json!({ "id": 1, "id_3": 2, "id_2": 3, "id_4": 4 }));
    let latin = "SELECT CAST(x'e9' AS TEXT)";
    assert_eq!(http.rows("whole", latin).await?, json!([[{ "base64": "6Q==" }]]));
    let answer = closed(&mut http, "whole", &[execute(latin)]).await?;
    assert_eq!(answer["results"][0]["response"]["result"]["rows"][0][0]["base64"], "6Q==");
    Ok(())
}

/// A pooled connection searches, another one writes, and the first one checks.
#[tokio::test(flavor = "multi_thread")]
async fn a_sound_full_text_table_passes_each_check() -> Result<()> {
    let schema = "CREATE VIRTUAL TABLE f USING fts5(a); INSERT INTO f VALUES('tea')";
    let (_cluster, mut http) = database("searched", schema).await?;
    let checks =
        ["PRAGMA integrity_check", "PRAGMA quick_check", "SELECT * FROM pragma_quick_check"];
    // The second round would find each check in the cache of statements.
    for check in checks.repeat(2) {
        http.rows("searched", "SELECT * FROM f('tea')").await?;
        http.rows("searched", "INSERT INTO f VALUES('more tea')").await?;
        assert_eq!(http.rows("searched", check).await?, json!([["ok"]]), "{check}");
    }
    Ok(())
}

/// Even with the conflict rule FAIL, the statement's first row must not be committed.
#[tokio::test(flavor = "multi_thread")]
async fn a_failed_statement_keeps_no_row() -> Result<()> {
    let (_cluster, mut http) = database("partial", "CREATE TABLE u(n UNIQUE)").await?;
    let (line, mut keyed) = ("POST /db/partial/query", Http::plain(&http.address));
    let raise = "CREATE TRIGGER r BEFORE INSERT ON u WHEN new.n = 2 BEGIN \
        SELECT RAISE(FAIL, 'no'); END";
    for (schema, sql) in [
        ("SELECT 1", "INSERT OR FAIL INTO u VALUES (1), (1)"),
        ("SELECT 1", "INSERT INTO u VALUES (1), (1)"),
        (raise, "WITH w(n) AS (VALUES (1), (2)) INSERT INTO u SELECT n FROM w RETURNING n"),
        (
            "DROP TABLE u; CREATE TABLE u(n UNIQUE ON CONFLICT FAIL)",
            "INSERT INTO u VALUES (3), (3)",
        ),
    ] {
        http.rows("partial", schema).await?;
        keyed.set("idempotency-key", sql);
        http.send(line, sql).await?.refuses(409, "SQLITE_CONSTRAINT")?;
        keyed.send(line, sql).await?.refuses(409, "SQLITE_CONSTRAINT")?;
        assert_eq!(http.rows("partial", "SELECT count(*) FROM u").await?, json!([[0]]), "{sql}");
    }
    keyed.set("idempotency-key", "twice");
    for _ in 0..2 {
        assert_eq!(keyed.ok(line, "INSERT INTO u VALUES (4)").await?["changes"], 1);
    }
    assert_eq!(http.ok(line, "INSERT INTO u VALUES (5)").await?["last_insert_rowid"], 2);
    Ok(())
}

/// `curl -d @FILE` removes the line ends. A comment then hides the WHERE, and all rows would be
/// deleted.
#[tokio::test(flavor = "multi_thread")]
async fn a_comment_that_hides_sql_is_refused() -> Result<()> {
    let (_cluster, http) = database("hidden", "CREATE TABLE t(n); INSERT INTO t VALUES(1)").await?;
    let mut http = http.with("content-type", "application/x-www-form-urlencoded");
    for (body, words) in [
        ("DELETE FROM t -- only one rowWHERE n = 2;", "--data-binary"),
        ("DELETE FROM t -- only one rowwhere n = 2", "--data-binary"),
        ("DELETE FROM t WHERE n > 0 -- oldAND n = 2", "--data-binary"),
        ("DELETE FROM t WHERE n -- old  IN (2)", "--data-binary"),
        ("INSERT INTO t VALUES(4) -- four,(5)", "--data-binary"),
        ("DELETE FROM t; -- refillINSERT INTO t VALUES(5)", "--data-binary"),
        ("DELETE FROM t /* one row\nWHERE n = 2;", "line 1"),
        (r#"{"sql": "DELETE FROM t -- one row\rWHERE n = 2;"}"#, "line 1"),
    ] {
        let reply = http.send("POST /db/hidden/query", body).await?;
        ensure!(reply.status == 400 && reply.text().contains(words), "{body}: {}", reply.text());
    }
    let script = json!({ "type": "sequence", "sql": "DELETE FROM t /* WHERE n = 2;" });
    assert_eq!(kinds(&closed(&mut http, "hidden", &[script]).await?), "error ok");
    for body in ["SELECT n FROM t WHERE '--;' > '' -- all", "SELECT n -- a; b\nFROM t"] {
        assert_eq!(http.rows("hidden", body).await?, json!([[1]]));
    }
    Ok(())
}

/// A PRAGMA or the word `replace` does not make a write of these reads. They must not wait for the
/// write slot, or end the transaction of another client.
#[tokio::test(flavor = "multi_thread")]
async fn several_reads_need_neither_the_write_slot_nor_the_role_write() -> Result<()> {
    let secure = super::Secure::start(Options::new(1)).await?;
    let mut admin = secure.as_admin().await?;
    admin.create("shop", "CREATE TABLE t(v)").await?;
    let mut reader = secure.http(1, &secure.user("reader", json!({ "shop": "read" })).await?)?;
    let begin = ["BEGIN IMMEDIATE", "INSERT INTO t VALUES(1)"].map(execute);
    let baton = pipeline(&mut admin, "shop", &json!(null), &begin).await?.json()["baton"].take();
    for sql in [
        "SELECT 1; WITH w(s) AS (VALUES ('1')) SELECT replace(s, '1', '0') + 0 FROM w",
        "PRAGMA table_info(t); PRAGMA foreign_keys=OFF; PRAGMA user_version",
    ] {
        assert_eq!(admin.rows("shop", sql).await?, json!([[0]]));
        assert_eq!(reader.rows("shop", sql).await?, json!([[0]]));
    }
    let answer = pipeline(&mut admin, "shop", &baton, &[execute("COMMIT")]).await?.json();
    assert_eq!(kinds(&answer), "ok", "{answer}");
    let temporary = "CREATE TEMP TABLE x(a); INSERT INTO x SELECT v FROM t; SELECT count(*) FROM x";
    assert_eq!(reader.rows("shop", temporary).await?, json!([[1]]));
    let write = "SELECT 1; WITH w AS (SELECT 2) INSERT INTO t SELECT * FROM w";
    reader.send("POST /db/shop/query", write).await?.refuses(403, "SQLITE_AUTH")?;
    admin.rows("shop", write).await?;
    admin.rows("shop", "SELECT 1; PRAGMA user_version = 2").await?;
    let stored = "SELECT count(*), user_version FROM t, pragma_user_version";
    assert_eq!(admin.rows("shop", stored).await?, json!([[2, 2]]));
    Ok(())
}

/// nginx speaks HTTP/1.0, where a close ends the answer. Half of a replica's pages must not pass
/// for all.
#[tokio::test(flavor = "multi_thread")]
async fn a_cut_answer_of_http_1_0_ends_with_a_reset() -> Result<()> {
    use std::io::{ErrorKind, Read as _, Write as _};

    let mut cluster = Cluster::start(1).await?;
    let address = cluster.address(1).to_owned();
    let begin = |sql: &str| {
        let mut stream = std::net::TcpStream::connect(&address)?;
        let head = format!("POST /db/main/query HTTP/1.0\r\nContent-Length: {}", sql.len());
        stream.write_all(format!("{head}\r\n\r\n{sql}").as_bytes())?;
        stream.read_exact(&mut [0; 1000])?;
        anyhow::Ok(stream)
    };
    let end = |mut stream: std::net::TcpStream| {
        stream.read_to_end(&mut Vec::new()).map_err(|error| error.kind())
    };

    assert!(end(begin(TOO_LONG_TO_HOLD)?).is_ok_and(|bytes| bytes > 64 << 20));
    let killed = begin("SELECT zeroblob(100000) FROM generate_series(1, 300000)")?;
    cluster.kill(1)?;
    assert_eq!(end(killed), Err(ErrorKind::ConnectionReset));
    Ok(())
}

const TOO_LONG_TO_HOLD: &str = "SELECT zeroblob(100000) FROM generate_series(1, 520)";

/// Under TLS, nginx takes a reset for a normal end.
#[tokio::test(flavor = "multi_thread")]
async fn a_long_answer_of_http_1_0_has_a_length_under_tls() -> Result<()> {
    let secure = super::Secure::start(Options::new(1)).await?;
    // Returns the body, and the number of bytes that it lacks of its length, if it has one.
    let ask = async |sql: &str, form: &str| {
        let mut stream = secure.tls()?.dial(secure.cluster.address(1)).await?;
        let (token, length) = (secure.admin.trim(), sql.len());
        let head = format!(
            "Authorization: Bearer {token}\r\nAccept: application/{form}\r\nContent-Length: {length}"
        );
        let request = format!("POST /db/main/query HTTP/1.0\r\n{head}\r\n\r\n{sql}");
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;

        // nginx ignores how the connection ends.
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer).await;
        let answer = String::from_utf8(answer)?;
        let (head, body) = answer.split_once("\r\n\r\n").context("a head")?;
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let length = length.map(str::parse::<usize>).transpose()?;
        anyhow::Ok((body.to_owned(), length.map(|length| length - body.len())))
    };

    let rows = "FROM generate_series(1, 100000)";
    let (whole, lacking) = ask(&format!("SELECT value {rows}"), "json").await?;
    ensure!(whole.contains("[100000]") && lacking == Some(0), "{lacking:?}");
    let (failed, lacking) =
        ask(&format!("SELECT json(iif(value < 50000, 1, '{{')) {rows}"), "json").await?;
    ensure!(failed.contains("malformed JSON") && lacking == Some(1), "{lacking:?}");

    // What is too long to hold has no length. After a failure, its last line does not parse.
    let (document, _) = ask(TOO_LONG_TO_HOLD, "json").await?;
    ensure!(document.len() > 64 << 20 && document.trim_end().ends_with(":0}"), "{document:.200}");
    let failing = "SELECT zeroblob(100000), json(iif(value < 520, 1, '{')) \
                   FROM generate_series(1, 520)";
    let (lines, _) = ask(failing, "x-ndjson").await?;
    let last = lines.lines().last().context("a line")?;
    ensure!(last.contains("malformed JSON"), "{last:.200}");
    ensure!(serde_json::from_str::<serde_json::Value>(last).is_err(), "{last:.200}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_is_not_taken_for_the_creation_of_a_database() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut http = Http::plain(cluster.address(1));
    http.send("PUT /db/copy", "SQLite format 3\0").await?.refuses(400, "BAD_REQUEST")?;
    assert_eq!(http.ok("PUT /db/copy", "{}").await?["created"], true);
    Ok(())
}
