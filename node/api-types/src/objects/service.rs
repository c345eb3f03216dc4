//! Services, and the secrets and configs that they use.

use shoal_scheduler::spec::{DriverConfig, PortConfig, ServiceSpec};

use super::{Labels, Spec, Version, is_default};

objects! {
    pub struct Service<S = Spec<ServiceSpec>> {
        #[serde(rename = "ID")]
        id: String,
        version: Version,
        created_at: String,
        updated_at: String,
        spec: S,
        #[serde(skip_serializing_if = "Option::is_none")]
        previous_spec: Option<S>,
        endpoint: Endpoint,
        #[serde(skip_serializing_if = "is_default")]
        update_status: UpdateStatus,
        #[serde(skip_serializing_if = "Option::is_none")]
        service_status: Option<ServiceStatus>,
        #[serde(skip_serializing_if = "Option::is_none")]
        job_status: Option<JobStatus>,
        #[serde(skip_serializing_if = "Option::is_none")]
        shoal: Option<ServiceExtras<S>>,
    }

    pub struct ServiceStatus {
        running_tasks: u64,
        desired_tasks: u64,
        completed_tasks: u64,
    }

    pub struct JobStatus {
        job_iteration: Version,
        last_execution: String,
    }

    pub struct UpdateStatus {
        state: String,
        started_at: String,
        #[serde(skip_serializing_if = "is_default")]
        completed_at: String,
        message: String,
    }

    /// The ports and virtual addresses that a service got for its endpoint's spec.
    pub struct Endpoint {
        spec: WantedEndpoint,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        ports: Vec<PortConfig>,
        #[serde(rename = "VirtualIPs", skip_serializing_if = "Vec::is_empty")]
        virtual_ips: Vec<VirtualIp>,
    }

    pub struct WantedEndpoint {
        #[serde(skip_serializing_if = "Option::is_none")]
        mode: Option<String>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        ports: Vec<PortConfig>,
    }

    /// An address that stands for all tasks of a service, with the prefix length of its network.
    pub struct VirtualIp {
        #[serde(rename = "NetworkID")]
        network_id: String,
        addr: String,
    }

    /// Fields that Docker's API lacks.
    pub struct ServiceExtras<S = Spec<ServiceSpec>> {
        #[serde(skip_serializing_if = "Vec::is_empty")]
        conflicts: Vec<Conflict<S>>,
        /// What is wrong with the service's websites, one sentence each.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        site_troubles: Vec<String>,
    }

    pub struct Conflict<S = Spec<ServiceSpec>> {
        author: String,
        written_at: String,
        removed: bool,
        spec: Option<S>,
    }

    /// A secret or a config.
    pub struct File {
        #[serde(rename = "ID")]
        id: String,
        version: Version,
        created_at: String,
        updated_at: String,
        spec: Spec<FileContents>,
        /// Not in Docker's API: the nodes that can decrypt a secret.
        #[serde(skip_serializing_if = "Option::is_none")]
        readers: Option<Vec<String>>,
    }

    pub struct FileContents {
        name: String,
        labels: Labels,
        #[serde(skip_serializing_if = "Option::is_none")]
        templating: Option<DriverConfig>,
        #[serde(skip_serializing_if = "is_default")]
        driver: DriverConfig,
        /// In Base64. The API never returns that of a secret.
        #[serde(skip_serializing_if = "is_default")]
        data: String,
    }

    /// The answer to a request that creates something.
    pub struct Created {
        #[serde(rename = "ID", alias = "Id")]
        id: String,
    }
}
