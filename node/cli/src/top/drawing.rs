//! Draws the screen of `top`.

use ratatui::{
    Frame,
    layout::{
        Constraint::{Fill, Length, Min},
        Layout, Rect,
    },
    style::{Style, Stylize},
    text::Line,
    widgets::{Cell, Paragraph, Row, Table, TableState},
};
use shoal_api_types::objects::{Disk, NodeOverview, Overview, TaskUsage};

use super::{
    pane::Pane,
    state::{Sort, State, state_word},
};
use crate::format::{natural, words::harmless};

const ALARMS_MAX: usize = 3;
const KEYS: &str = "↑↓ choose  l logs  w why  s shell  o sort  / filter  q quit";

pub(super) fn draw(frame: &mut Frame<'_>, state: &State) {
    let [main, last_line] = Layout::vertical([Fill(1), Length(1)]).areas(frame.area());
    let line = match &state.notice {
        Some(notice) => Line::from(harmless(notice)).red(),
        None if state.latest.is_outdated => {
            Line::from("The agent does not answer, so these data are old. Connecting again. q quit")
                .red()
        }
        None if state.pane.is_some() => Line::from("↑↓ scroll  End last line  q back"),
        None if state.is_typing => {
            Line::from(format!("Filter: {}_  Enter done  Esc clear", state.filter))
        }
        None if !state.filter.is_empty() => {
            Line::from(format!("Filter: {} (Esc clears)  {KEYS}", state.filter))
        }
        None => Line::from(KEYS),
    };
    frame.render_widget(line.reversed(), last_line);
    if let Some(pane) = &state.pane {
        return draw_pane(frame, pane, main);
    }
    let overview = &state.latest.overview;
    let mut alarms = Vec::from_iter(
        overview
            .alarms
            .iter()
            .chain(&overview.warnings)
            .map(String::as_str),
    );
    let rest = alarms.split_off(alarms.len().min(ALARMS_MAX)).len();
    let more = format!("and {rest} more");
    let alarms = alarms
        .into_iter()
        .chain((rest > 0).then_some(more.as_str()));
    let alarms: Vec<Line<'_>> = alarms
        .map(|text| Line::from(harmless(text)).red())
        .collect();
    let height = |rows: usize| u16::try_from(rows).unwrap_or(u16::MAX);
    let machines = height(overview.nodes.len() + 2).min(main.height / 3 + 2);
    let [top, middle, rest] = Layout::vertical([
        Length(machines),
        Length(height(alarms.len() + usize::from(!alarms.is_empty()))),
        Fill(1),
    ])
    .areas(main);
    draw_machines(frame, overview, top);
    frame.render_widget(Paragraph::new(alarms), middle);
    draw_tasks(frame, state, rest);
}

/// Machines with a problem come first, because not all may fit.
fn draw_machines(frame: &mut Frame<'_>, overview: &Overview, area: Rect) {
    let mut nodes: Vec<&NodeOverview> = overview.nodes.iter().collect();
    nodes.sort_by(|a, b| {
        (a.status == "ready")
            .cmp(&(b.status == "ready"))
            .then_with(|| natural::compare(&a.name, &b.name))
    });
    let fitting = usize::from(area.height.saturating_sub(2));
    let rest = nodes.split_off(nodes.len().min(fitting)).len();
    let rows = nodes.into_iter().map(|node| {
        let measured = |text: String| {
            if node.usage.is_some() {
                text
            } else {
                "-".to_owned()
            }
        };
        let usage = node.usage.clone().unwrap_or_default();
        let used = |disk: &Disk| 1.0 - disk.free_bytes as f64 / disk.bytes.max(1) as f64;
        let (status, style) = match (node.status.as_str(), node.availability.as_str()) {
            ("ready", "active") => ("ready", Style::new()),
            ("down", _) => ("down", Style::new().red()),
            ("ready", status) | (status, _) => (status, Style::new().yellow()),
        };
        let cells = [
            harmless(&node.name),
            status.to_owned(),
            overview
                .tasks
                .iter()
                .filter(|task| task.node_id == node.id)
                .count()
                .to_string(),
            measured(percent(usage.processor)),
            measured(format!("{:.2}", usage.load)),
            measured(format!(
                "{} / {}",
                size(usage.memory_used_bytes as f64),
                size(usage.memory_bytes as f64)
            )),
            measured(percent(usage.disks.iter().map(used).fold(0.0, f64::max))),
            node.address
                .map(|address| address.to_string())
                .unwrap_or_default(),
        ];
        Row::new(cells).style(style)
    });
    let more = (rest > 0).then(|| Row::new([format!("{rest} more")]));
    let header = Row::new([
        "MACHINE", "STATUS", "TASKS", "CPU", "LOAD", "MEMORY", "DISK", "ADDRESS",
    ])
    .bold();
    let widths = [
        Min(10),
        Length(10),
        Length(5),
        Length(5),
        Length(6),
        Length(15),
        Length(4),
        Min(18),
    ];
    frame.render_widget(Table::new(rows.chain(more), widths).header(header), area);
}

fn draw_tasks(frame: &mut Frame<'_>, state: &State, area: Rect) {
    let tasks = state.tasks();
    let rows = tasks.iter().map(|task| {
        let show = |amount: fn(TaskUsage) -> Option<f64>, format: fn(f64) -> String| {
            task.usage.and_then(amount).map_or("-".to_owned(), format)
        };
        let cells = [
            harmless(&task.name),
            harmless(state.machine_of(task)),
            state_word(task).to_owned(),
            show(|usage| Some(usage.processors), percent),
            show(|usage| Some(usage.memory_bytes as f64), size),
            show(|usage| usage.received_per_second, size),
            show(|usage| usage.sent_per_second, size),
            task.restarts.to_string(),
        ];
        Row::new(cells).style(match state_word(task) {
            "running" => Style::new(),
            "failing" | "failed" | "rejected" => Style::new().red(),
            _ => Style::new().yellow(),
        })
    });
    let columns = [
        ("TASK", Some(Sort::Name)),
        ("MACHINE", Some(Sort::Machine)),
        ("STATE", None),
        ("CPU", Some(Sort::Processor)),
        ("MEMORY", Some(Sort::Memory)),
        ("IN/s", Some(Sort::Network)),
        ("OUT/s", Some(Sort::Network)),
        ("RESTARTS", Some(Sort::Restarts)),
    ];
    let header = columns.map(|(name, sort)| {
        Cell::from(format!(
            "{name}{}",
            if sort == Some(state.sort) { "▼" } else { "" }
        ))
    });
    let widths = [
        Fill(2),
        Fill(1),
        Length(9),
        Length(5),
        Length(7),
        Length(7),
        Length(7),
        Length(9),
    ];
    let table = Table::new(rows, widths)
        .header(Row::new(header).bold())
        .row_highlight_style(Style::new().reversed());
    frame.render_stateful_widget(
        table,
        area,
        &mut TableState::new().with_selected(state.row(&tasks)),
    );
}

fn draw_pane(frame: &mut Frame<'_>, pane: &Pane, area: Rect) {
    let [title, body] = Layout::vertical([Length(1), Fill(1)]).areas(area);
    frame.render_widget(Line::from(harmless(&pane.title)).bold(), title);
    let wrap = |line: &String| {
        let letters: Vec<char> = line.chars().chain(line.is_empty().then_some(' ')).collect();
        Vec::from_iter(
            letters
                .chunks(body.width.max(1).into())
                .map(|row| Line::from(String::from_iter(row))),
        )
    };
    let mut rows: Vec<Line<'_>> = pane.lines.iter().flat_map(wrap).collect();
    let hidden = rows.len().saturating_sub(body.height.into());
    pane.scroll_offset.set(pane.scroll_offset.get().min(hidden));
    frame.render_widget(
        Paragraph::new(rows.split_off(hidden - pane.scroll_offset.get())),
        body,
    );
}

fn percent(share: f64) -> String {
    format!("{:.0}%", share * 100.0)
}

/// Bytes in at most six characters, such as `1.5GiB`.
fn size(mut bytes: f64) -> String {
    for unit in ["B", "KiB", "MiB", "GiB"] {
        if bytes < 999.5 {
            return format!("{bytes:.*}{unit}", usize::from(bytes < 9.95 && unit != "B"));
        }
        bytes /= 1_024.0;
    }
    format!("{bytes:.1}TiB")
}
