//! `swarmnet settings`: reads and writes the settings of the swarm for which the docker CLI has no option.

use anyhow::{Context, bail};
use serde::Serialize;
use serde::de::IgnoredAny;
use swarmnet_docker_client::objects::Swarm;
use swarmnet_model::{CallError, labels};

use super::api::{ask, ask_json};
use crate::cli::output::{print_rows, stdout};
use crate::cli::{DaemonSocket, ListQuery, NamedSetting, SettingsAction, SettingsArgs};

/// Most attempts to write a setting. An attempt is repeated only if another change has succeeded meanwhile.
const ATTEMPTS_MAX: usize = 10;
const LOG_DRIVER: &str = "log-driver";
/// Settings with their defaults. All but the log driver are labels of the swarm.
const SETTINGS: [(&str, &str); 10] = [
    (labels::FAILOVER_AFTER.name, "three heartbeat periods"),
    (LOG_DRIVER, "that of each engine"),
    (labels::DIRECT_ROUTING.name, "auto"),
    (labels::ENCRYPTION.name, "auto"),
    (labels::PUBLISH_DENY.name, "no client"),
    (labels::REBALANCE.name, "false"),
    (labels::SHARE_LOGINS.name, "false"),
    (labels::STATUS_IGNORE.name, "no finding"),
    (labels::UPDATE_DEADLINE.name, "10m"),
    (labels::STICKY_VOLUMES.name, "true for a sole writer"),
];

pub(super) fn run(args: &SettingsArgs) -> anyhow::Result<()> {
    match &args.action {
        None => list(&args.query)?,
        Some(SettingsAction::Get(setting)) => {
            let key = find(&setting.name)?;
            writeln!(stdout(), "{}", value(&swarm(&setting.daemon)?, key).unwrap_or_default())?;
        }
        Some(SettingsAction::Set { setting, value }) => change(setting, Some(value))?,
        Some(SettingsAction::Unset(setting)) => change(setting, None)?,
    }
    Ok(())
}

fn swarm(daemon: &DaemonSocket) -> anyhow::Result<Swarm> {
    ask(&daemon.socket, "GET /swarm", &[])
}

fn short(key: &str) -> &str {
    key.strip_prefix(labels::PREFIX).unwrap_or(key)
}

fn find(name: &str) -> anyhow::Result<&'static str> {
    let keys = SETTINGS.map(|(key, _)| key);
    let found = keys.into_iter().find(|key| short(key) == short(name));
    found.with_context(|| format!("unknown setting {name:?}: use {}", keys.map(short).join(", ")))
}

fn value<'s>(swarm: &'s Swarm, key: &str) -> Option<&'s str> {
    let value = match key {
        LOG_DRIVER => &swarm.spec.task_defaults.log_driver.name,
        label => swarm.spec.labels.get(label)?,
    };
    Some(value.as_str()).filter(|text| !text.is_empty())
}

fn change(setting: &NamedSetting, wanted: Option<&str>) -> anyhow::Result<()> {
    let key = find(&setting.name)?;
    let conflict = CallError::out_of_sequence().message;
    for _ in 0..ATTEMPTS_MAX {
        match change_once(&setting.daemon, key, wanted) {
            Err(error) if error.to_string().ends_with(&conflict) => {}
            result => return result,
        }
    }
    bail!("{} is unchanged, because other commands keep changing the swarm: try again", short(key))
}

fn change_once(daemon: &DaemonSocket, key: &str, wanted: Option<&str>) -> anyhow::Result<()> {
    let mut swarm = swarm(daemon)?;
    if value(&swarm, key) == wanted {
        return Ok(());
    }
    let request = format!("POST /swarm/update?version={}", swarm.version.index);
    if key == LOG_DRIVER {
        swarm.spec.set_log_driver(wanted.unwrap_or_default());
    } else {
        let mut labels = swarm.spec.labels.clone();
        match wanted {
            Some(value) => labels.insert(key.to_owned(), value.to_owned()),
            None => labels.remove(key),
        };
        swarm.spec.set_labels(&labels);
    }
    ask_json::<IgnoredAny>(&daemon.socket, &request, &swarm.spec).map(drop)
}

#[derive(Serialize)]
struct ListedSetting<'s> {
    name: &'s str,
    value: Option<&'s str>,
    default: &'s str,
}

fn list(query: &ListQuery) -> anyhow::Result<()> {
    let swarm = swarm(&query.daemon)?;
    let settings = SETTINGS.map(|(key, default)| ListedSetting {
        name: short(key),
        value: value(&swarm, key),
        default,
    });
    print_rows(query.format(), &settings, &["SETTING", "VALUE", "DEFAULT"], |setting| {
        let value = setting.value.unwrap_or("-").escape_debug().to_string();
        vec![setting.name.to_owned(), value, setting.default.to_owned()]
    })
}
