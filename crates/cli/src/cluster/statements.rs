//! `quire statements`: where the time of a database's clients goes.

use anyhow::Result;
use clap::Args;
use comfy_table::{Cell, CellAlignment, ColumnConstraint, Table, Width};

use crate::api::answers::{StatementList, StatementTotals};
use crate::data::database::ClusterArgs;
use crate::output::escape::one_line;
use crate::output::table::with_header;
use crate::process::{note, say, say_json};
use quire_base::DatabaseName;

/// The table wraps a statement at this width.
const STATEMENT_WIDTH: u16 = 60;

#[derive(Clone, Debug, Args)]
pub struct StatementsArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Name of the database
    #[arg(value_parser = DatabaseName::new)]
    database: DatabaseName,
    /// Show this many statements, first those that have taken the most time
    #[arg(long, value_name = "COUNT", default_value_t = 20)]
    limit: usize,
    /// Print JSON, one object on a line
    #[arg(long)]
    json: bool,
    /// Let the leader forget its figures for this database
    #[arg(long, conflicts_with_all = ["limit", "json"])]
    reset: bool,
}

pub(crate) async fn run(args: &StatementsArgs) -> Result<()> {
    let api = args.cluster.api();
    let database = &args.database;
    let path = format!("/db/{database}/statements");
    if args.reset {
        api.delete(&path).await?;
        say(format_args!("{database}: the leader counts from zero"));
        return Ok(());
    }

    let StatementList { statements, .. } = api.get_as(&path).await?;
    let (shown, others) = statements.split_at(args.limit.min(statements.len()));
    if args.json {
        say_json(shown)?;
    } else if statements.is_empty() {
        say(format_args!("{database}: the leader has counted no statements"));
    } else {
        say(table(shown));
    }
    if !others.is_empty() {
        note(format_args!("note: --limit {} shows all statements", statements.len()));
    }
    Ok(())
}

fn table(statements: &[StatementTotals]) -> Table {
    let mut table = with_header([
        "statement",
        "calls",
        "total\nms",
        "mean\nms",
        "rows\nreturned",
        "rows\nchanged",
        "full\nscans",
        "slot\nwaits",
        "slot\nms",
        "conflicts",
        "errors",
    ]);
    for totals in statements {
        let ms = totals.time.as_secs_f64() * 1000.0;
        let figures = [
            totals.calls.to_string(),
            format!("{ms:.1}"),
            format!("{:.2}", ms / totals.calls as f64),
            totals.rows_returned.to_string(),
            totals.rows_changed.to_string(),
            totals.full_scans.to_string(),
            totals.slot_waits.to_string(),
            format!("{:.1}", totals.slot_wait.as_secs_f64() * 1000.0),
            totals.conflicts.to_string(),
            totals.errors.to_string(),
        ];
        let figures = figures.map(|text| Cell::new(text).set_alignment(CellAlignment::Right));
        table.add_row(std::iter::once(Cell::new(one_line(&totals.statement))).chain(figures));
    }
    table.set_constraints([ColumnConstraint::UpperBoundary(Width::Fixed(STATEMENT_WIDTH))]);
    table
}
