//! How files are read.

#![expect(missing_docs, reason = "public only for the other crates of a node")]

/// Docker Compose and `docker stack deploy` give some files different meanings, and people depend on both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Dialect {
    #[default]
    Stack,
    Compose,
}

impl Dialect {
    /// The label of the services that were read in Compose's dialect.
    pub const LABEL: &'static str = shoal_scheduler::spec::ServiceSpec::DIALECT_LABEL;

    pub(crate) fn is_compose(self) -> bool {
        self == Self::Compose
    }
}

/// The choices of a command.
#[derive(Clone, Debug, Default)]
pub struct Options {
    pub dialect: Dialect,
    /// The name of the stack. `None`: it is found as Compose finds it.
    pub name: Option<String>,
    /// The active profiles. Empty: those in `COMPOSE_PROFILES`.
    pub profiles: Vec<String>,
    /// Services that the user has named. They are active whatever their profiles are.
    pub services: Vec<String>,
}
