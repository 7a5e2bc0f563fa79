//! Pure: answers to `/info` and `/version` while the engine does not answer.
//!
//! `docker node ls`, `swarm join-token` and `stack deploy` request `/info` or `/version`, and must
//! work on a manager whose engine is down.

use serde_json::{Value, json};

use crate::host::{Host, go_arch};
use crate::version::{ApiVersion, LOWEST};

/// Returns the info of a machine without an engine: all counts are zero, and `why` is a warning.
pub(crate) fn info(host: &Host, why: &str) -> Value {
    json!({
        "ID": "",
        "Containers": 0, "ContainersRunning": 0, "ContainersPaused": 0, "ContainersStopped": 0,
        "Images": 0,
        "Driver": "", "DriverStatus": null,
        "Plugins": {"Volume": [], "Network": ["overlay"], "Authorization": null, "Log": []},
        "LoggingDriver": "", "CgroupDriver": "",
        // The CLI warns of each limit that a Linux engine reports as missing, and no engine has
        // reported here.
        "MemoryLimit": true, "SwapLimit": true, "CpuCfsPeriod": true, "CpuCfsQuota": true,
        "CPUShares": true, "CPUSet": true, "PidsLimit": true, "OomKillDisable": true,
        "KernelMemory": true, "KernelMemoryTCP": true,
        "IPv4Forwarding": true, "BridgeNfIptables": true, "BridgeNfIp6tables": true,
        "KernelVersion": host.kernel, "OperatingSystem": host.operating_system,
        "OSType": "linux", "Architecture": std::env::consts::ARCH,
        "NCPU": host.cpus, "MemTotal": host.memory_bytes,
        "Name": host.name,
        "Labels": [], "ServerVersion": "",
        "Swarm": null,
        "Warnings": [format!("WARNING: {why}; its fields are empty")],
    })
}

/// Returns the version of a node without an engine.
pub(crate) fn version(
    host: &Host,
    announced: ApiVersion,
    swarmnet_version: &str,
    why: &str,
) -> Value {
    json!({
        "Platform": {"Name": ""},
        "Components": [{
            "Name": "swarmnet",
            "Version": swarmnet_version,
            "Details": {
                "ApiVersion": announced.to_string(),
                "MinAPIVersion": LOWEST.to_string(),
                "Engine": why,
            },
        }],
        "Version": "",
        "ApiVersion": announced.to_string(),
        "MinAPIVersion": LOWEST.to_string(),
        "Os": "linux",
        "Arch": go_arch(std::env::consts::ARCH),
        "KernelVersion": host.kernel,
    })
}
