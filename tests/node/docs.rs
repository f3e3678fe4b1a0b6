//! Checks the documents: their links lead somewhere, and their figures are those of the code.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn documents() -> Vec<PathBuf> {
    let mut found: Vec<PathBuf> =
        ["README.md", "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "schema/README.md"]
            .map(|name| root().join(name))
            .into();
    found.extend(["go", "python"].map(|name| root().join("clients").join(name).join("README.md")));
    let mut dirs = vec![root().join("docs")];
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(&dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                dirs.push(path);
            } else if path.extension().is_some_and(|extension| extension == "md") {
                found.push(path);
            }
        }
    }
    found
}

fn prose(text: &str) -> String {
    let mut inside = false;
    let outside = text.lines().filter(|line| {
        let fence = line.trim_start().starts_with("```");
        inside ^= fence;
        !inside && !fence
    });
    outside.collect::<Vec<_>>().join("\n")
}

fn links(text: &str) -> Vec<String> {
    let prose = prose(text);
    let targets = prose.split("](").skip(1).filter_map(|rest| rest.split_once(')'));
    targets.map(|(target, _)| target.to_owned()).collect()
}

/// Returns the link anchors of a document's headings, in the form that GitHub gives them.
fn anchors(text: &str) -> BTreeSet<String> {
    let headings = text.lines().filter(|line| line.starts_with('#'));
    let anchor = |line: &str| {
        let kept = |c: &char| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_');
        let name: String = line.trim_start_matches('#').trim().chars().filter(kept).collect();
        name.to_lowercase().replace(' ', "-")
    };
    headings.map(anchor).collect()
}

#[test]
fn every_link_leads_somewhere() {
    let (mut wrong, mut seen) = (Vec::new(), 0);
    for document in documents() {
        for link in links(&read(&document)) {
            if link.starts_with("https://") {
                continue;
            }
            seen += 1;
            let (path, anchor) = link.split_once('#').unwrap_or((&link, ""));
            let target = match path {
                "" => document.clone(),
                path => document.parent().unwrap().join(path),
            };
            let found = if anchor.is_empty() {
                target.exists()
            } else {
                target.is_file() && anchors(&read(&target)).contains(anchor)
            };
            if !found {
                wrong.push(format!("{}: {link}", document.display()));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(seen > 100, "{seen} links were found");
}

#[test]
fn the_readme_and_the_site_have_every_page() {
    let in_readme = links(&read(&root().join("README.md")));
    let in_site = links(&read(&root().join("docs/SUMMARY.md")));
    for entry in fs::read_dir(root().join("docs")).unwrap() {
        let page = entry.unwrap().file_name().into_string().unwrap();
        if page.ends_with(".md") && page != "SUMMARY.md" {
            assert!(in_readme.contains(&format!("docs/{page}")), "the README lacks {page}");
            assert!(in_site.contains(&page), "SUMMARY.md lacks {page}");
        }
    }
}

#[test]
fn decisions_are_numbered() {
    let names = fs::read_dir(root().join("docs/decisions")).unwrap();
    let mut names: Vec<String> =
        names.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.retain(|name| name != "README.md");
    names.sort();
    let index = links(&read(&root().join("docs/decisions/README.md")));
    assert_eq!(index, names, "docs/decisions/README.md lists each decision");
    for (number, name) in (1..).zip(&names) {
        let text = read(&root().join("docs/decisions").join(name));
        assert!(name.starts_with(&format!("{number:04}-")), "{name}");
        assert!(text.starts_with(&format!("# {number}. ")), "{name}");
        for part in ["**Context.**", "**Decision.**", "**Refused"] {
            assert!(text.contains(part), "{name}: {part}");
        }
    }
}

/// `docs/limits.md` explains each limit and timeout to operators.
#[test]
fn every_limit_and_timeout_is_explained() {
    let limits = read(&root().join("docs/limits.md"));
    let config = quire::node::Config::default().to_toml();
    let mut section = "";
    let mut missing = Vec::new();
    for line in config.lines() {
        if let Some(name) = line.strip_prefix('[') {
            section = name.trim_end_matches(']');
        } else if let Some((key, _)) = line.split_once(" = ")
            && matches!(section, "limits" | "timeouts")
        {
            let key = format!("`{section}.{key}`");
            let row = |line: &str| line.starts_with('|') && line.contains(&key);
            if !limits.lines().any(row) {
                missing.push(key);
            }
        }
    }
    assert!(missing.is_empty(), "docs/limits.md lacks rows for {missing:?}");
}

/// Each paragraph of config/node.toml has a comment, and the keys that it describes.
fn settings_page(example: &str) -> String {
    let mut page = "# Settings

A node reads its settings from the file of `quire serve --config`. A variable such as
`QUIRE_TIMEOUTS__BUSY` overrides the file, and a flag or `--set timeouts.busy=10s` overrides both.
`quire config print` shows the values in effect, and `quire config check FILE` checks a file.

An unknown key is an error. Words may have any letter case, and a size without a unit is in bytes.

This page is generated from [config/node.toml](../config/node.toml), and shows each default.

## General
"
    .to_owned();
    let mut section = String::new();
    for paragraph in example.split("\n\n") {
        let mut comment = String::new();
        let mut defaults = String::new();
        let mut names = Vec::new();
        for line in paragraph.lines() {
            if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
                section = format!("{name}.");
                page += &format!("\n## `{line}`\n");
            } else if let Some(text) = line.strip_prefix("# ") {
                comment += &format!("{}\n", text.replace('*', "\\*"));
            } else if let Some((key, _)) = line[1..].split_once(" = ") {
                names.push(format!("`{section}{key}`"));
                defaults += &format!("{}\n", &line[1..]);
            }
        }
        if !names.is_empty() {
            page += &format!("\n### {}\n\n{comment}\n```toml\n{defaults}```\n", names.join(", "));
        }
    }
    page
}

#[test]
fn the_manual_has_each_setting() {
    let page = settings_page(&read(&root().join("config/node.toml")));
    let file = root().join("docs/settings.md");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(&file, &page).unwrap();
    }
    assert!(page.contains("### `timeouts.busy`\n\nLongest wait"), "{page}");
    assert!(read(&file) == page, "docs/settings.md is outdated: run with UPDATE_GOLDENFILES=1");
}

/// mdbook shows an empty excerpt for an anchor that is gone.
#[test]
fn each_excerpt_of_the_tour_has_its_anchors() {
    let mut seen = 0;
    for document in documents() {
        for rest in read(&document).split("{{#include ").skip(1) {
            let (path, anchor) = rest.split_once("}}").unwrap().0.split_once(':').unwrap();
            let source = read(&document.with_file_name(path));
            for mark in ["ANCHOR", "ANCHOR_END"] {
                assert!(source.contains(&format!("// {mark}: {anchor}\n")), "{path}: {anchor}");
            }
            seen += 1;
        }
    }
    assert!(seen > 0);
}

#[test]
fn the_drawn_sizes_are_the_codes() {
    use quire_base::limits;
    let format = read(&root().join("docs/format.md"));
    let header = quire_store::pages::DeltaHeader::BYTES;
    assert!(format.contains(&format!("0{:>35}\n+---", header)), "the delta's header");

    let format = format.split_whitespace().collect::<Vec<_>>().join(" ");
    for sentence in [
        format!("`limits.log_segment_bytes` ({} MiB by default)", limits::LOG_SEGMENT_BYTES >> 20),
        format!("in an entry, up to {} KiB", (limits::ENTRY_BYTES_MAX / 16) >> 10),
        format!("A body has at most {} MiB", limits::PEER_FRAME_BYTES_MAX >> 20),
        format!("At most {} appends", limits::PEER_APPENDS_IN_FLIGHT_MAX),
        format!("stays unanswered for {} s", limits::PEER_UNANSWERED_MAX.as_secs()),
        format!("The limit is {} MiB with the header", limits::FRAME_BYTES_MAX >> 20),
    ] {
        assert!(format.contains(&sentence), "docs/format.md does not say: {sentence}");
    }
}

/// A test with a real node checks the methods, and the answers.
#[test]
fn the_openapi_document_has_exactly_the_served_paths() {
    let document: serde_json::Value =
        serde_json::from_str(include_str!("../../src/server/http/openapi.json")).unwrap();
    let described: Vec<_> = document["paths"].as_object().unwrap().keys().cloned().collect();
    let mut served = quire::internal::http_paths();
    served.sort();
    assert_eq!(described, served);
}
