//! Orders about services.

use std::sync::Arc;

use rand::RngExt;
use serde_json::value::RawValue;

use super::{
    draft::Draft,
    features, file, fixed_addresses, network, publishing, schedule, shared_volumes, site,
    volume::{self, copies, renaming, shared_by_replicas, sharing},
    voters,
};
use crate::{
    order::{Order, OrderError},
    payload::{EarlierRuns, ServiceRecord, json},
    peer::{
        Knowledge, Outbox,
        knowledge::{
            Desired,
            desired::{
                catalog::Node,
                quotas,
                service::{Service, finding_key},
            },
        },
    },
    registry::{Key, kind},
    spec::{Constraint, ServiceSpec, SpecError, cycle_through},
    task::ServiceId,
    update::{Finding, UpdateKind},
};

pub(super) fn draft_create(
    known: &Knowledge,
    out: &mut Outbox,
    spec_json: &str,
) -> Result<Draft, OrderError> {
    create(known, spec_json, &mut || {
        ServiceId(u128::from_le_bytes(out.rng.random()))
    })
}

fn create(
    known: &Knowledge,
    spec_json: &str,
    new_id: &mut dyn FnMut() -> ServiceId,
) -> Result<Draft, OrderError> {
    let (raw, spec) = read_spec(spec_json)?;
    spec.check_labels(None)?;
    spec.check_image(None)?;
    spec.check_volumes()?;
    if known.desired.catalog.service_named(&spec.name).is_some() {
        return Err(OrderError::NameTaken {
            kind: "service",
            name: spec.name,
        });
    }
    let ports = known.desired.catalog.ports();
    check_has_image(&known.desired, &spec)?;
    voters::check_singleton(&known.desired, &known.leased, &spec)?;
    publishing::check(&known.desired, &spec, None, &ports)?;
    check_references(&known.desired, &spec, None)?;
    super::volume::other_apps::check(&known.desired, &spec, None)?;
    let id = new_id();
    let given_ports = publishing::choose(&known.desired, id, &spec, &ports)?;
    let created_at = u64::try_from(known.clock.now.wall.as_millis()).unwrap_or(u64::MAX);
    let left = volume::data_left_for(&known.desired, &known.placing, &spec);
    let record = ServiceRecord {
        id,
        created_at,
        grown_at: 0,
        spec: raw,
        given_ports,
        previous_spec: None,
        update: None,
        after_another: false,
        job_iteration: 0,
        earlier_runs: None,
        scheduled: schedule::ordered(&spec, None, known.clock.now.wall)?,
        version_before: 0,
        data_of: left.as_ref().map(|(service, _)| *service),
        conflicts: Vec::new(),
    };
    let key = Key::of(kind::SERVICE, spec.name.clone());
    let mut draft = Draft::one(key, json(&record), id.to_string());
    draft
        .writes
        .extend(network::networks_again(&known.desired, &spec));
    match (
        left,
        shared_volumes::existing_data(&known.desired, id, &spec),
    ) {
        (Some(_), _) if spec.first_home().is_some() => {}
        (Some((_, warning)), _) => draft.warnings.push(warning),
        (None, Some(existing)) => {
            draft.writes.extend(existing.writes);
            draft.warnings.extend(existing.warnings);
        }
        (None, None) => {
            renaming::wait_for_decision(&known.desired, &known.placing, &mut draft, id, &spec)
        }
    }
    add_volumes(known, &mut draft, &spec, None)?;
    draft.warnings.extend(known.unprotected_warnings(&spec));
    draft.warnings.extend(known.zone_warning(&spec));
    draft
        .warnings
        .extend(voters::few_voters_warning(known, &spec));
    draft.warnings.extend(known.distant_voters_warning(&spec));
    let sites = site::warnings(&known.desired, &spec, &ports);
    Ok(with_warnings(draft, &spec, sites))
}

pub(super) fn draft_update(
    known: &Knowledge,
    id: ServiceId,
    version: u64,
    spec_json: Option<&str>,
) -> Result<Draft, OrderError> {
    let service = service(&known.desired, id)?;
    if !(service.spec_version..=service.version).contains(&version) {
        return Err(OrderError::OutOfSequence);
    }
    let (raw, spec) = next_spec(id, service, spec_json)?;
    // A service that has no image now can still be updated. A rollback to a spec without an image is always
    // allowed.
    if spec_json.is_some() && !service.spec.container().image.is_empty() {
        check_has_image(&known.desired, &spec)?;
    }
    if !service.spec.needs_lease() {
        voters::check_singleton(&known.desired, &known.leased, &spec)?;
    }
    let ports = known.desired.catalog.ports();
    publishing::check(&known.desired, &spec, Some(id), &ports)?;
    check_references(&known.desired, &spec, Some(id))?;
    super::volume::other_apps::check(&known.desired, &spec, Some(&service.spec))?;
    let given_ports = publishing::choose(&known.desired, id, &spec, &ports)?;
    let is_job = spec.mode.is_job();
    // `docker stack deploy` sends all services each time. Unchanged jobs must not run again.
    let runs_again = is_job && !service.has_the_runs_of(&spec);
    let templates =
        service
            .kept_templates
            .after(&service.spec, &spec, known.desired.all_know_apps());
    let changes_tasks = !is_job && templates.of(&spec) != service.template;
    let is_unfinished = service.unfinished().is_some();
    let kind = match spec_json {
        Some(_) => UpdateKind::Update,
        None => UpdateKind::Rollback,
    };
    let iteration = service.record.job_iteration;
    let bad = |error: serde_json::Error| OrderError::Json(error.to_string());
    let record = ServiceRecord {
        previous_spec: Some(serde_json::from_str(&service.spec_json).map_err(bad)?),
        grown_at: quotas::grown_at(&known.desired, service, &spec, known.clock.now.wall),
        spec: raw,
        given_ports,
        update: (changes_tasks || is_unfinished).then_some(kind),
        after_another: is_unfinished,
        job_iteration: iteration.saturating_add(u64::from(runs_again)),
        earlier_runs: (is_job && !runs_again).then_some(EarlierRuns {
            iteration,
            update: service.update,
        }),
        scheduled: schedule::ordered(&spec, Some(service), known.clock.now.wall)?,
        version_before: service.version,
        ..service.record.clone()
    };
    let key = Key::of(kind::SERVICE, spec.name.clone());
    let payload = known
        .desired
        .json_over(&key, &record)
        .map(|json| templates.written_into(json));
    let mut draft = Draft::one(key, payload, id.to_string());
    if !is_job || runs_again {
        draft
            .writes
            .extend(deletions_of_findings_and_jobs(&known.desired, service));
    }
    draft
        .writes
        .extend(network::networks_again(&known.desired, &spec));
    draft.warnings.extend(volume::data_not_continued(
        &known.desired,
        &service.spec,
        &spec,
    ));
    if spec_json.is_some() {
        draft
            .warnings
            .extend(renaming::replaced_volumes(&service.spec, &spec));
    }
    add_volumes(known, &mut draft, &spec, Some(&service.spec))?;
    draft.warnings.extend(known.unprotected_warnings(&spec));
    draft.warnings.extend(known.zone_warning(&spec));
    draft
        .warnings
        .extend(voters::few_voters_warning(known, &spec));
    draft.warnings.extend(known.distant_voters_warning(&spec));
    let sites = site::warnings(&known.desired, &spec, &ports);
    Ok(with_warnings(draft, &spec, sites))
}

/// Adds the servers of a service's shared volumes to a draft, and the warnings about its volumes. `before`: the spec that
/// the service has now.
fn add_volumes(
    known: &Knowledge,
    draft: &mut Draft,
    spec: &ServiceSpec,
    before: Option<&ServiceSpec>,
) -> Result<(), OrderError> {
    let desired = &known.desired;
    copies::check_versions(desired, spec)?;
    super::volume::mirrors::check(desired, spec)?;
    shared_volumes::check(desired, spec)?;
    for order in shared_volumes::orders(desired, spec, before) {
        let server = match order {
            Order::UpdateService {
                service,
                version,
                spec_json,
            } => draft_update(known, service, version, spec_json.as_deref())?,
            Order::CreateService { spec_json } => {
                let unique = format!("{} {:?} {spec_json}", draft.id, known.clock.now.wall);
                let id = ServiceId(xxhash_rust::xxh3::xxh3_128(unique.as_bytes()));
                create(known, &spec_json, &mut || id)?
            }
            _ => continue,
        };
        draft.writes.extend(server.writes);
        draft.warnings.extend(server.warnings);
    }
    draft.writes.extend(volume::without_shared(desired, spec));
    if spec.served_volume().is_none() {
        draft
            .warnings
            .extend(sharing::volume_warnings(desired, spec, before));
    }
    draft
        .warnings
        .extend(copies::warning(desired, spec, before));
    draft
        .warnings
        .extend(volume::unrestorable::warnings(known, spec));
    draft
        .warnings
        .extend(shared_volumes::database_warning(spec));
    Ok(())
}

pub(super) fn draft_remove(desired: &Desired, id: ServiceId) -> Result<Draft, OrderError> {
    let service = service(desired, id)?;
    shared_volumes::check_removal(desired, &service.spec)?;
    let name = service.spec.name.clone();
    let findings = deletions_of_findings_and_jobs(desired, service);
    let older_homes = volume::without_older_homes(desired, id, &name);
    let mut draft = Draft::one(Key::of(kind::SERVICE, name), None, id.to_string());
    draft.writes.extend(findings);
    // The service's own homes stay. A new service with the same name continues with the data.
    draft.writes.extend(older_homes);
    Ok(draft)
}

/// The writes that remove the findings about a service's last update, and its job records.
fn deletions_of_findings_and_jobs(
    desired: &Desired,
    service: &Service,
) -> Vec<(Key, Option<Vec<u8>>)> {
    let keys = Finding::ALL
        .into_iter()
        .map(|finding| finding_key(service.record.id, service.update, finding));
    let prefix = format!("{}.", service.record.id);
    let jobs = desired.registry.of_kind("system", kind::JOB);
    let jobs = jobs.map(|(key, _, _)| key.clone());
    let jobs = jobs.filter(|key| key.name.starts_with(&prefix));
    keys.filter(|key| desired.registry.read(key).is_some())
        .chain(jobs)
        .map(|key| (key, None))
        .collect()
}

fn service(desired: &Desired, id: ServiceId) -> Result<&Service, OrderError> {
    let missing = || OrderError::NotFound {
        kind: "service",
        id: id.to_string(),
    };
    desired.catalog.services().get(&id).ok_or_else(missing)
}

/// Refuses a service without an image if any node has a container engine. The command would run directly on the
/// host, and the image may be missing by mistake.
fn check_has_image(desired: &Desired, spec: &ServiceSpec) -> Result<(), SpecError> {
    let has_engine = |node: &Arc<Node>| {
        let facts = &node.facts;
        facts.runtimes.iter().any(|one| one == "docker") || !facts.engine_trouble.is_empty()
    };
    let is_missing = spec.container().image.is_empty();
    match is_missing && desired.catalog.roster().values().any(has_engine) {
        true => Err(SpecError::NoImage),
        false => Ok(()),
    }
}

/// Reads the spec that an update gives a service. `None`: the update is a rollback to the previous spec.
fn next_spec(
    id: ServiceId,
    service: &Service,
    spec_json: Option<&str>,
) -> Result<(Box<RawValue>, ServiceSpec), OrderError> {
    let no_previous =
        || OrderError::Unsupported(format!("service {id} does not have a previous spec"));
    let wanted = spec_json.or(service.previous_json.as_deref());
    let (raw, spec) = read_spec(wanted.ok_or_else(no_previous)?)?;
    if spec_json.is_some() {
        spec.check_labels(Some(&service.spec))?;
        spec.check_image(Some(&service.spec))?;
        spec.check_volumes()?;
    }
    if spec.name != service.spec.name {
        return Err(OrderError::Unsupported(
            "renaming services is not supported".into(),
        ));
    }
    if !spec.mode.is_of_the_kind_of(&service.spec.mode) {
        return Err(OrderError::Unsupported(
            "service mode change is not allowed".into(),
        ));
    }
    Ok((raw, spec))
}

fn read_spec(spec_json: &str) -> Result<(Box<RawValue>, ServiceSpec), OrderError> {
    let bad = |error: serde_json::Error| OrderError::Json(error.to_string());
    let raw: Box<RawValue> = serde_json::from_str(spec_json).map_err(bad)?;
    let spec: ServiceSpec = serde_json::from_str(spec_json).map_err(bad)?;
    spec.validate()?;
    Ok((raw, spec))
}

/// Refuses a spec that needs things that don't exist, that waits for itself, or whose sites another service answers. `own`: the service
/// that gets the spec, if it exists already.
fn check_references(
    desired: &Desired,
    spec: &ServiceSpec,
    own: Option<ServiceId>,
) -> Result<(), OrderError> {
    features::check(desired, spec)?;
    super::zone::check_service(desired, spec, own)?;
    if let Some(cycle) = cycle_through(spec, |name| {
        Some(&*desired.catalog.service_named(name)?.spec)
    }) {
        return Err(SpecError::Cycle(cycle).into());
    }
    network::check_networks(desired, spec)?;
    fixed_addresses::check(desired, spec)?;
    file::check_files(desired, spec)?;
    site::check(desired, spec, own)
}

fn with_warnings(mut draft: Draft, spec: &ServiceSpec, sites: Vec<String>) -> Draft {
    draft.warnings.extend(sites);
    draft.warnings.extend(publishing::warnings(spec));
    draft.warnings.extend(shared_by_replicas(spec));
    let constraints = spec.task_template.placement.constraints.iter();
    let mistakes = constraints.filter_map(|text| {
        let mistake = Constraint::parse(text).ok()?.mistake()?;
        let service = &spec.name;
        Some(format!(
            "service {service} can't start because of its constraint {text}: {mistake}"
        ))
    });
    draft.warnings.extend(mistakes);
    let named = spec.task_template.resources.named_things();
    draft.warnings.extend(named.map(|thing| {
        format!(
            "service {} asks for a generic resource by name ({thing}). Nodes give out only counts, so its tasks don't \
             start: ask for a count instead",
            spec.name
        )
    }));
    draft
}

#[cfg(test)]
mod tests;
