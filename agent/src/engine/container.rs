//! Pure: task with its networks → request to create the container.
//!
//! Never a port binding: published ports are served by the data plane. Never a restart policy: a
//! replacement is a new task.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use bollard::models::{
    ContainerCreateBody, EndpointIpamConfig, EndpointSettings, HealthConfig, HostConfig,
    HostConfigLogConfig, MountType, NetworkingConfig, ResourcesUlimits, RestartPolicy,
    RestartPolicyNameEnum,
};
use swarmnet_ebpf::abi::RESOLVER;
use swarmnet_model::labels::ServiceLabels;
use swarmnet_model::node::resources::Resources;
use swarmnet_model::rules::fixed_address;
use swarmnet_model::service::SERVICE_NAME_LABEL;
use swarmnet_model::task::TaskSpec;
use swarmnet_model::task::container::{DnsConfig, Healthcheck, LogDriver, Ulimit};
use swarmnet_model::template::{
    ExpandError, TemplateContext, expand_field, expand_variable, reads_secret,
};
use swarmnet_model::{
    ContainerSpec, FileData, FileReference, GenericResource, NodeNetworkAttachment,
    PredefinedNetwork,
};

use super::events::{NODE_ID_LABEL, TASK_ID_LABEL};
use super::host_access::with_labels;
use super::mounts::{MountError, mounts};
use crate::wiring::{TaskNetwork, TaskNetworks};

/// Log options of a task whose logging nobody has configured: 100 MB, as with the engine's driver `local`.
const LOG_ROTATION: [(&str, &str); 2] = [("max-size", "20m"), ("max-file", "5")];

/// Request to create a container.
#[derive(Clone, Debug, PartialEq)]
pub struct ContainerRequest {
    pub name: String,
    /// Creation request; contains only the first network, because engines before API 1.44 accept no
    /// more.
    pub body: ContainerCreateBody,
    /// Further networks, to be connected before the start.
    pub further: Vec<EndpointRequest>,
}

/// Endpoint of a container on a network.
#[derive(Clone, Debug, PartialEq)]
pub struct EndpointRequest {
    pub network: String,
    pub settings: EndpointSettings,
}

/// Reason why a task's spec cannot become a container.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ContainerError {
    #[error(transparent)]
    Template(#[from] ExpandError),
    #[error(transparent)]
    Mount(#[from] MountError),
}

/// Returns the container of a task; `files` is the folder with the task's secrets and configs.
///
/// # Errors
/// A placeholder cannot be replaced, or a mount is invalid; the task can never run.
pub fn container_request(
    context: &TemplateContext<'_>,
    networks: &TaskNetworks,
    files: &Path,
) -> Result<ContainerRequest, ContainerError> {
    let task = context.task;
    // All fields are listed, so that the compiler reports a forgotten field.
    let ContainerSpec {
        image,
        command,
        args,
        hostname,
        dir,
        user,
        tty,
        open_stdin,
        stop_signal,
        healthcheck: check,
        // The functions below read these.
        labels: _,
        env: _,
        stop_grace_period: _,
        // These are in the host configuration.
        groups: _,
        init: _,
        read_only: _,
        hosts: _,
        dns: _,
        mounts: _,
        files: _,
        sysctls: _,
        capability_add: _,
        capability_drop: _,
        ulimits: _,
        oom_score_adj: _,
        security_options: _,
    } = &task.spec.container;
    let of_nodes =
        networks.node_networks.iter().map(|network| node_endpoint(network, &task.service_labels));
    let mut endpoints =
        networks.networks.iter().map(|network| endpoint(network, &task.spec)).chain(of_nodes);
    let first = endpoints.next();
    let body = ContainerCreateBody {
        image: Some(image.clone()),
        hostname: hostname
            .as_ref()
            .map(|text| expand_field("hostname", "", text, context))
            .transpose()?,
        user: user.clone(),
        tty: Some(*tty),
        open_stdin: Some(*open_stdin),
        env: filled(env(context)?),
        entrypoint: filled(command.clone()),
        cmd: filled(args.clone()),
        working_dir: dir.clone(),
        labels: Some(labels(context).into_iter().collect()),
        stop_signal: stop_signal.clone(),
        stop_timeout: Some(seconds(task.grace_period())),
        healthcheck: check.as_ref().map(healthcheck),
        host_config: Some(host_config(context, networks, files)?),
        networking_config: first.map(|endpoint| NetworkingConfig {
            endpoints_config: Some([(endpoint.network, endpoint.settings)].into_iter().collect()),
        }),
        ..Default::default()
    };
    Ok(ContainerRequest { name: task.container_name(), body, further: endpoints.collect() })
}

impl ContainerRequest {
    /// Returns the names of the container's image and of those that it mounts.
    pub(crate) fn images_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let mounts =
            self.body.host_config.iter_mut().flat_map(|config| config.mounts.iter_mut().flatten());
        let mounted = mounts.filter(|mount| mount.typ == Some(MountType::IMAGE));
        mounted.filter_map(|mount| mount.source.as_mut()).chain(self.body.image.as_mut())
    }

    /// Makes the engine's default driver rotate the log, unless the request has a driver or log options.
    pub(crate) fn rotate_log(&mut self) {
        let log = self.body.host_config.get_or_insert_default().log_config.get_or_insert_default();
        let options = log.config.get_or_insert_default();
        if log.typ.is_none() && options.is_empty() {
            options.extend(LOG_ROTATION.map(|(key, value)| (key.to_owned(), value.to_owned())));
        }
    }

    /// Fills in the variables that read secrets.
    ///
    /// # Errors
    /// A secret is missing, or is no text.
    pub fn fill_secrets(
        &mut self,
        files: &[(FileReference, FileData)],
        context: &TemplateContext<'_>,
    ) -> Result<(), ContainerError> {
        for (variable, text) in
            self.body.env.iter_mut().flatten().zip(&context.task.spec.container.env)
        {
            *variable = expand_variable(text, files, context)?;
        }
        Ok(())
    }
}

/// Returns the user's environment variables, then the generic resources assigned to the task.
/// Variables that read secrets keep their placeholders until [`ContainerRequest::fill_secrets`].
fn env(context: &TemplateContext<'_>) -> Result<Vec<String>, ExpandError> {
    let task = context.task;
    let own = task.spec.container.env.iter();
    let own = own.map(|text| {
        if reads_secret(text) { Ok(text.clone()) } else { expand_variable(text, &[], context) }
    });
    let mut held: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for resource in &task.assigned_generic {
        let (kind, value) = match resource {
            GenericResource::Discrete { kind, value } => (kind, value.to_string()),
            GenericResource::Named { kind, value } => (kind, value.clone()),
        };
        held.entry(kind.to_uppercase()).or_default().push(value);
    }
    let held = held.into_iter().map(|(kind, values)| (kind, values.join(",")));
    own.chain(held.map(|(kind, values)| Ok(format!("DOCKER_RESOURCE_{kind}={values}")))).collect()
}

/// Rounds up to whole seconds, the unit of the engine: 500 ms must not become zero.
pub fn seconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_nanos().div_ceil(1_000_000_000)).unwrap_or(i64::MAX)
}

/// Returns the user's labels and Swarm's labels; Swarm's win.
fn labels(context: &TemplateContext<'_>) -> BTreeMap<String, String> {
    let task = context.task;
    let ours = [
        ("com.docker.swarm.task", String::new()),
        (TASK_ID_LABEL, task.id.to_string()),
        ("com.docker.swarm.task.name", task.container_name()),
        (NODE_ID_LABEL, context.node_id.to_string()),
        ("com.docker.swarm.service.id", task.service_id.to_string()),
        (SERVICE_NAME_LABEL, task.service_name.clone()),
    ];
    let mut labels = task.spec.container.labels.clone();
    labels.extend(ours.map(|(key, value)| (key.to_owned(), value)));
    labels
}

fn host_config(
    context: &TemplateContext<'_>,
    networks: &TaskNetworks,
    files: &Path,
) -> Result<HostConfig, ContainerError> {
    let TaskSpec {
        container,
        resources,
        // `log_driver` is read by `Task::log_driver`, which adds the swarm's default; the managers
        // use the rest; `networks` has the addresses.
        log_driver: _,
        restart: _,
        placement: _,
        networks: _,
        node_networks: _,
        predefined: _,
        force_update: _,
    } = &context.task.spec;
    Ok(HostConfig {
        network_mode: Some(network_mode(networks).to_owned()),
        restart_policy: Some(RestartPolicy {
            name: Some(RestartPolicyNameEnum::NO),
            maximum_retry_count: None,
        }),
        mounts: filled(mounts(context, networks, files)?),
        dns: filled(nameservers(&container.dns, networks)),
        log_config: context.task.log_driver().map(log_config),
        ..with_labels(
            context.task.service_labels.options(),
            &context.task.assigned_generic,
            limited(resources, host_options(container)),
        )
    })
}

/// Returns the part of the host configuration that comes from the container spec.
fn host_options(spec: &ContainerSpec) -> HostConfig {
    let ContainerSpec {
        groups,
        init,
        read_only,
        hosts,
        dns,
        sysctls,
        capability_add,
        capability_drop,
        ulimits,
        oom_score_adj,
        security_options,
        // `host_config` adds these.
        mounts: _,
        files: _,
        // These are in the container's own configuration.
        image: _,
        labels: _,
        command: _,
        args: _,
        hostname: _,
        env: _,
        dir: _,
        user: _,
        tty: _,
        open_stdin: _,
        stop_signal: _,
        stop_grace_period: _,
        healthcheck: _,
    } = spec;
    HostConfig {
        init: *init,
        readonly_rootfs: read_only.then_some(true),
        group_add: filled(groups.clone()),
        extra_hosts: filled(hosts.iter().flat_map(|line| extra_hosts(line)).collect()),
        dns_search: filled(dns.search.clone()),
        dns_options: filled(dns.options.clone()),
        cap_add: filled(capability_add.clone()),
        cap_drop: filled(capability_drop.clone()),
        sysctls: (!sysctls.is_empty()).then(|| sysctls.clone().into_iter().collect()),
        ulimits: filled(ulimits.iter().map(engine_ulimit).collect()),
        oom_score_adj: *oom_score_adj,
        security_opt: filled(security_options.clone()),
        ..Default::default()
    }
}

/// Adds the resource limits; reservations only concern the scheduler.
fn limited(resources: &Resources, host_config: HostConfig) -> HostConfig {
    let Resources {
        limit_nano_cpus,
        limit_memory_bytes,
        limit_pids,
        swap_bytes,
        memory_swappiness,
        reserve_nano_cpus: _,
        reserve_memory_bytes: _,
        reserve_generic: _,
    } = resources;
    HostConfig {
        nano_cpus: above_zero(*limit_nano_cpus),
        memory: above_zero(*limit_memory_bytes),
        pids_limit: above_zero(*limit_pids),
        memory_swap: swap_bytes.map(|swap| match swap {
            0.. => limit_memory_bytes.saturating_add(swap),
            _ => -1,
        }),
        memory_swappiness: memory_swappiness.filter(|value| *value >= 0),
        ..host_config
    }
}

/// Returns the upstream servers for the engine's resolver in the container, the node's resolver
/// first. The engine's resolver is ready some milliseconds before the data plane knows the
/// container's namespace, which engines before version 28 create late.
fn nameservers(dns: &DnsConfig, networks: &TaskNetworks) -> Vec<String> {
    let ours = networks.resolv_conf.is_some().then(|| RESOLVER.to_string());
    ours.into_iter().chain(dns.nameservers.iter().cloned()).collect()
}

fn network_mode(networks: &TaskNetworks) -> &str {
    let ours = networks.networks.iter().map(|network| network.engine_name.as_str());
    let of_nodes = networks.node_networks.iter().map(|network| network.spec.name.as_str());
    let predefined = networks.predefined.map(PredefinedNetwork::name);
    predefined.into_iter().chain(ours).chain(of_nodes).next().unwrap_or("none")
}

/// Converts `IP name [alias…]`, the format of `/etc/hosts`, to the engine's `name:IP`.
fn extra_hosts(line: &str) -> Vec<String> {
    let mut words = line.split_whitespace();
    let Some(address) = words.next() else { return Vec::new() };
    words.map(|name| format!("{name}:{address}")).collect()
}

fn engine_ulimit(ulimit: &Ulimit) -> ResourcesUlimits {
    let Ulimit { name, soft, hard } = ulimit;
    ResourcesUlimits { name: Some(name.clone()), soft: Some(*soft), hard: Some(*hard) }
}

fn log_config(driver: &LogDriver) -> HostConfigLogConfig {
    let LogDriver { name, options } = driver;
    HostConfigLogConfig {
        typ: Some(name.clone()).filter(|name| !name.is_empty()),
        config: Some(options.clone().into_iter().collect()),
    }
}

fn healthcheck(check: &Healthcheck) -> HealthConfig {
    let nanoseconds = |duration: Option<Duration>| {
        duration.map(|time| i64::try_from(time.as_nanos()).unwrap_or(i64::MAX))
    };
    let Healthcheck { test, interval, timeout, start_period, start_interval, retries } = check;
    HealthConfig {
        test: filled(test.clone()),
        interval: nanoseconds(*interval),
        timeout: nanoseconds(*timeout),
        retries: above_zero(i64::from(*retries)),
        start_period: nanoseconds(*start_period),
        start_interval: nanoseconds(*start_interval),
    }
}

/// Returns the endpoint on a network of swarmnet. The engine applies the user's options, such as the
/// sysctls of the interface.
fn endpoint(network: &TaskNetwork, spec: &TaskSpec) -> EndpointRequest {
    let asked =
        spec.networks.iter().filter(|it| Some(&it.network_id) == network.network_id.as_ref());
    let of_user = asked
        .flat_map(|it| it.driver_options.clone())
        .filter(|(key, _)| !key.starts_with("swarmnet."));
    let settings = EndpointSettings {
        ipam_config: Some(EndpointIpamConfig {
            ipv4_address: Some(network.address.to_string()),
            ipv6_address: network.address6().map(|address| address.to_string()),
            ..Default::default()
        }),
        aliases: filled(network.aliases.clone()),
        driver_opts: Some(of_user.chain(network.driver_options.clone()).collect()),
        ..Default::default()
    };
    EndpointRequest { network: network.engine_name.clone(), settings }
}

/// Without a fixed address, the engine assigns the address on its own networks.
fn node_endpoint(network: &NodeNetworkAttachment, of_service: &ServiceLabels) -> EndpointRequest {
    let fixed = fixed_address::on(of_service, &network.spec.name).map(|(_, address)| {
        EndpointIpamConfig { ipv4_address: Some(address.to_string()), ..Default::default() }
    });
    let settings = EndpointSettings {
        ipam_config: fixed,
        aliases: filled(network.aliases.clone()),
        driver_opts: Some(network.driver_options.clone().into_iter().collect()),
        ..Default::default()
    };
    EndpointRequest { network: network.spec.name.clone(), settings }
}

/// Returns `None` for an empty list, so that the image's setting applies.
fn filled<T>(values: Vec<T>) -> Option<Vec<T>> {
    Some(values).filter(|values| !values.is_empty())
}

/// Returns `None` for zero, so that no limit applies.
fn above_zero(value: i64) -> Option<i64> {
    Some(value).filter(|value| *value > 0)
}

#[cfg(test)]
mod tests;
