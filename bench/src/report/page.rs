//! Results as one HTML page: curves, stages, tables. It loads nothing, and forbids the browser to.

use std::fmt::Write;

use super::chart::{Chart, Line, steps};
use super::machine::Machine;
use super::units::{count, time};
use super::{Group, Load, PERCENTILES, Report, Row, Stages, table};

/// Lines in one chart, as many as there are colours.
const LINE_COUNT_MAX: usize = 8;
/// A part of a bar with a smaller share has no room for its time.
const NAMED_SHARE_MIN: f64 = 0.09;

const STYLE: &str = include_str!("page.css");

/// Where results come from.
#[derive(Clone, Debug)]
pub struct Origin {
    /// The command that was run.
    pub command: String,
    /// The program's version.
    pub version: String,
    /// When it ran.
    pub time: String,
}

/// The text as it looks, whatever is in it.
pub fn escaped(text: &str) -> String {
    let entities = [('&', "&amp;"), ('<', "&lt;"), ('>', "&gt;"), ('"', "&quot;"), ('\'', "&#39;")];
    entities.iter().fold(text.to_owned(), |text, (character, entity)| text.replace(*character, entity))
}

/// The page.
pub fn of(report: &Report, origin: &Origin) -> String {
    let title = format!("tidemill bench {}", report.subject);
    let mut page = format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
         <title>{title}</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n<main>\n\
         <h1>{title}</h1>\n<p>{}</p>\n{}",
        escaped(&report.about),
        cards(&report.groups)
    );
    for chart in load_curves(report) {
        section(&mut page, "Latency under load", &chart.title, &chart.to_svg());
    }
    section(&mut page, "Where the time goes", "mean time of an operation", &stage_bars(&report.stages));
    section(
        &mut page,
        "Percentiles",
        "the share of operations that finished within a given time",
        &percentile_curves(report).to_svg(),
    );
    section(&mut page, "All figures", "", &figures(&report.groups));
    let notes = report.notes.iter().map(|note| format!("<li>{}</li>\n", escaped(note))).collect::<String>();
    let notes = if notes.is_empty() { notes } else { format!("<ul>\n{notes}</ul>\n") };
    section(&mut page, "Notes", "", &notes);
    let Origin { command, version, time } = origin;
    // Writing to a string cannot fail.
    let _ = write!(
        page,
        "<footer><p><code>{}</code></p><p>{}. {}. {}.</p></footer>\n</main>\n</body>\n</html>\n",
        escaped(command),
        escaped(version),
        escaped(&Machine::here().to_text()),
        escaped(time)
    );
    page
}

/// A part of the page, unless it is empty.
fn section(page: &mut String, title: &str, about: &str, content: &str) {
    if !content.is_empty() {
        let about =
            if about.is_empty() { String::new() } else { format!(" <small>{}</small>", escaped(about)) };
        let _ = write!(page, "<section>\n<h2>{title}{about}</h2>\n{content}\n</section>\n");
    }
}

/// The figures that people ask for first: the most that was reached, and the time at the lowest load.
fn cards(groups: &[Group]) -> String {
    let with_load = || groups.iter().filter_map(|group| Some((group.load?, group.title(), &group.rows[0])));
    let most = with_load().max_by(|one, other| one.2.per_second.total_cmp(&other.2.per_second));
    let calm = with_load().filter(|(_, _, row)| row.latency.is_some()).min_by(|one, other| {
        let rank = |load: &Load| matches!(load, Load::InFlight(_));
        rank(&one.0).cmp(&rank(&other.0)).then(one.2.per_second.total_cmp(&other.2.per_second))
    });
    let mut cards = Vec::new();
    if let Some((_, title, row)) = most {
        cards.push((
            format!("{}/s", count(row.per_second)),
            format!("peak rate of {}, with {title}", row.name),
        ));
    }
    if let Some((_, title, row)) = calm {
        cards.extend(row.latency.map(|latency| (time(latency.p50_us()), format!("p50 at {title}"))));
        cards.extend(row.ratio.map(|(figure, ratio)| {
            (format!("{ratio:.2} x"), format!("the raw limit's {}, at {title}", figure.name()))
        }));
    }
    let card = |(value, name): (String, String)| format!("<li><b>{value}</b> {}</li>\n", escaped(&name));
    let cards: String = cards.into_iter().map(card).collect();
    if cards.is_empty() { cards } else { format!("<ul class=\"cards\">\n{cards}</ul>\n") }
}

/// The subject and the limit at each load, a chart for each series. Where loads have rates, they are the curve, and the
/// most that was reached in a closed loop is marked.
fn load_curves(report: &Report) -> Vec<Chart> {
    let mut series: Vec<&str> = report.groups.iter().map(|group| group.series.as_str()).collect();
    series.dedup();
    series.into_iter().filter_map(|name| load_curve(report, name)).collect()
}

fn load_curve(report: &Report, series: &str) -> Option<Chart> {
    let of_series = report.groups.iter().filter(|group| group.series == series && group.load.is_some());
    let (open, closed): (Vec<&Group>, Vec<&Group>) =
        of_series.partition(|group| matches!(group.load, Some(Load::PerSecond(_))));
    let is_open = open.len() > 1;
    let mut groups = if is_open { open } else { closed.clone() };
    if groups.len() < 2 {
        return None;
    }
    groups.sort_by(|one, other| one.rows[0].per_second.total_cmp(&other.rows[0].per_second));
    let line =
        |row_of: fn(&Group) -> Option<&Row>, percentile: usize, name: &str, colour: usize, is_dashed| {
            let points = groups.iter().filter_map(|group| {
                let row = row_of(group)?;
                Some((row.per_second, row.latency?.0[percentile]))
            });
            let mut points: Vec<(f64, f64)> = points.collect();
            points.sort_by(|one, other| one.0.total_cmp(&other.0));
            Line { name: name.to_owned(), colour, is_dashed, points }
        };
    let mut lines: Vec<Line> = [(3, 2), (2, 1), (0, 0)]
        .map(|(percentile, colour)| {
            line(Group::subject, percentile, PERCENTILES[percentile].0, colour, false)
        })
        .into();
    lines.push(line(Group::limit, 0, "p50, raw", 7, true));
    let mark = closed.iter().filter(|_| is_open).map(|group| &group.rows[0]);
    let mark = mark.max_by(|one, other| one.per_second.total_cmp(&other.per_second));
    let rates = lines.iter().flat_map(|line| line.points.iter().map(|(rate, _)| *rate));
    let most = rates.chain(mark.map(|row| row.per_second)).fold(0.0, f64::max);
    let ticks = if most > 0.0 { steps(most) } else { return None };
    Some(Chart {
        title: if series.is_empty() { groups[0].rows[0].name.clone() } else { series.to_owned() },
        x_name: "per second".to_owned(),
        x_ticks: ticks.into_iter().map(|rate| (rate, count(rate))).collect(),
        mark: mark.map(|row| (row.per_second, format!("peak: {}/s", count(row.per_second)))),
        lines,
    })
}

/// The subject under each condition, or all rows where there is one condition alone.
fn percentile_curves(report: &Report) -> Chart {
    let position = |share: f64| -(1.0 - share).log10();
    let rows: Vec<(String, &Row)> = match report.groups.as_slice() {
        [group] => group.rows.iter().map(|row| (row.name.clone(), row)).collect(),
        groups => groups.iter().map(|group| (group.title(), &group.rows[0])).collect(),
    };
    let with_times = rows.into_iter().filter_map(|(name, row)| Some((name, row.is_limit, row.latency?)));
    let line = |(colour, (name, is_dashed, latency)): (usize, (String, bool, super::Latency))| {
        let points = PERCENTILES.iter().zip(latency.0).map(|((_, share), us)| (position(*share), us));
        Line { name, colour, is_dashed, points: points.collect() }
    };
    Chart {
        title: "Percentiles".to_owned(),
        x_name: "percentile".to_owned(),
        x_ticks: PERCENTILES.iter().map(|(name, share)| (position(*share), (*name).to_owned())).collect(),
        mark: None,
        lines: with_times.take(LINE_COUNT_MAX).enumerate().map(line).collect(),
    }
}

/// A bar for each load, as long as the others: shares matter here, and the whole time stands beside it.
fn stage_bars(stages: &[Stages]) -> String {
    let Some(first) = stages.first() else { return String::new() };
    let mut html = "<p class=\"legend\">".to_owned();
    for (number, (name, _)) in first.parts.iter().enumerate() {
        let _ = write!(html, "<span><i class=\"b{number}\"></i>{}</span>", escaped(name));
    }
    html += "</p>\n";
    for stages in stages {
        let whole: f64 = stages.parts.iter().map(|(_, us)| us).sum();
        let _ = write!(html, "<div class=\"bar\"><b>{}</b><span>", escaped(&stages.load.to_string()));
        for (number, (name, us)) in stages.parts.iter().enumerate().filter(|(_, (_, us))| *us > 0.0) {
            let share = us / whole;
            let text = if share < NAMED_SHARE_MIN { String::new() } else { time(*us) };
            let _ = write!(
                html,
                "<i class=\"b{number}\" style=\"flex-grow:{share:.4}\" title=\"{}: {}\">{text}</i>",
                escaped(name),
                time(*us)
            );
        }
        let _ = writeln!(html, "</span><b>{}</b></div>", time(whole));
    }
    html
}

fn figures(groups: &[Group]) -> String {
    let heads: String = table::heads().iter().map(|head| format!("<th>{head}</th>")).collect();
    let mut html =
        format!("<div class=\"wide\"><table>\n<thead><tr><th></th>{heads}</tr></thead>\n<tbody>\n");
    for group in groups {
        let title = group.title();
        if !title.is_empty() {
            let _ = writeln!(
                html,
                "<tr class=\"group\"><th colspan=\"{}\">{}</th></tr>",
                table::heads().len() + 1,
                escaped(&title)
            );
        }
        for row in &group.rows {
            let class = if row.is_limit { " class=\"limit\"" } else { "" };
            let cells = table::cells(row)
                .iter()
                .map(|cell| format!("<td>{}</td>", escaped(cell)))
                .collect::<String>();
            let _ = writeln!(html, "<tr{class}><th>{}</th>{cells}</tr>", escaped(&row.name));
        }
    }
    html + "</tbody>\n</table></div>"
}

#[cfg(test)]
mod tests {
    use super::super::tests::example;
    use super::*;

    /// The names of open elements, which have to be closed in order.
    fn check_elements(page: &str) {
        const WITHOUT_END: [&str; 2] = ["meta", "!doctype"];
        let mut open: Vec<String> = Vec::new();
        for part in page.split('<').skip(1) {
            let (tag, _) = part.split_once('>').expect("a tag ends");
            assert_eq!(tag.matches('"').count() % 2, 0, "a value ends: <{tag}>");
            let name = tag.trim_end_matches('/').split([' ', '\n']).next().unwrap_or_default();
            match name.strip_prefix('/') {
                Some(closed) => assert_eq!(open.pop().as_deref(), Some(closed), "in order"),
                None if tag.ends_with('/') || WITHOUT_END.contains(&name) => {}
                None => open.push(name.to_owned()),
            }
        }
        assert!(open.is_empty(), "left open: {open:?}");
    }

    fn page() -> String {
        let origin = Origin {
            command: "tidemill bench e2e --settings \"<b>\"".to_owned(),
            version: "tidemill 1".to_owned(),
            time: "today".to_owned(),
        };
        example().to_page(&origin)
    }

    #[test]
    fn the_page_is_well_formed_and_loads_nothing() {
        let page = page();
        check_elements(&page);
        for foreign in ["http://", "https://", "src=", "href=", "url(", "@import"] {
            assert!(!page.contains(foreign), "{foreign}");
        }
        assert!(!page.contains("NaN") && !page.contains("inf "), "all positions are numbers");
    }

    #[test]
    fn text_stays_text() {
        let page = page();
        assert!(!page.contains("<script") && !page.contains("<b>\"") && !page.contains("<note>"));
        assert!(page.contains("&lt;script&gt;alert(1)&lt;/script&gt; &amp; others"));
        assert!(page.contains("raw: &lt;least&gt; &amp; &quot;no&quot; more"));
    }

    #[test]
    fn curves_are_those_of_rising_rates_with_the_most_marked() {
        let charts = load_curves(&example());
        assert_eq!(charts.len(), 1);
        let rates = |line: &Line| line.points.iter().map(|(rate, _)| *rate).collect::<Vec<_>>();
        assert!(charts[0].lines.iter().all(|line| rates(line) == [50.0, 4_000.0]));
        assert_eq!(charts[0].mark.as_ref().map(|(rate, _)| *rate), Some(7_874.0));
        assert!(
            charts[0].lines[3].is_dashed && charts[0].lines[3].points[0].1 < charts[0].lines[2].points[0].1
        );
    }

    #[test]
    fn bars_share_out_the_whole_time() {
        let bars = stage_bars(&example().stages);
        assert!(bars.contains("flex-grow:0.9551") && bars.contains("<b>890 us</b>"), "{bars}");
        assert!(!bars.contains("title=\"else"), "what takes no time has no place");
    }
}
