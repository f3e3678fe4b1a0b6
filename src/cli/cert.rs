//! `quire cert`: makes a cluster's secret, and derives certificates from it. It needs no node.
//!
//! *Invariant*: an existing file is never overwritten. Only its owner can read a new file.

use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use clap::{Args, Subcommand};

use crate::node::security::SECRET_FILE;
use crate::tls::browser::{BrowserAuthority, Hosts};
use crate::tls::{Secret, marks};

use quire_base::owners;
use quire_cli::access::users::user_name;
use quire_cli::args::parse_timeout;
use quire_cli::process::{note, say};

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum CertCommand {
    /// Write a new secret for a cluster to a file
    Secret {
        /// The new file, or - for standard output
        file: PathBuf,
    },
    /// Print the CA certificates that clients must trust
    Ca {
        #[command(flatten)]
        secret: SecretArgs,
        /// Print the CA that a browser must import
        #[arg(long)]
        browser: bool,
        /// Hosts, domains, IP addresses or networks for which the browser trusts that CA, besides
        /// loopback
        #[arg(long, value_name = "HOST,...", value_delimiter = ',', requires = "browser")]
        host: Vec<Hosts>,
    },
    /// Write NAME.pem and NAME.key: a client certificate with which a program is a user
    Issue {
        #[command(flatten)]
        secret: SecretArgs,
        /// Name of the user
        #[arg(long, value_name = "NAME", value_parser = user_name)]
        user: String,
        /// Time until the certificate expires
        #[arg(long, value_name = "TIME", value_parser = parse_timeout, default_value = "365d")]
        valid_for: Duration,
        /// Directory for the two files
        #[arg(long, value_name = "DIR", default_value = ".")]
        out: PathBuf,
    },
}

#[derive(Clone, Debug, Args)]
pub(crate) struct SecretArgs {
    /// File with the cluster's secret [default: the file `secret` in the data directory]
    #[arg(long, value_name = "FILE", env = "QUIRE_SECRET_FILE")]
    secret_file: Option<PathBuf>,
    /// Data directory of a member
    #[arg(long, value_name = "DIR", env = "QUIRE_DATA_DIR", default_value = "data")]
    dir: PathBuf,
}

impl SecretArgs {
    fn read(&self) -> Result<Secret> {
        let dir = quire_config::local::data_dir(&self.dir);
        let path = self.secret_file.clone().unwrap_or_else(|| dir.join(SECRET_FILE));
        let bytes = std::fs::read(&path).map_err(owners::explain(&path)).with_context(|| {
            format!("cannot read the secret {} (see --secret-file)", path.display())
        })?;
        // `marks::FILE` may be missing: the command also runs on machines without a member.
        let file = dir.join(marks::FILE);
        let kept = std::fs::read(&file).map_or(Ok(Vec::new()), |bytes| marks::decode(&bytes));
        let kept = kept.with_context(|| file.display().to_string())?;
        let name = path.display();
        let secret = Secret::read(&bytes, &kept).map_err(|why| anyhow!("{name}: {why}"))?;
        secret.warnings().iter().for_each(|why| note(format_args!("warning: {name}: {why}")));
        Ok(secret)
    }
}

pub(crate) fn run(command: &CertCommand) -> Result<()> {
    match command {
        CertCommand::Secret { file } if file == Path::new("-") => {
            say(Secret::generate().trim_end());
            Ok(())
        }
        CertCommand::Secret { file } => write_new(file, &Secret::generate()),
        CertCommand::Ca { secret, browser: true, host } => print_for_browser(&secret.read()?, host),
        CertCommand::Ca { secret, .. } => {
            secret.read().map(|it| say(it.authorities_pem().trim_end()))
        }
        CertCommand::Issue { secret, user, valid_for, out } => {
            let issued = secret.read()?.issue_user(user, *valid_for).map_err(|why| anyhow!(why))?;
            let [certificate, key] =
                ["pem", "key"].map(|suffix| out.join(format!("{user}.{suffix}")));
            ensure!(!certificate.exists(), "{} exists already", certificate.display());
            write_new(&key, &issued.key)?;
            write_new(&certificate, &issued.certificate)?;
            let time = quire_config::duration::in_words(*valid_for);
            note(format_args!("the certificate expires in {time}"));
            Ok(())
        }
    }
}

/// Prints one certificate, because an import takes only the first of a file.
fn print_for_browser(secret: &Secret, hosts: &[Hosts]) -> Result<()> {
    let root = BrowserAuthority::of(secret).and_then(|authority| authority.root_pem(hosts));
    say(root.map_err(|why| anyhow!(why))?.trim_end());

    if hosts.is_empty() {
        note("note: this CA is valid only for loopback: name the members with --host db1,db2,db3");
    } else {
        let hosts: Vec<String> = hosts.iter().map(Hosts::to_string).collect();
        note(format_args!("note: this CA is valid for {}, and loopback", hosts.join(", ")));
    }
    if secret.only_line().is_none() {
        note(
            "warning: this is the CA of the secret's first line: for another line, pass a file \
              that has only that line",
        );
    }
    Ok(())
}

fn write_new(path: &Path, text: &str) -> Result<()> {
    let file = std::fs::File::options().write(true).create_new(true).mode(0o600).open(path);
    let written =
        file.and_then(|mut file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all()));
    written
        .map_err(owners::explain(path))
        .with_context(|| format!("cannot write {}", path.display()))?;
    say(format_args!("wrote {}", path.display()));
    Ok(())
}
