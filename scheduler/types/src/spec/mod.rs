//! Specs: what users ask for, in the format of Docker's Swarm API (1.41 to 1.50).
//!
//! These types are read from a spec's JSON and hold the fields that Shoal knows. The registry keeps the JSON itself, so
//! fields that this version doesn't know are not lost. Of all these types, only [`Protocol`] is also encoded with
//! bincode, because reports contain it.

mod allow;
mod cluster;
mod compose;
mod constraint;
mod container;
mod cut_off;
mod dependencies;
mod endpoint;
#[doc(hidden)]
pub mod engine_settings;
mod exclusions;
mod extras;
mod file;
pub mod floating;
mod folders;
mod host_access;
mod image;
mod json;
mod labels;
mod mount;
pub mod namespace;
mod network;
mod node;
mod placement;
mod policy;
mod privileges;
pub mod quantity;
mod resources;
mod restored;
mod schedule;
mod service;
mod shares;
mod site;
mod template;
mod validate;
mod volume_server;
mod volume_settings;
mod x_shoal;
pub mod zone;

pub use cluster::{ClusterSpec, Orchestration, UnusedSettings};
pub(crate) use constraint::ConstraintKey;
pub use constraint::{BadConstraint, Constraint, label_name};
pub use container::{
    ConfigFile, ContainerSpec, FileReference, FileTarget, Healthcheck, SecretFile, Ulimit,
};
pub use dependencies::{Condition, Dependency, cycle_through};
pub use endpoint::{EndpointSpec, PortConfig, Protocol, PublishMode};
#[doc(hidden)]
pub use exclusions::Exclusion;
pub use extras::{Extras, Hook, KernelNamespace, PortAddress};
pub use file::{FileKind, FileSpec};
pub use folders::Folder;
pub use host_access::{Device, Gpus};
pub use image::{BadImage, check_image};
pub use mount::{BindOptions, DriverConfig, Mount, MountType, TmpfsOptions, VolumeOptions};
pub use network::{Ipam, IpamConfig, NetworkSpec, PREDEFINED_NETWORKS};
pub use node::{Availability, NodeSpec};
pub use placement::{Placement, Platform, Preference, SpreadOver};
pub use policy::{FailureAction, RestartCondition, RestartPolicy, UpdateConfig, UpdateOrder};
pub use privileges::{AppArmor, DnsConfig, Privileges, SeLinux, Seccomp};
pub use resources::{DiscreteResource, GenericResource, NamedResource, ResourceLimits, Resources};
pub use schedule::{Overlap, Schedule};
pub use service::{
    DataPolicy, JobMode, Mode, NetworkAttachment, ProxyProtocol, Replicated, ServiceSpec, TaskSpec,
};
pub use shares::Share;
#[doc(hidden)]
pub use shares::equipment_words;
pub use site::{PRIVATE_ENDS, SITE_PORTS, Site, is_public_name};
pub use validate::SpecError;
pub use volume_settings::Copies;
