//! What browsers get, and how much of it.

use super::file::File;
use super::*;

/// Bytes of the first load, compressed: the page and what it names.
const SHELL_BYTES_MAX: usize = 60 * 1024;
/// Bytes of a page with a diagram, compressed.
const DIAGRAM_BYTES_MAX: usize = 144 * 1024;
/// The files that the page of an instance loads on demand.
const DIAGRAM_FILES: [&str; 3] = ["part-instance-", "part-viewer-", "diagram-"];
/// Bytes that the first form adds, compressed.
const FORM_BYTES_MAX: usize = 230 * 1024;
/// Bytes that the first decision adds, compressed.
const DECISION_BYTES_MAX: usize = 90 * 1024;

fn ask(path: &str) -> Option<Answer> {
    answer(&Request { path, accept_encoding: "deflate, gzip;q=0.8", ..Request::default() })
}

fn header(answer: &Answer, name: &str) -> Option<&'static str> {
    answer.headers.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
}

#[test]
fn the_page_names_files_that_are_there() {
    let page = answer(&Request { path: "/", ..Request::default() }).expect("the page is there");
    assert_eq!(header(&page, "cache-control"), Some("no-cache"));
    assert_eq!(header(&page, "content-encoding"), None);
    let text = std::str::from_utf8(page.body).expect("it is text");
    let names: Vec<&str> = text.split('"').filter(|part| part.starts_with("console/")).collect();
    assert!(names.len() >= 2, "a program and a style at least: {names:?}");
    for name in names {
        let file = ask(&format!("/{name}")).unwrap_or_else(|| panic!("{name} is missing"));
        assert_eq!(header(&file, "content-encoding"), Some("gzip"));
        assert!(header(&file, "cache-control").is_some_and(|value| value.ends_with("immutable")));
    }
}

#[test]
fn what_a_browser_has_is_not_sent_again() {
    let page = ask("/").expect("the page is there");
    let etag = header(&page, "etag").expect("it has one");
    let again =
        answer(&Request { path: "/", if_none_match: etag, ..Request::default() }).expect("it is there");
    assert_eq!((again.status, again.body.len()), (304, 0));
    let changed = answer(&Request { path: "/", if_none_match: "W/\"other\"", ..Request::default() });
    assert_eq!(changed.expect("it is there").status, 200);
}

#[test]
fn other_paths_are_not_the_consoles() {
    for path in ["", "/console", "/console/", "/console/index.html", "/console/../Cargo.toml", "/v2/topology"]
    {
        assert_eq!(ask(path), None, "{path}");
    }
}

#[test]
fn who_refuses_gzip_gets_plain_files() {
    assert!(takes_gzip("br, GZIP") && takes_gzip("gzip;q=0.5"));
    assert!(!takes_gzip("") && !takes_gzip("gzip;q=0") && !takes_gzip("br"));
}

/// The selected files, and those that they import statically.
fn with_imports(is_selected: impl Fn(&File) -> bool) -> Vec<&'static str> {
    let mut found: Vec<&File> = FILES.iter().filter(|file| is_selected(file)).collect();
    let mut visited = 0;
    while let Some(file) = found.get(visited) {
        let source = std::str::from_utf8(file.plain).expect("it is text");
        for other in FILES {
            let is_imported =
                ["from", "import"].iter().any(|word| source.contains(&format!("{word}\"./{}", other.name)));
            if is_imported && !found.iter().any(|it| it.name == other.name) {
                found.push(other);
            }
        }
        visited += 1;
    }
    found.iter().map(|file| file.name).collect()
}

#[test]
fn the_console_stays_small() {
    let page = FILES.iter().find(|file| file.is_page()).expect("the page is there");
    let page = std::str::from_utf8(page.plain).expect("it is text");
    let is_of_form = |file: &File| file.name.starts_with("form-") || file.name.starts_with("part-form-");
    let is_of_decision = |file: &File| file.name.contains("decision-");
    let is_text = |file: &File| file.name.ends_with(".txt");
    let sum = |is_meant: &dyn Fn(&File) -> bool| -> usize {
        FILES.iter().filter(|file| !is_text(file) && is_meant(file)).map(|file| file.packed.len()).sum()
    };
    let is_late = |file: &File| is_of_form(file) || is_of_decision(file) || file.name.starts_with("diagram-");
    let is_of_shell = |file: &File| file.is_page() || (page.contains(file.name) && !is_late(file));
    let shell = sum(&is_of_shell);
    let of_diagram =
        with_imports(|file| is_of_shell(file) || DIAGRAM_FILES.iter().any(|it| file.name.starts_with(it)));
    let diagram = sum(&|file| of_diagram.contains(&file.name));
    let form = sum(&is_of_form);
    let decision = sum(&is_of_decision);
    assert!(shell > 0 && shell <= SHELL_BYTES_MAX, "the shell has {shell} bytes");
    assert!(diagram > shell && diagram <= DIAGRAM_BYTES_MAX, "a page with a diagram has {diagram} bytes");
    assert!(form > 0 && form <= FORM_BYTES_MAX, "a form needs {form} bytes more");
    assert!(decision > 0 && decision <= DECISION_BYTES_MAX, "a decision needs {decision} bytes more");
}
