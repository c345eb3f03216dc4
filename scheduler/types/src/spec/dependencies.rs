//! The services for which a service waits before it starts: Compose's `depends_on`.

use std::collections::BTreeSet;

use super::{ServiceSpec, SpecError, host_access::items, namespace};

/// What another service must have reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// One of its tasks has started.
    Started,
    /// One of its tasks runs, and has passed its health check if it has one.
    Healthy,
    /// It has run to its end without an error.
    Completed,
}

/// A service for which another one waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dependency<'a> {
    /// Its name, with or without that of the stack.
    pub name: &'a str,
    /// What it must have reached.
    pub condition: Condition,
    /// Whether the other service starts after a while even if this one has not reached the condition.
    pub is_optional: bool,
}

impl<'a> Dependency<'a> {
    /// Reads `NAME[:CONDITION][:optional]`.
    fn parse(text: &'a str) -> Result<Self, String> {
        let required = text.strip_suffix(":optional");
        let (is_optional, text) = (required.is_some(), required.unwrap_or(text));
        let (name, condition) = match text.split_once(':') {
            None => (text, Condition::Started),
            Some((name, "service_started")) => (name, Condition::Started),
            Some((name, "service_healthy")) => (name, Condition::Healthy),
            Some((name, "service_completed_successfully")) => (name, Condition::Completed),
            Some(_) => return Err("a condition can be service_started, service_healthy or service_completed_successfully".to_owned()),
        };
        match !name.is_empty()
            && name
                .chars()
                .all(|one| one.is_ascii_alphanumeric() || "-_.".contains(one))
        {
            true => Ok(Self {
                name,
                condition,
                is_optional,
            }),
            false => Err(format!("{name:?} is not the name of a service")),
        }
    }

    /// Finds the service by its name: first in the stack of the service that waits, then in its namespace, then
    /// in the whole cluster. Other namespaces stay hidden.
    pub fn find<T>(&self, waiting: &ServiceSpec, named: impl Fn(&str) -> Option<T>) -> Option<T> {
        let in_stack = waiting
            .stack()
            .and_then(|stack| named(&ServiceSpec::name_in_stack(stack, self.name)));
        let in_namespace = || {
            named(&namespace::full_name(
                namespace::of(&waiting.name)?,
                self.name,
            ))
        };
        let is_foreign = matches!((namespace::of(&waiting.name), namespace::of(self.name)), (Some(own), Some(other)) if own != other);
        in_stack
            .or_else(in_namespace)
            .or_else(|| named(self.name).filter(|_| !is_foreign))
    }
}

impl ServiceSpec {
    /// The label for Compose's `depends_on`, such as `cache,db:service_healthy`.
    pub const DEPENDS_LABEL: &'static str = "shoal.depends_on";

    /// The label of services that were deployed as Docker Compose would run them.
    pub const DIALECT_LABEL: &'static str = "com.docker.stack.dialect";

    /// The label of each service of a project with copies. Its value is their number.
    pub const COPIES_LABEL: &'static str = "com.docker.stack.copies";

    /// The services for which it waits.
    #[must_use]
    pub fn dependencies(&self) -> Vec<Dependency<'_>> {
        self.read_dependencies().ok().flatten().unwrap_or_default()
    }

    pub(super) fn read_dependencies(&self) -> Result<Option<Vec<Dependency<'_>>>, SpecError> {
        self.read_label(Self::DEPENDS_LABEL, |value| {
            items(value).map(Dependency::parse).collect()
        })
    }
}

/// Finds services that wait for each other, `start` among them. Returns them as text, such as `a -> b -> a`. `named`:
/// finds a service by its name.
pub fn cycle_through<'a>(
    start: &'a ServiceSpec,
    named: impl Fn(&str) -> Option<&'a ServiceSpec>,
) -> Option<String> {
    let named = |name: &str| {
        if name == start.name {
            Some(start)
        } else {
            named(name)
        }
    };
    let (mut open, mut seen) = (vec![(start, start.name.clone())], BTreeSet::new());
    while let Some((spec, path)) = open.pop() {
        for next in spec
            .dependencies()
            .iter()
            .filter_map(|one| one.find(spec, named))
        {
            let path = format!("{path} -> {}", next.name);
            if next.name == start.name {
                return Some(path);
            }
            if seen.insert(&next.name) {
                open.push((next, path));
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service(name: &str, depends_on: &str) -> ServiceSpec {
        let labels = [
            (ServiceSpec::DEPENDS_LABEL, depends_on),
            (ServiceSpec::STACK_LABEL, "app"),
        ];
        let labels = labels
            .map(|(label, value)| (label.to_owned(), value.to_owned()))
            .into();
        ServiceSpec {
            name: name.into(),
            labels,
            ..ServiceSpec::default()
        }
    }

    #[test]
    fn conditions_have_the_names_of_compose() {
        let spec = service(
            "web",
            "a, b:service_healthy:optional,c:service_completed_successfully",
        );
        let read: Vec<_> = spec
            .dependencies()
            .iter()
            .map(|one| (one.name, one.condition, one.is_optional))
            .collect();
        assert_eq!(
            read,
            [
                ("a", Condition::Started, false),
                ("b", Condition::Healthy, true),
                ("c", Condition::Completed, false)
            ]
        );
        for wrong in ["a:healthy", ":optional", "a b"] {
            assert!(
                service("web", wrong).read_dependencies().is_err(),
                "{wrong}"
            );
        }
    }

    #[test]
    fn only_a_cycle_through_the_service_itself_is_found() {
        let others = [
            service("app_b", "c,missing"),
            service("app_c", "shared"),
            service("shared", "b"),
        ];
        let cycle = |start: &ServiceSpec| {
            cycle_through(start, |name| others.iter().find(|one| one.name == name))
        };
        assert_eq!(cycle(&service("app_a", "b")), None);
        assert_eq!(
            cycle(&others[0]).unwrap(),
            "app_b -> app_c -> shared -> app_b"
        );
        assert_eq!(cycle(&service("shared", "")), None);
        assert_eq!(cycle(&service("app_a", "a")).unwrap(), "app_a -> app_a");
    }
}
