//! What the labels of a service say about its place in a Compose project.

use super::{ServiceSpec, namespace};

/// The maximum length of a label in DNS.
const HOST_NAME_MAX: usize = 63;

impl ServiceSpec {
    /// The label with the name that a service has in its file, if its full name does not tell it.
    pub const SHORT_NAME_LABEL: &'static str = "com.docker.stack.service";
    /// The label with Compose's `container_name`. If it is empty, containers get Compose's usual names.
    pub const CONTAINER_NAME_LABEL: &'static str = "com.docker.stack.container-name";
    /// The label with the last value of `ForceUpdate` that has asked only for a restart. Any other one asks for new containers.
    pub const RESTART_LABEL: &'static str = "com.docker.stack.restart";
    /// The label with the image that an update or an undo has brought. Unlike `up`, such a change starts no stopped container.
    pub const UPDATED_LABEL: &'static str = "com.docker.stack.updated";
    /// The [level of features](crate::machine::NodeFacts::feature_level) whose nodes [keep containers](Self::keeps_containers),
    /// and share namespaces between stacks.
    pub const CONTAINERS_LEVEL: u32 = 5;

    /// Its name in its Compose file.
    #[must_use]
    pub fn short_name(&self) -> &str {
        let labelled = self.labels.get(Self::SHORT_NAME_LABEL).map(String::as_str);
        labelled
            .or_else(|| self.name.strip_prefix(self.stack()?)?.strip_prefix('_'))
            .unwrap_or(&self.name)
    }

    /// The Compose project by whose names and labels its containers go. That of a namespace has none outside of it: its
    /// people could take the names of other people's containers.
    #[must_use]
    pub fn project(&self) -> Option<&str> {
        self.stack().filter(|_| {
            self.labels.contains_key(Self::CONTAINER_NAME_LABEL)
                && namespace::of(&self.name).is_none()
        })
    }

    /// The name that Docker Compose would give the container of a replica. That of a global service has no number.
    #[must_use]
    pub fn container_name(&self, number: Option<u64>) -> Option<String> {
        let project = self.project()?;
        match (
            self.labels
                .get(Self::CONTAINER_NAME_LABEL)
                .filter(|name| !name.is_empty()),
            number,
        ) {
            (Some(name), Some(1) | None) => Some(name.clone()),
            (_, Some(number)) => Some(format!("{project}-{}-{number}", self.short_name())),
            (None, None) => None,
        }
    }

    /// Whether its containers outlast their tasks, and other programs may stop, start and replace them.
    #[must_use]
    pub fn keeps_containers(&self) -> bool {
        self.project().is_some() && !self.mode.is_job() && !self.is_one_off()
    }

    /// Whether a user has asked for new containers since the service had an earlier spec.
    #[must_use]
    pub fn recreates_since(&self, earlier: &Self) -> bool {
        let forced = self.task_template.force_update;
        forced != earlier.task_template.force_update
            && self.labels.get(Self::RESTART_LABEL) != Some(&forced.to_string())
    }

    /// Whether an update or an undo has replaced the image of an earlier spec.
    #[must_use]
    pub fn is_update_of(&self, earlier: &Self) -> bool {
        let image = &self.container().image;
        *image != earlier.container().image && self.labels.get(Self::UPDATED_LABEL) == Some(image)
    }

    /// The host name of a replica whose file gives none. Compose takes the container's id, but that changes with a move.
    /// Programs ask the engine about themselves by their host name, so it is the container's name, as a label of DNS.
    #[must_use]
    pub fn default_host_name(&self, number: Option<u64>) -> Option<String> {
        let name = self
            .container_name(number)
            .filter(|_| self.container().hostname.is_empty() && self.keeps_containers())?;
        let name = name.replace(|one: char| !one.is_ascii_alphanumeric(), "-");
        // The end tells the replicas apart.
        Some(
            name[name.len().saturating_sub(HOST_NAME_MAX)..]
                .trim_matches('-')
                .to_owned(),
        )
    }

    /// Whether it is a single command of `compose run`.
    #[must_use]
    pub fn is_one_off(&self) -> bool {
        self.labels.contains_key(Self::SHORT_NAME_LABEL) && self.extras().is_one_off
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_host_name_is_a_label_of_dns() {
        let name = |stack: &str| {
            let labels = [
                (ServiceSpec::STACK_LABEL, stack),
                (ServiceSpec::CONTAINER_NAME_LABEL, ""),
            ];
            let spec = ServiceSpec {
                name: format!("{stack}_db"),
                labels: labels
                    .map(|(label, value)| (label.into(), value.into()))
                    .into(),
                ..ServiceSpec::default()
            };
            spec.default_host_name(Some(2)).unwrap()
        };
        assert_eq!(name("my_shop"), "my-shop-db-2");
        assert_eq!(name(&"a".repeat(99)), "a".repeat(58) + "-db-2");
    }

    #[test]
    fn containers_have_the_names_of_compose_except_in_a_namespace() {
        let name = |stack: &str, given: &str, slot| {
            let labels = [
                (ServiceSpec::STACK_LABEL, stack),
                (ServiceSpec::CONTAINER_NAME_LABEL, given),
            ];
            let labels = labels
                .map(|(label, value)| (label.to_owned(), value.to_owned()))
                .into();
            ServiceSpec {
                name: format!("{stack}_db"),
                labels,
                ..ServiceSpec::default()
            }
            .container_name(Some(slot))
        };
        assert_eq!(name("my_shop", "", 1).unwrap(), "my_shop-db-1");
        assert_eq!(name("shop", "postgres", 1).unwrap(), "postgres");
        assert_eq!(name("shop", "postgres", 2).unwrap(), "shop-db-2");
        assert_eq!(
            name(&namespace::full_name("kim", "shop"), "postgres", 1),
            None
        );
    }
}
