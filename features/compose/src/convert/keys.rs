//! Pure: what happens to each key of the Compose specification. `docs/reference/compose-keys.md` is generated from it.

use serde_json::Value;

use self::Fate::{Dropped, Kept, Refused, Resolved, Translated};
use super::report::Report;

#[derive(Clone, Copy)]
pub(super) enum Fate {
    Kept,
    /// Docker Compose has applied the key already.
    Resolved,
    Translated(
        #[cfg_attr(not(test), expect(dead_code, reason = "for the reference page"))] &'static str,
    ),
    Dropped(&'static str),
    Refused(&'static str),
}

pub(super) struct Row {
    /// Path of the enclosing object. `*` stands for a name, and lists add nothing to a path.
    pub(super) parent: &'static str,
    /// Separated by spaces.
    pub(super) keys: &'static str,
    pub(super) fate: Fate,
}

#[rustfmt::skip]
pub(super) const TABLE: &[Row] = &[
    Row { parent: "", keys: "services networks volumes secrets configs", fate: Kept },
    Row { parent: "", keys: "name", fate: Translated("the name of the stack") },
    Row { parent: "", keys: "version include", fate: Resolved },
    Row { parent: "", keys: "models", fate: Refused("run the model as a service") },
    Row { parent: "services.*", keys: "image command cap_add cap_drop configs secrets credential_spec deploy dns dns_search healthcheck init isolation logging networks oom_score_adj ports read_only stdin_open stop_grace_period stop_signal sysctls tty ulimits user volumes working_dir entrypoint extra_hosts", fate: Kept },
    Row { parent: "services.*", keys: "env_file label_file extends profiles", fate: Resolved },
    Row { parent: "services.*", keys: "build", fate: Translated("`deploy` builds the image and copies it to the nodes") },
    Row { parent: "services.*", keys: "depends_on", fate: Translated("the label `swarmnet.after`") },
    Row { parent: "services.*", keys: "restart", fate: Translated("`deploy.restart_policy`; the default is `on-failure`") },
    Row { parent: "services.*", keys: "scale", fate: Translated("`deploy.replicas`") },
    Row { parent: "services.*", keys: "cpus cpu_quota cpu_period mem_limit mem_reservation pids_limit", fate: Translated("`deploy.resources`") },
    Row { parent: "services.*", keys: "devices gpus privileged security_opt shm_size", fate: Translated("the `swarmnet.` label of the same name") },
    Row { parent: "services.*", keys: "runtime", fate: Translated("`nvidia` becomes `swarmnet.gpus`; other runtimes than `runc` are refused") },
    Row { parent: "services.*", keys: "container_name hostname links", fate: Translated("network aliases") },
    Row { parent: "services.*", keys: "network_mode", fate: Translated("`host` and `bridge` become that network; other modes are refused") },
    Row { parent: "services.*", keys: "environment", fate: Translated("`{{` stays text, except before `secret`, `.Service`, `.Node` and `.Task`") },
    Row { parent: "services.*", keys: "labels", fate: Translated("container labels; `swarmnet.` labels move to the service") },
    Row { parent: "services.*", keys: "tmpfs", fate: Translated("a mount of type `tmpfs`") },
    Row { parent: "services.*", keys: "platform", fate: Translated("a constraint on the architecture") },
    Row { parent: "services.*", keys: "expose", fate: Translated("the port for Traefik or nginx-proxy; services on a common network reach all ports of each other") },
    Row { parent: "services.*", keys: "attach develop", fate: Dropped("it applies only to `docker compose`") },
    Row { parent: "services.*", keys: "annotations", fate: Dropped("use labels") },
    Row { parent: "services.*", keys: "pull_policy pull_refresh_after", fate: Translated("`deploy` pulls the image on the manager, and all nodes run that image") },
    Row { parent: "services.*", keys: "blkio_config cgroup_parent cpu_count cpu_percent cpu_shares cpu_rt_period cpu_rt_runtime cpuset mem_swappiness memswap_limit oom_kill_disable storage_opt", fate: Dropped("a stack file can limit only CPUs, memory and processes") },
    Row { parent: "services.*", keys: "dns_opt", fate: Dropped("after each deploy, use `docker service update --dns-option-add`") },
    Row { parent: "services.*", keys: "group_add", fate: Dropped("set the group with `user: UID:GID`") },
    Row { parent: "services.*", keys: "domainname", fate: Dropped("write the full name in `hostname`") },
    Row { parent: "services.*", keys: "mac_address", fate: Dropped("the MAC address follows from the IP address") },
    Row { parent: "services.*", keys: "external_links", fate: Dropped("use the name of the other service on a common network") },
    Row { parent: "services.*", keys: "cgroup ipc pid uts userns_mode", fate: Refused("tasks have their own namespaces; run this container with `docker compose` on an attachable network") },
    Row { parent: "services.*", keys: "device_cgroup_rules", fate: Refused("use `devices`") },
    Row { parent: "services.*", keys: "volumes_from", fate: Refused("mount the same named volumes") },
    Row { parent: "services.*", keys: "pre_start post_start pre_stop", fate: Refused("use a one-shot service with `depends_on`, or the entry point") },
    Row { parent: "services.*", keys: "provider models", fate: Refused("run the program as a service") },
    Row { parent: "services.*", keys: "use_api_socket", fate: Refused("mount /var/run/docker.sock, or use the label `swarmnet.api: read`") },
    Row { parent: "services.*.depends_on.*", keys: "condition required", fate: Translated("the service waits until the other one has started or is healthy; `service_completed_successfully` makes the other one a job") },
    Row { parent: "services.*.depends_on.*", keys: "restart", fate: Dropped("an update restarts only the changed service") },
    Row { parent: "services.*.deploy", keys: "mode endpoint_mode replicas labels resources restart_policy placement", fate: Kept },
    Row { parent: "services.*.deploy", keys: "rollback_config update_config", fate: Translated("the same key, which a job drops with a note") },
    Row { parent: "services.*.deploy.resources", keys: "limits reservations", fate: Kept },
    Row { parent: "services.*.deploy.resources.reservations", keys: "cpus memory generic_resources", fate: Kept },
    Row { parent: "services.*.deploy.resources.reservations", keys: "devices", fate: Translated("`swarmnet.gpus`, or `swarmnet.devices` for CDI") },
    Row { parent: "services.*.deploy.resources.reservations.devices", keys: "capabilities count device_ids driver", fate: Translated("the value of the label") },
    Row { parent: "services.*.deploy.resources.reservations.devices", keys: "options", fate: Refused("configure the driver on the node") },
    Row { parent: "services.*.gpus", keys: "capabilities count device_ids driver", fate: Translated("the value of the label") },
    Row { parent: "services.*.gpus", keys: "options", fate: Refused("configure the driver on the node") },
    Row { parent: "services.*.devices", keys: "source target permissions", fate: Translated("the value of the label") },
    Row { parent: "services.*.healthcheck", keys: "disable interval retries test timeout start_period start_interval", fate: Kept },
    Row { parent: "services.*.networks.*", keys: "aliases driver_opts", fate: Kept },
    Row { parent: "services.*.networks.*", keys: "ipv4_address", fate: Translated("the label `swarmnet.address.NETWORK`") },
    Row { parent: "services.*.networks.*", keys: "interface_name ipv6_address link_local_ips mac_address priority gw_priority", fate: Dropped("the swarm configures the interfaces") },
    Row { parent: "services.*.ports", keys: "mode target published protocol", fate: Kept },
    Row { parent: "services.*.ports", keys: "host_ip", fate: Translated("the label `swarmnet.publish.address`, or `swarmnet.publish.address.PORT` if the ports differ") },
    Row { parent: "services.*.ports", keys: "name app_protocol", fate: Dropped("it is only a description") },
    Row { parent: "services.*.volumes", keys: "type source target read_only consistency bind volume tmpfs", fate: Kept },
    Row { parent: "services.*.volumes", keys: "image", fate: Refused("copy the files into the image of the service") },
    Row { parent: "services.*.volumes.bind", keys: "propagation", fate: Kept },
    Row { parent: "services.*.volumes.bind", keys: "create_host_path", fate: Translated("`deploy` creates the directory on its own node, and prints the command for another node") },
    Row { parent: "services.*.volumes.bind", keys: "selinux", fate: Dropped("swarmnet does not support SELinux labels") },
    Row { parent: "services.*.volumes.bind", keys: "recursive", fate: Refused("mount each directory separately") },
    Row { parent: "services.*.volumes.volume", keys: "nocopy", fate: Kept },
    Row { parent: "services.*.volumes.volume", keys: "labels", fate: Dropped("set them on the top-level volume") },
    Row { parent: "services.*.volumes.volume", keys: "subpath", fate: Refused("use a separate volume") },
    Row { parent: "services.*.volumes.tmpfs", keys: "size", fate: Kept },
    Row { parent: "services.*.volumes.tmpfs", keys: "mode", fate: Dropped("a stack file can set only the size") },
    Row { parent: "networks.*", keys: "name external internal attachable labels ipam driver_opts", fate: Kept },
    Row { parent: "networks.*", keys: "driver", fate: Translated("`bridge` becomes `overlay`; other drivers are refused") },
    Row { parent: "networks.*", keys: "enable_ipv4 enable_ipv6", fate: Dropped("create the network with `docker network create --driver overlay --ipv6`, and declare it `external`") },
    Row { parent: "networks.*.ipam", keys: "driver config", fate: Kept },
    Row { parent: "networks.*.ipam", keys: "options", fate: Dropped("overlay networks have no IPAM options") },
    Row { parent: "networks.*.ipam.config", keys: "subnet", fate: Kept },
    Row { parent: "networks.*.ipam.config", keys: "ip_range gateway aux_addresses", fate: Dropped("create the network with `docker network create`, and declare it `external`") },
    Row { parent: "volumes.*", keys: "name driver driver_opts external labels", fate: Kept },
    Row { parent: "secrets.*", keys: "name file external labels template_driver", fate: Kept },
    Row { parent: "secrets.*", keys: "content environment", fate: Translated("`deploy` creates the object; `convert` declares it `external`") },
    Row { parent: "configs.*", keys: "name file external labels template_driver", fate: Kept },
    Row { parent: "configs.*", keys: "content environment", fate: Translated("`deploy` creates the object; `convert` declares it `external`") },
    Row { parent: "secrets.*", keys: "driver driver_opts", fate: Refused("swarmnet has no secret drivers; use `file` or `environment`") },
];

/// Removes all keys that are neither kept nor translated, and reports them.
pub(super) fn filter(project: &mut Value, report: &mut Report) {
    visit(project, "", "", report);
}

fn visit(value: &mut Value, pattern: &str, path: &str, report: &mut Report) {
    for item in value.as_array_mut().into_iter().flatten() {
        visit(item, pattern, path, report);
    }
    let Some(object) = value.as_object_mut() else { return };
    let by_name = join(pattern, "*");
    if TABLE.iter().any(|row| row.parent == by_name) {
        for (name, member) in object {
            visit(member, &by_name, &join(path, name), report);
        }
        return;
    }
    let rows: Vec<_> = TABLE.iter().filter(|row| row.parent == pattern).collect();
    if rows.is_empty() {
        return;
    }
    object.retain(|key, member| {
        if member.is_null() || key.starts_with("x-") || key == "#extensions" {
            return false;
        }
        let path = join(path, key);
        let row = rows.iter().find(|row| row.keys.split(' ').any(|known| known == key));
        match row.map(|row| row.fate) {
            Some(Kept | Translated(_)) => {
                visit(member, &join(pattern, key), &path, report);
                return true;
            }
            Some(Resolved) => {}
            Some(Dropped(reason)) => report.note(&path, &format!("dropped: {reason}")),
            Some(Refused(alternative)) => {
                report.refuse(&path, &format!("not supported: {alternative}"))
            }
            None => report.refuse(&path, "this version of swarmnet does not know the key"),
        }
        false
    });
}

fn join(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}
