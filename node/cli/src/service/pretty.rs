//! `shoal service inspect --pretty`: a service in Docker's format for people.

use std::time::Duration;

use shoal_api_types::objects::{Labels, Service, spec};
use shoal_options::size;
use shoal_scheduler::spec::quantity::duration_text;
use shoal_scheduler::spec::{UpdateConfig, UpdateOrder};

use super::list::mode;
use crate::format::words::harmless;

/// Formats a service.
pub(super) fn text(service: &Service) -> String {
    let mut lines = vec![
        String::new(),
        format!("ID:\t\t{}", service.id),
        format!("Name:\t\t{}", service.spec.name),
    ];
    labels(&mut lines, "Labels:", &service.spec.labels);
    lines.push(format!("Service Mode:\t{}", mode_words(service)));
    if let Some(replicas) = service.spec.mode.replicated.and_then(|mode| mode.replicas) {
        lines.push(format!(" Replicas:\t{replicas}"));
    }
    update_status(service, &mut lines);
    placement(service, &mut lines);
    rollout(service.spec.update_config.as_ref(), "Update", &mut lines);
    rollout(
        service.spec.rollback_config.as_ref(),
        "Rollback",
        &mut lines,
    );
    container(service, &mut lines);
    mounts(service, &mut lines);
    resources(service, &mut lines);
    endpoint(service, &mut lines);
    health(service, &mut lines);
    // Tabs align the values. All other control characters come from the spec, and could control the terminal.
    let lines = lines.iter().map(|line| {
        let parts: Vec<String> = line.split('\t').map(harmless).collect();
        parts.join("\t")
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn mode_words(service: &Service) -> &'static str {
    match mode(service) {
        "global" => "Global",
        "replicated job" => "ReplicatedJob",
        "global job" => "GlobalJob",
        _ => "Replicated",
    }
}

fn labels(lines: &mut Vec<String>, title: &str, labels: &Labels) {
    if !labels.is_empty() {
        lines.push(title.to_owned());
        lines.extend(labels.iter().map(|(key, value)| format!(" {key}={value}")));
    }
}

fn update_status(service: &Service, lines: &mut Vec<String>) {
    let status = &service.update_status;
    if status.state.is_empty() {
        return;
    }
    lines.push("UpdateStatus:".into());
    lines.push(format!(" State:\t\t{}", status.state));
    for (title, at) in [
        ("Started", &status.started_at),
        ("Completed", &status.completed_at),
    ] {
        if !at.is_empty() {
            lines.push(format!(" {title}:\t{at}"));
        }
    }
    lines.push(format!(" Message:\t{}", status.message));
}

fn placement(service: &Service, lines: &mut Vec<String>) {
    let constraints = &service.spec.task_template.placement.constraints;
    let max = service.spec.task_template.placement.max_replicas;
    if constraints.is_empty() && max == 0 {
        return;
    }
    lines.push("Placement:".into());
    if !constraints.is_empty() {
        lines.push(format!(" Constraints:\t[{}]", constraints.join(" ")));
    }
    if max > 0 {
        lines.push(format!(" Max Replicas Per Node:\t{max}"));
    }
}

fn rollout(config: Option<&UpdateConfig>, kind: &str, lines: &mut Vec<String>) {
    let Some(config) = config else { return };
    lines.push(format!("{kind}Config:"));
    lines.push(format!(" Parallelism:\t{}", config.parallelism));
    if config.delay > Some(Duration::ZERO) {
        lines.push(format!(" Delay:\t\t{}", span(config.delay)));
    }
    let order = if config.order == UpdateOrder::StartFirst {
        "start-first"
    } else {
        "stop-first"
    };
    lines.extend([
        format!(" On failure:\t{}", spec::word(config.failure_action)),
        format!(" Monitoring Period: {}", span(config.monitor)),
        format!(" Max failure ratio: {}", config.max_failure_ratio),
        format!(" {:<19}{order}", format!("{kind} order:")),
    ]);
}

fn span(time: Option<Duration>) -> String {
    duration_text(i64::try_from(time.unwrap_or_default().as_nanos()).unwrap_or(i64::MAX))
}

fn container(service: &Service, lines: &mut Vec<String>) {
    let container = service.spec.container();
    lines.push("ContainerSpec:".into());
    lines.push(format!(" Image:\t\t{}", container.image));
    // Like Docker's output, each of these lines ends with a space.
    for (title, texts) in [
        ("Command", &container.command),
        ("Args", &container.args),
        ("Env", &container.env),
    ] {
        if !texts.is_empty() {
            let tabs = if title == "Command" { "\t" } else { "\t\t" };
            lines.push(format!(" {title}:{tabs}{} ", texts.join(" ")));
        }
    }
    for (title, text) in [("Dir", &container.dir), ("User", &container.user)] {
        if !text.is_empty() {
            lines.push(format!(" {title}:\t\t{text}"));
        }
    }
    if let Some(init) = container.init {
        lines.push(format!(" Init:\t\t{init}"));
    }
}

fn mounts(service: &Service, lines: &mut Vec<String>) {
    let container = service.spec.container();
    let mounts = &container.mounts;
    if !mounts.is_empty() {
        lines.push("Mounts:".into());
    }
    for mount in mounts {
        let read_only = mount.read_only;
        lines.push(format!(" Target:\t{}", mount.target));
        lines.push(format!("  Source:\t{}", mount.source));
        lines.push(format!("  ReadOnly:\t{read_only}"));
        lines.push(format!("  Type:\t\t{}", spec::word(mount.kind)));
    }
    let configs = Vec::from_iter(
        container
            .configs
            .iter()
            .map(|one| (&one.file, &one.config_name)),
    );
    let secrets = Vec::from_iter(
        container
            .secrets
            .iter()
            .map(|one| (&one.file, &one.secret_name)),
    );
    for (title, files) in [("Configs:", configs), ("Secrets:", secrets)] {
        if !files.is_empty() {
            lines.push(title.into());
        }
        for (file, name) in files {
            lines.push(format!(
                " Target:\t{}",
                file.as_ref().map_or("", |file| &file.name)
            ));
            lines.push(format!("  Source:\t{name}"));
        }
    }
}

fn resources(service: &Service, lines: &mut Vec<String>) {
    let all = &service.spec.task_template.resources;
    let groups = [("Reservations", &all.reservations), ("Limits", &all.limits)]
        .map(|(group, of)| (group, of.nano_cpus, of.memory_bytes.unsigned_abs()));
    if groups
        .iter()
        .all(|(_, cpus, memory)| *cpus == 0 && *memory == 0)
    {
        return;
    }
    lines.push("Resources:".into());
    for (group, cpus, memory) in groups {
        if cpus == 0 && memory == 0 {
            continue;
        }
        lines.push(format!(" {group}:"));
        if cpus > 0 {
            lines.push(format!("  CPU:\t\t{}", cpus as f64 / 1e9));
        }
        if memory > 0 {
            lines.push(format!("  Memory:\t{}", size::show(memory)));
        }
    }
}

fn endpoint(service: &Service, lines: &mut Vec<String>) {
    let networks = &service.spec.task_template.networks;
    if !networks.is_empty() {
        let names: Vec<&str> = networks.iter().map(|net| net.target.as_str()).collect();
        lines.push(format!("Networks: {} ", names.join(" ")));
    }
    lines.push(format!(
        "Endpoint Mode:\t{}",
        service
            .spec
            .endpoint_spec
            .as_ref()
            .map_or("", |spec| &spec.mode)
    ));
    let ports = &service.endpoint.ports;
    if !ports.is_empty() {
        lines.push("Ports:".into());
    }
    for port in ports {
        lines.extend([
            format!(" PublishedPort = {}", port.published_port),
            format!("  Protocol = {}", port.protocol),
            format!("  TargetPort = {}", port.target_port),
            format!("  PublishMode = {}", spec::word(port.publish_mode)),
        ]);
    }
}

fn health(service: &Service, lines: &mut Vec<String>) {
    let Some(check) = &service.spec.container().healthcheck else {
        return;
    };
    lines.extend([
        " Healthcheck:".to_owned(),
        format!("  Interval = {}", span(check.interval)),
        format!("  Retries = {}", check.retries),
        format!("  StartPeriod =\t{}", span(check.start_period)),
        format!("  Timeout =\t{}", span(check.timeout)),
    ]);
    let tests = &check.test;
    if !tests.is_empty() {
        lines.push("  Tests:".into());
        lines.extend(tests.iter().map(|test| format!("\t Test = {test}")));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use shoal_samples::typed;

    use super::*;

    #[test]
    fn control_characters_of_a_spec_are_not_printed() {
        let labels = json!({"a": "\u{1b}[2J\nName:\t\tother"});
        let shown = text(&typed(json!({"Spec": {"Name": "web", "Labels": labels}})));
        assert!(shown.contains("\nName:\t\tweb\n"), "{shown:?}");
        assert!(shown.contains("\n a= [2J Name:\t\tother\n"), "{shown:?}");
    }
}
