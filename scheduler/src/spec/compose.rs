//! What the labels of a service say about its place in a Compose project.

use super::{ServiceSpec, namespace};

impl ServiceSpec {
    /// The label with the name that a service has in its file, if its full name does not tell it.
    pub const SHORT_NAME_LABEL: &'static str = "com.docker.stack.service";
    /// The label with Compose's `container_name`. If it is empty, containers get Compose's usual names.
    pub const CONTAINER_NAME_LABEL: &'static str = "com.docker.stack.container-name";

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
