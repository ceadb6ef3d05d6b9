//! Self-contained HTML reports, with diagrams and decision tables. They have no scripts and load nothing.

use std::fmt::Write;

use hashbrown::HashMap;
use tidemill_model::xml::{self, Document, Namespace, NodeId};

use crate::File;

const STYLE: &str = "
body { font: 15px/1.45 system-ui, sans-serif; margin: 2rem auto; max-width: 80rem; padding: 0 1rem; color: #1c2526 }
table { border-collapse: collapse; margin: 1rem 0 }
th, td { border: 1px solid #c9d1d1; padding: .3rem .6rem; text-align: left; vertical-align: top; white-space: pre-wrap }
svg { max-width: 100%; height: auto; fill: #fff; stroke: #667; stroke-width: 1.5 }
svg div { height: 100%; display: grid; place-content: center; text-align: center; font-size: 11px; line-height: 1.15 }
svg text { fill: #1c2526; stroke: none; font-size: 13px; font-weight: 600; text-anchor: middle }
polyline, .frame { fill: none !important }
.good { fill: #d7f0dc; stroke: #17692f; background: #d7f0dc; stroke-width: 2.5 }
.bad { fill: #fde0dc; stroke: #b3261e; background: #fde0dc; stroke-width: 2.5 }
";

/// How an element or a rule is shown.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Mark {
    Plain,
    Covered,
    /// The number of instances that differ here.
    Differs(u64),
}

impl Mark {
    fn class(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Covered => "good",
            Self::Differs(_) => "bad",
        }
    }
}

/// Escapes a text for HTML and XML, and replaces the characters that XML does not allow.
pub(crate) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' | '<' | '>' | '"' | '\'' | '\n' | '\t' => _ = write!(escaped, "&#{};", u32::from(character)),
            '\0'..' ' | '\u{fffe}' | '\u{ffff}' => escaped.push(char::REPLACEMENT_CHARACTER),
            _ => escaped.push(character),
        }
    }
    escaped
}

pub(crate) fn page(title: &str, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\
         <title>{title}</title><style>{STYLE}</style><main><h1>{title}</h1>\n{body}</main></html>\n"
    )
}

pub(crate) fn table<R: IntoIterator<Item = String>>(
    head: &[&str],
    rows: impl Iterator<Item = (Mark, R)>,
) -> String {
    let mut out = format!(
        "<table><tr>{}</tr>",
        head.iter().map(|it| format!("<th>{}</th>", escape(it))).collect::<String>()
    );
    for (mark, cells) in rows {
        let cells: String = cells.into_iter().map(|cell| format!("<td>{}</td>", escape(&cell))).collect();
        let _ = writeln!(out, "<tr class=\"{}\">{cells}</tr>", mark.class());
    }
    out + "</table>\n"
}

fn find_all<'d>(
    document: &'d Document,
    namespace: Namespace,
    name: &'d str,
) -> impl Iterator<Item = NodeId> + 'd {
    document.ids().filter(move |node| document.is(*node, namespace, name))
}

/// Draws the diagrams of a BPMN file. A file without a layout gets a list of its elements instead.
pub(crate) fn diagrams(file: &File, mark: &dyn Fn(&str) -> Mark) -> String {
    let Ok(document) = xml::parse(&file.bytes) else { return String::new() };
    let of_bpmn = document.ids().filter(|node| document.node(*node).namespace == Namespace::Bpmn);
    let elements: Vec<(&str, NodeId)> =
        of_bpmn.filter_map(|node| Some((document.attribute(node, "id")?, node))).collect();
    let by_id = elements.iter().copied().collect();
    let planes = find_all(&document, Namespace::BpmnDi, "BPMNPlane");
    let drawn: String = planes.map(|plane| Drawing::new(&document, &by_id).plane(plane, mark)).collect();
    if !drawn.is_empty() {
        return drawn;
    }
    let is_node = |node: NodeId| {
        let name = document.node(node).name.to_ascii_lowercase();
        ["task", "event", "gateway", "subprocess", "activity", "flow"].iter().any(|end| name.ends_with(end))
    };
    let rows = elements.iter().filter(|(_, node)| is_node(*node)).map(|(id, node)| {
        (
            mark(id),
            [*id, document.attribute(*node, "name").unwrap_or_default(), &document.node(*node).name]
                .map(str::to_owned),
        )
    });
    table(&["Element", "Name", "Type"], rows)
}

struct Drawing<'d> {
    document: &'d Document,
    by_id: &'d HashMap<&'d str, NodeId>,
    out: String,
    /// The left, top, right and bottom of what was drawn.
    extent: [f64; 4],
}

impl<'d> Drawing<'d> {
    fn new(document: &'d Document, by_id: &'d HashMap<&'d str, NodeId>) -> Self {
        Self { document, by_id, out: String::new(), extent: [f64::MAX, f64::MAX, f64::MIN, f64::MIN] }
    }

    /// Reads the position and the size of a point or a box, and extends the drawing to it.
    fn place(&mut self, node: NodeId) -> [f64; 4] {
        let number = |name| {
            self.document
                .attribute(node, name)
                .and_then(|text| text.parse().ok())
                .filter(|it: &f64| it.is_finite())
        };
        let [x, y, width, height] = ["x", "y", "width", "height"].map(|name| number(name).unwrap_or(0.0));
        let [left, top, right, bottom] = self.extent;
        self.extent = [left.min(x), top.min(y), right.max(x + width), bottom.max(y + height)];
        [x, y, width, height]
    }

    fn bounds(&mut self, node: NodeId) -> Option<[f64; 4]> {
        Some(self.place(self.document.child(node, Namespace::Dc, "Bounds")?))
    }

    fn plane(mut self, plane: NodeId, mark: &dyn Fn(&str) -> Mark) -> String {
        for item in &self.document.node(plane).children {
            let id = self.document.attribute(*item, "bpmnElement").unwrap_or_default();
            if let Some(element) = self.by_id.get(id) {
                self.draw(*item, *element, (id, mark(id)));
            }
        }
        let [left, top, right, bottom] = self.extent;
        let (x, y, width, height) = (left - 40.0, top - 30.0, right - left + 80.0, bottom - top + 80.0);
        if right < left {
            return String::new();
        }
        format!(
            "<svg role=\"img\" aria-label=\"Diagram\" width=\"{width}\" height=\"{height}\" viewBox=\"{x} {y} {width} {height}\">\
             <marker id=\"tip\" refX=\"9\" refY=\"4\" markerWidth=\"10\" markerHeight=\"8\" markerUnits=\"userSpaceOnUse\" \
             orient=\"auto\"><path d=\"M0 0L9 4L0 8z\" fill=\"#667\" stroke=\"none\"/></marker>\n{}</svg>\n",
            self.out
        )
    }

    fn draw(&mut self, item: NodeId, element: NodeId, (id, mark): (&str, Mark)) {
        let document = self.document;
        let kind = &*document.node(element).name;
        let mut label =
            document.child(item, Namespace::BpmnDi, "BPMNLabel").and_then(|label| self.bounds(label));
        let mut figure = String::new();
        if let Some([x, y, width, height]) = self.bounds(item) {
            let (middle, center, below) =
                (x + width / 2.0, y + height / 2.0, [x - 30.0, y + height + 4.0, width + 60.0, 28.0]);
            if kind.ends_with("Event") {
                let edge = if kind == "endEvent" { " stroke-width=\"4\"" } else { "" };
                figure = format!("<circle cx=\"{middle}\" cy=\"{center}\" r=\"{}\"{edge}/>", width / 2.0);
                label = label.or(Some(below));
            } else if let Some(gateway) = kind.strip_suffix("Gateway") {
                let symbols = [("exclusive", "×"), ("parallel", "+"), ("inclusive", "○")];
                let symbol =
                    symbols.iter().find(|(name, _)| *name == gateway).map_or("⬠", |(_, symbol)| symbol);
                figure = format!(
                    "<path d=\"M{middle} {y}L{} {center}L{middle} {}L{x} {center}z\"/>\
                     <text x=\"{middle}\" y=\"{}\">{symbol}</text>",
                    x + width,
                    y + height,
                    center + 5.0
                );
                label = label.or(Some(below));
            } else {
                let is_frame = document.attribute(item, "isExpanded") == Some("true")
                    || matches!(kind, "participant" | "lane" | "group" | "textAnnotation");
                let class = if is_frame { " class=\"frame\"" } else { "" };
                figure = format!(
                    "<rect x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{height}\" rx=\"8\"{class}/>"
                );
                label = Some([x, y, width, if is_frame { 24.0 } else { height }]);
            }
            if let Mark::Differs(count) = mark {
                let _ = write!(figure, "<text x=\"{}\" y=\"{}\">{count}</text>", x + width, y - 4.0);
            }
        } else if kind == "sequenceFlow" {
            let points = document.children(item, Namespace::Di, "waypoint").map(|point| self.place(point));
            let points: String = points.map(|[x, y, ..]| format!("{x},{y} ")).collect();
            figure = format!("<polyline points=\"{points}\" marker-end=\"url(#tip)\"/>");
        }
        if let Some(([x, y, width, height], name)) = label.zip(document.attribute(element, "name")) {
            let place = format!("x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{height}\"");
            let _ = write!(
                figure,
                "<foreignObject {place} overflow=\"visible\"><div>{}</div></foreignObject>",
                escape(name)
            );
        }
        let _ = writeln!(self.out, "<g class=\"{}\"><title>{}</title>{figure}</g>", mark.class(), escape(id));
    }
}

/// Shows the decision tables of a DMN file. `mark` gets the ID of a decision and the number of a rule, from 1.
pub(crate) fn decision_tables(file: &File, mark: &dyn Fn(&str, usize) -> Mark) -> String {
    let Ok(document) = xml::parse(&file.bytes) else { return String::new() };
    let children = |node, name| document.children(node, Namespace::Dmn, name);
    let text = |node| children(node, "text").next().map_or("", |text| document.text(text));
    let mut out = String::new();
    for decision in find_all(&document, Namespace::Dmn, "decision") {
        let Some(logic) = children(decision, "decisionTable").next() else { continue };
        let id = document.attribute(decision, "id").unwrap_or_default();
        let inputs = children(logic, "input").flat_map(|input| children(input, "inputExpression")).map(text);
        let outputs =
            children(logic, "output").map(|output| document.attribute(output, "name").unwrap_or("Result"));
        let head: Vec<&str> = ["Rule"].into_iter().chain(inputs).chain(outputs).collect();
        let rows = (1..).zip(children(logic, "rule")).map(|(number, rule)| {
            let entries = children(rule, "inputEntry")
                .chain(children(rule, "outputEntry"))
                .map(|entry| text(entry).to_owned());
            (mark(id, number), [number.to_string()].into_iter().chain(entries))
        });
        let _ = write!(
            out,
            "<h3>{}</h3>{}",
            escape(document.attribute(decision, "name").unwrap_or(id)),
            table(&head, rows)
        );
    }
    out
}
