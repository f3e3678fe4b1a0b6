//! The crate's drivers for `../commits/count.py`, which describes the lines.

use libsql::{Connection, Result};

use crate::{connect, rows};

pub async fn serve() -> Result<()> {
    let variable = |name| std::env::var(name).expect(name);
    let url = format!("http://{}/db/{}", variable("ADDRESS"), variable("DATABASE"));
    let is_manual = match variable("DRIVER").as_str() {
        "0" => false,
        "1" => true,
        _ => return Ok(()),
    };
    let mut db = connect(&url, "").await?;
    if is_manual {
        println!("driver libsql/connection concurrent manual");
    } else {
        println!("driver libsql/transaction concurrent");
    }

    // The runtime goes on while this task waits, so the client sees which connections have closed.
    let read_line = || tokio::task::spawn_blocking(|| std::io::stdin().lines().next());
    while let Some(line) = read_line().await.expect("the reader") {
        let line = line.expect("a line");
        let result = match line.split('\t').collect::<Vec<_>>()[..] {
            ["run", query, insert] if is_manual => run_by_hand(&db, query, insert).await,
            ["run", query, insert] => run(&db, query, insert).await,
            ["execute", sql] | [sql @ ("commit" | "rollback")] => {
                db.execute(sql, ()).await.map(drop)
            }
            ["reset"] => connect(&url, "").await.map(|new| db = new),
            _ => panic!("{line} is no command"),
        };
        match result {
            Ok(()) => println!("answer ok"),
            Err(error) => println!("answer error {}", error.to_string().replace('\n', " ")),
        }
    }
    Ok(())
}

async fn run(db: &Connection, query: &str, insert: &str) -> Result<()> {
    let tx = db.transaction().await?;
    rows(&tx, query, ()).await?;
    tx.execute(insert, ()).await?;
    tx.commit().await
}

async fn run_by_hand(db: &Connection, query: &str, insert: &str) -> Result<()> {
    db.execute("BEGIN", ()).await?;
    rows(db, query, ()).await?;
    db.execute(insert, ()).await?;
    db.execute("COMMIT", ()).await.map(drop)
}
