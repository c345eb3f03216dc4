//! What `top` shows, and what its keys do.

use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use shoal_api_types::objects::TaskOverview;

use super::{overviews::Latest, pane::Pane};
use crate::format::natural;

/// How many rows the keys Page Up and Page Down move.
const PAGE: isize = 15;

/// The column by which tasks are sorted.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Sort {
    #[default]
    Name,
    Machine,
    Processor,
    Memory,
    Network,
    Restarts,
}

/// What the user wants from outside of the screen.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    Quit,
    /// The output of a command: a title, and the arguments.
    Command(String, Vec<String>),
    /// A shell in this container.
    Shell(String),
}

#[derive(Default)]
pub(super) struct State {
    pub(super) latest: Latest,
    pub(super) sort: Sort,
    pub(super) filter: String,
    /// Whether keys go to the filter.
    pub(super) is_typing: bool,
    /// The name and the id of the chosen task. When a task is replaced, its successor is chosen.
    chosen: (String, String),
    pub(super) pane: Option<Pane>,
    /// Why the last key did nothing.
    pub(super) notice: Option<String>,
}

impl State {
    pub(super) fn machine_of(&self, task: &TaskOverview) -> &str {
        let node = self
            .latest
            .overview
            .nodes
            .iter()
            .find(|node| node.id == task.node_id);
        node.map_or("", |node| node.name.as_str())
    }

    /// The tasks that match the filter, sorted.
    pub(super) fn tasks(&self) -> Vec<&TaskOverview> {
        let filter = self.filter.to_lowercase();
        let all = self
            .latest
            .overview
            .tasks
            .iter()
            .map(|task| (task, self.machine_of(task)));
        let matches = |(task, machine): &(&TaskOverview, &str)| {
            [task.name.as_str(), machine, state_word(task)]
                .iter()
                .any(|text| text.to_lowercase().contains(&filter))
        };
        let mut tasks: Vec<(&TaskOverview, &str)> = all.filter(matches).collect();
        let key = |task: &TaskOverview| {
            let usage = task.usage.unwrap_or_default();
            match self.sort {
                Sort::Name | Sort::Machine => 0.0,
                Sort::Processor => usage.processors,
                Sort::Memory => usage.memory_bytes as f64,
                Sort::Network => {
                    usage.received_per_second.unwrap_or(0.0) + usage.sent_per_second.unwrap_or(0.0)
                }
                Sort::Restarts => task.restarts as f64,
            }
        };
        tasks.sort_by(|a, b| {
            key(b.0)
                .total_cmp(&key(a.0))
                .then_with(|| natural::compare(&a.0.name, &b.0.name))
        });
        if self.sort == Sort::Machine {
            tasks.sort_by(|a, b| natural::compare(a.1, b.1));
        }
        tasks.into_iter().map(|(task, _)| task).collect()
    }

    /// The row of the chosen task.
    pub(super) fn row(&self, tasks: &[&TaskOverview]) -> usize {
        let (name, id) = &self.chosen;
        tasks
            .iter()
            .position(|task| task.id == *id)
            .or_else(|| tasks.iter().position(|task| task.name == *name))
            .unwrap_or(0)
    }

    pub(super) fn press(&mut self, key: KeyEvent) -> Option<Action> {
        self.notice = None;
        match key.code {
            KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => {
                return Some(Action::Quit);
            }
            KeyCode::Char(letter) if self.is_typing => self.filter.push(letter),
            KeyCode::Backspace if self.is_typing => drop(self.filter.pop()),
            KeyCode::Enter if self.is_typing => self.is_typing = false,
            KeyCode::Up | KeyCode::Char('k') => self.scroll(-1),
            KeyCode::Down | KeyCode::Char('j') => self.scroll(1),
            KeyCode::PageUp => self.scroll(-PAGE),
            KeyCode::PageDown => self.scroll(PAGE),
            KeyCode::Home => self.scroll(-isize::MAX),
            KeyCode::End => self.scroll(isize::MAX),
            KeyCode::Esc | KeyCode::Char('q') if self.pane.is_some() => self.pane = None,
            _ if self.pane.is_some() => {}
            KeyCode::Esc => (self.filter, self.is_typing) = (String::new(), false),
            KeyCode::Char('q') => return Some(Action::Quit),
            KeyCode::Char('/') => self.is_typing = true,
            KeyCode::Char('o') => {
                let order = [
                    Sort::Name,
                    Sort::Processor,
                    Sort::Memory,
                    Sort::Network,
                    Sort::Restarts,
                    Sort::Machine,
                    Sort::Name,
                ];
                self.sort = order
                    .into_iter()
                    .skip_while(|sort| *sort != self.sort)
                    .nth(1)
                    .unwrap_or_default();
            }
            KeyCode::Enter => return self.action('w'),
            KeyCode::Char(letter @ ('l' | 'w' | 's')) => return self.action(letter),
            _ => {}
        }
        None
    }

    fn scroll(&mut self, rows: isize) {
        if let Some(pane) = &self.pane {
            return pane
                .scroll_offset
                .set(pane.scroll_offset.get().saturating_add_signed(-rows));
        }
        let tasks = self.tasks();
        let row = self
            .row(&tasks)
            .saturating_add_signed(rows)
            .min(tasks.len().saturating_sub(1));
        if let Some(task) = tasks.get(row) {
            self.chosen = (task.name.clone(), task.id.clone());
        }
    }

    fn action(&mut self, letter: char) -> Option<Action> {
        let tasks = self.tasks();
        let task = (*tasks.get(self.row(&tasks))?).clone();
        let (name, service) = (task.name.as_str(), task.service_id.as_str());
        let command = |title: &str, words: String| {
            Some(Action::Command(
                format!("{title} {name}"),
                words.split(' ').map(str::to_owned).collect(),
            ))
        };
        match (letter, task.container.as_deref().unwrap_or_default()) {
            ('w', _) => command("Why", format!("why {service}.{}", task.slot)),
            // A task that waits for its restart has printed nothing.
            ('l', _) if task.is_failing => command(
                "Logs of all replicas like",
                format!("service logs -f -n 200 {service}"),
            ),
            ('l', _) => command(
                "Logs of",
                format!("service logs -f -n 200 --raw {}", task.id),
            ),
            (_, "") => {
                self.notice = Some(format!(
                    "{name} has no running container, so there is no shell"
                ));
                None
            }
            (_, container) => Some(Action::Shell(container.to_owned())),
        }
    }
}

/// The state of a task in one word.
pub(super) fn state_word(task: &TaskOverview) -> &str {
    match task.state.as_str() {
        "ready" | "running" | "starting" if task.is_failing => "failing",
        state => state,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use shoal_api_types::objects::Overview;
    use shoal_samples::typed;

    use super::*;

    #[test]
    fn keys_sort_filter_and_choose_a_task() {
        let task = |name: &str, memory: u64| json!({"ID": name, "Name": name, "Container": name, "Usage": {"MemoryBytes": memory}});
        let mut state = State::default();
        state.latest.overview = typed::<Overview>(
            json!({"Tasks": [task("web.10", 3), task("web.2", 1), task("db.1", 2)]}),
        )
        .into();
        let mut after = |keys: &str| {
            let action = keys
                .chars()
                .map(|key| {
                    state.press(
                        if key == '\n' {
                            KeyCode::Enter
                        } else {
                            KeyCode::Char(key)
                        }
                        .into(),
                    )
                })
                .reduce(|_, last| last);
            (
                Vec::from_iter(state.tasks().iter().map(|task| task.name.as_str())).join(" "),
                action.flatten(),
            )
        };
        assert_eq!(after("").0, "db.1 web.2 web.10");
        assert_eq!(after("oo").0, "web.10 db.1 web.2");
        assert_eq!(
            after("/WEB\njjjs"),
            ("web.10 web.2".into(), Some(Action::Shell("web.2".into())))
        );
    }
}
