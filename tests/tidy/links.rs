//! Every link in the manual, and every page that the source cites, exists.

use std::path::Path;

use super::complain;
use super::source::{all_rust, documents, files, root};

/// The anchors that GitHub derives from a page's headings.
fn anchors(page: &str) -> Vec<String> {
    let anchor = |heading: &str| {
        let kept = heading.trim().chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        kept.collect::<String>().to_lowercase().replace(' ', "-")
    };
    let headings = prose(page).flat_map(str::lines).filter(|line| line.starts_with('#'));
    headings.map(|line| anchor(line.trim_start_matches('#'))).collect()
}

/// The parts of a page outside its code blocks.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    page.split("```").step_by(2)
}

fn exists(page: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    let has_anchor = |text: String| anchors(&text).iter().any(|other| other == anchor);
    if anchor.is_empty() { target.exists() } else { std::fs::read_to_string(target).is_ok_and(has_anchor) }
}

#[test]
fn every_link_has_a_target() {
    let mut faults = Vec::new();
    for page in documents() {
        let links = prose(&page.text).flat_map(|text| text.split("](").skip(1));
        for link in links.filter_map(|rest| rest.split(')').next()).filter(|link| !link.contains("://")) {
            if !exists(&root().join(&page.path), link) {
                faults.push(format!("{}: {link} does not exist", page.path));
            }
        }
    }
    complain(faults);
}

#[test]
fn every_cited_page_exists() {
    let mut faults = Vec::new();
    for source in all_rust() {
        for (at, _) in source.text.match_indices("docs/").chain(source.text.match_indices("sim/data/")) {
            let is_end = |c: char| !c.is_ascii_alphanumeric() && !"/-._".contains(c);
            let path = source.text[at..].split(is_end).next().unwrap_or_default().trim_end_matches('.');
            if !root().join(path).exists() {
                faults.push(format!("{}: {path} does not exist", source.path));
            }
        }
    }
    complain(faults);
}

#[test]
fn the_readme_lists_every_page() {
    let readme = std::fs::read_to_string(root().join("README.md")).expect("readable");
    let missing =
        files("docs", &["md"]).into_iter().filter(|page| !readme.contains(&format!("({})", page.path)));
    complain(missing.map(|page| format!("README.md does not link to {}", page.path)).collect());
}
