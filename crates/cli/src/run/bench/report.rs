//! Formats the results of `quire bench` as a table or JSON, and implements `--check`.
//!
//! `--check` divides the cluster's rate by a reference rate, such as the rate of a local SQLite
//! file. `THRESHOLDS` lists the checked cases, each with the minimum for that ratio.
//!
//! *Invariant*: `--check` fails if a rate that is needed for a ratio was not measured.

use comfy_table::{Cell, CellAlignment};
use serde::Serialize;

use crate::output::table::with_header;
use quire_base::ReadLevel;

use super::measure::Figures;
use super::workload::{Case, Workload};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Measurement {
    pub case: Case,
    pub cluster: Figures,
    /// Rate and latencies of the same case on the local SQLite file, if it was measured there.
    pub local: Option<Figures>,
    /// Number of failed operations in all rounds.
    pub errors: u64,
}

impl Measurement {
    fn ratio(&self) -> Option<f64> {
        Some(self.cluster.rate_per_s / self.local?.rate_per_s)
    }
}

#[derive(Default, Serialize)]
struct ResultLine<'a> {
    workload: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    read: Option<&'a str>,
    clients: usize,
    rate_per_s: f64,
    p50_us: f64,
    p99_us: f64,
    local_rate_per_s: Option<f64>,
    ratio_to_local: Option<f64>,
    errors: u64,
    retries_per_operation: f64,
}

pub(crate) fn json(outcomes: &[Measurement], disk: Figures) -> anyhow::Result<Vec<String>> {
    let disk = ResultLine {
        workload: "fdatasync".to_owned(),
        clients: 1,
        rate_per_s: tenth(disk.rate_per_s),
        p50_us: tenth(disk.p50_us),
        p99_us: tenth(disk.p99_us),
        ..ResultLine::default()
    };
    let line = |outcome: &Measurement| ResultLine {
        workload: outcome.case.workload.name(),
        read: outcome.case.level.map(ReadLevel::name),
        clients: outcome.case.clients,
        rate_per_s: tenth(outcome.cluster.rate_per_s),
        p50_us: tenth(outcome.cluster.p50_us),
        p99_us: tenth(outcome.cluster.p99_us),
        local_rate_per_s: outcome.local.map(|local| tenth(local.rate_per_s)),
        ratio_to_local: outcome.ratio().map(|ratio| (ratio * 1000.0).round() / 1000.0),
        errors: outcome.errors,
        retries_per_operation: (outcome.cluster.retries_per_operation * 1000.0).round() / 1000.0,
    };
    let lines = std::iter::once(disk).chain(outcomes.iter().map(line));
    lines.map(|line| Ok(serde_json::to_string(&line)?)).collect()
}

fn tenth(value: f64) -> f64 {
    (value * 10.0).round() / 10.0
}

pub(crate) fn table(outcomes: &[Measurement], disk: Figures) -> String {
    let titles = [
        "workload",
        "clients",
        "per second",
        "p50",
        "p99",
        "local per second",
        "ratio",
        "errors",
        "retries",
    ];
    let mut table = with_header(titles);
    for outcome in outcomes {
        let workload = outcome.case.label();
        let dash = || "-".to_owned();
        let cells = [
            outcome.case.clients.to_string(),
            format!("{:.0}", outcome.cluster.rate_per_s),
            time(outcome.cluster.p50_us),
            time(outcome.cluster.p99_us),
            outcome.local.map_or_else(dash, |local| format!("{:.0}", local.rate_per_s)),
            outcome.ratio().map_or_else(dash, |ratio| format!("{ratio:.2}")),
            if outcome.errors == 0 { dash() } else { outcome.errors.to_string() },
            format!("{:.0}%", outcome.cluster.retries_per_operation * 100.0),
        ];
        let right = |text: String| Cell::new(text).set_alignment(CellAlignment::Right);
        table.add_row(std::iter::once(Cell::new(workload)).chain(cells.into_iter().map(right)));
    }
    format!(
        "{table}\nlocal: one SQLite file, WAL, synchronous=FULL, as many threads sharing one \
         connection\nfdatasync of 4 KiB: p50 {}, p99 {}",
        time(disk.p50_us),
        time(disk.p99_us)
    )
}

fn time(us: f64) -> String {
    match us {
        us if us < 1000.0 => format!("{us:.0} us"),
        us if us < 1_000_000.0 => format!("{:.1} ms", us / 1000.0),
        us => format!("{:.1} s", us / 1_000_000.0),
    }
}

/// Reference rate with which `--check` compares the cluster's rate.
#[derive(Clone, Copy, Debug)]
enum ReferenceRate {
    /// Rate of the same load on the local file.
    Local,
    /// Rate of empty requests from the same number of clients.
    Ping,
}

/// Each checked case, its reference, and the minimum of the ratio.
const THRESHOLDS: [(Case, ReferenceRate, f64); 3] = [
    (Case { clients: 64, ..INSERT }, ReferenceRate::Local, 0.5),
    (INSERT, ReferenceRate::Local, 0.2),
    (SELECT, ReferenceRate::Ping, 0.5),
];

const INSERT: Case = Case { workload: Workload::Insert, level: None, clients: 1 };
const SELECT: Case = Case { workload: Workload::Select, level: Some(ReadLevel::Lease), clients: 8 };
const PING: Case = Case { workload: Workload::Ping, level: None, clients: 8 };

/// Lists the cases that `--check` must measure: the cases of `THRESHOLDS`, and `PING` as a
/// reference.
pub(crate) fn checked_cases() -> Vec<Case> {
    THRESHOLDS.iter().map(|(case, ..)| *case).chain([PING]).collect()
}

/// Compares `outcomes` with the minimum ratios in `THRESHOLDS`. Returns a line of text for each
/// minimum, and true if every minimum is reached.
pub(crate) fn check(outcomes: &[Measurement]) -> (Vec<String>, bool) {
    let mut lines = Vec::new();
    let mut passed = true;
    for (case, baseline, least) in THRESHOLDS {
        let find = |case: Case| outcomes.iter().find(|outcome| outcome.case == case);
        let (ratio, to) = match baseline {
            ReferenceRate::Local => (find(case).and_then(Measurement::ratio), "local SQLite"),
            ReferenceRate::Ping => {
                let ping = find(Case { clients: case.clients, ..PING });
                let both = find(case).zip(ping);
                (both.map(|(o, ping)| o.cluster.rate_per_s / ping.cluster.rate_per_s), "ping")
            }
        };
        let what = format!("{} at {} clients", case.label(), case.clients);
        let good = ratio.is_some_and(|ratio| ratio >= least);
        passed &= good;
        let verdict = if good { "ok" } else { "BELOW" };
        lines.push(match ratio {
            Some(ratio) => format!("{verdict}: {what}: {ratio:.2} of {to}, at least {least}"),
            None => format!("{verdict}: {what}: not measured"),
        });
    }
    (lines, passed)
}

#[cfg(test)]
mod tests {
    use super::{Case, Figures, Measurement, Workload, check, checked_cases, json};

    fn figures(rate_per_s: f64) -> Figures {
        Figures { rate_per_s, p50_us: 100.04, p99_us: 900.0, retries_per_operation: 0.25 }
    }

    fn outcomes(cluster: f64, local: f64) -> Vec<Measurement> {
        let outcome = |case: Case| Measurement {
            case,
            cluster: figures(if case.workload == Workload::Ping { 1000.0 } else { cluster }),
            local: (case.workload == Workload::Insert).then(|| figures(local)),
            errors: 0,
        };
        checked_cases().into_iter().map(outcome).collect()
    }

    #[test]
    fn bars_are_held() {
        assert!(check(&outcomes(600.0, 1000.0)).1);
        let (lines, passed) = check(&outcomes(400.0, 1000.0));
        assert!(!passed);
        assert_eq!(
            lines,
            [
                "BELOW: insert at 64 clients: 0.40 of local SQLite, at least 0.5",
                "ok: insert at 1 clients: 0.40 of local SQLite, at least 0.2",
                "BELOW: select (lease) at 8 clients: 0.40 of ping, at least 0.5",
            ]
        );
        let (lines, passed) = check(&[]);
        assert!(!passed && lines.iter().all(|line| line.ends_with("not measured")));
    }

    #[test]
    fn json_has_the_promised_fields() {
        let lines = json(&outcomes(600.0, 1000.0)[..1], figures(9.0)).unwrap();
        assert_eq!(
            lines[1],
            "{\"workload\":\"insert\",\"clients\":64,\"rate_per_s\":600.0,\"p50_us\":100.0,\
             \"p99_us\":900.0,\"local_rate_per_s\":1000.0,\"ratio_to_local\":0.6,\"errors\":0,\
             \"retries_per_operation\":0.25}"
        );
        assert!(lines[0].starts_with("{\"workload\":\"fdatasync\",\"clients\":1,"));
    }
}
