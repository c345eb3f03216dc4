//! Checks that the [`Extras`] of a spec keep its containers within a grant.

use super::{Grant, Permit};
use crate::spec::{
    Extras, ServiceSpec,
    engine_settings::{Reach, reach},
};

/// Returns the first thing that the grant does not allow, for users.
pub(super) fn check(grant: &Grant, spec: &ServiceSpec) -> Result<(), String> {
    let Some(label) = spec.labels.get(ServiceSpec::EXTRAS_LABEL) else {
        return Ok(());
    };
    let Ok(Extras {
        host_config,
        mac_address,
        listen,
        folders,
        engine_binds,
        post_start,
        pre_stop,
        foreign_joins,
        ..
    }) = serde_json::from_str(label)
    else {
        return grant.check_admin("use unknown settings of a container");
    };
    if !foreign_joins.is_empty() {
        grant.check_admin("share a namespace with another stack")?;
    }
    for (name, value) in &host_config {
        let what = format!("the container's setting {name}");
        match reach(name, value) {
            Some(Reach::Container) => {}
            Some(Reach::Privileges) => grant.check_permit(Permit::Capabilities, &what)?,
            Some(Reach::Devices) => grant.check_permit(Permit::Devices, &what)?,
            Some(Reach::Everything) | None => grant.check_admin(&format!("use {what}"))?,
        }
    }
    let needs = [
        (
            !mac_address.is_empty(),
            Permit::HostNetwork,
            "a MAC address",
        ),
        (
            !listen.is_empty(),
            Permit::HostNetwork,
            "a port with an address",
        ),
        (
            !folders.is_empty() || !engine_binds.is_empty(),
            Permit::BindMounts,
            "a folder of a machine",
        ),
        (
            post_start
                .iter()
                .chain(&pre_stop)
                .any(|hook| hook.privileged),
            Permit::Capabilities,
            "a privileged hook",
        ),
    ];
    for (_, permit, what) in needs.into_iter().filter(|(is_used, ..)| *is_used) {
        grant.check_permit(permit, what)?;
    }
    spec.joined_services()
        .values()
        .try_for_each(|name| grant.check_name(name))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_setting_is_checked_or_known_to_be_harmless() {
        let checked =
            "HostConfig MacAddress Listen Folders EngineBinds PostStart PreStop Joins ForeignJoins";
        let harmless = "Addresses Domainname ExposedPorts NoEntrypoint NoTemplates RunsUnhealthy Bundles OptionalMounts IsOneOff";
        let mut known = Vec::from_iter(checked.split(' ').chain(harmless.split(' ')));
        known.sort_unstable();
        let all = serde_json::to_value(Extras::default()).unwrap();
        let mut all = Vec::from_iter(all.as_object().unwrap().keys());
        all.sort_unstable();
        assert_eq!(all, known, "decide who may use a new setting");
    }

    fn is_allowed(extras: &str, permits: &[&str]) -> bool {
        let permits = permits.iter().map(|permit| (*permit).to_owned()).collect();
        let grant = Grant {
            namespace: "blog".into(),
            permits,
            ..Grant::default()
        };
        let spec = json!({
            "Name": crate::spec::namespace::full_name("blog", "web"),
            "Labels": {ServiceSpec::EXTRAS_LABEL: extras},
            "TaskTemplate": {"ContainerSpec": {"Image": "a", "CapabilityDrop": ["ALL"]}, "Networks": [{"Target": "none"}]},
        });
        crate::access::check_service(&grant, &serde_json::from_value(spec).unwrap()).is_ok()
    }

    #[test]
    fn each_setting_that_reaches_into_the_machine_needs_its_permit() {
        assert!(is_allowed(
            r#"{"HostConfig":{"ShmSize":1,"SecurityOpt":["no-new-privileges:true"],"Tmpfs":{"/t":"exec,size=1m"}}}"#,
            &[]
        ));
        for (extras, permit) in [
            (r#"{"HostConfig":{"PidMode":"host"}}"#, "capabilities"),
            (r#"{"HostConfig":{"Runtime":"other"}}"#, "capabilities"),
            (
                r#"{"HostConfig":{"SecurityOpt":["no-new-privileges","seccomp=unconfined"]}}"#,
                "capabilities",
            ),
            (r#"{"HostConfig":{"Tmpfs":{"/t":"dev"}}}"#, "capabilities"),
            (r#"{"PreStop":[{"Privileged":true}]}"#, "capabilities"),
            (r#"{"HostConfig":{"DeviceCgroupRules":["a"]}}"#, "devices"),
            (r#"{"Folders":[{"Path":"/srv"}]}"#, "bind-mounts"),
            (
                r#"{"Listen":[{"Address":"::1","Published":1,"Target":1,"Protocol":"tcp"}]}"#,
                "host-network",
            ),
        ] {
            assert!(
                !is_allowed(extras, &[]) && is_allowed(extras, &[permit]),
                "{extras}"
            );
        }
        for extras in [
            r#"{"New":1}"#,
            r#"{"HostConfig":{"Privileged":true}}"#,
            r#"{"HostConfig":{"PidMode":"container:other"}}"#,
        ] {
            assert!(
                !is_allowed(
                    extras,
                    &["capabilities", "devices", "bind-mounts", "host-network"]
                ),
                "{extras}"
            );
        }
    }
}
