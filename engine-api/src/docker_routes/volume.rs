//! Volumes of the engine. Cluster volumes are refused, because an older engine would silently
//! create local volumes.

use std::collections::BTreeMap;

use http::{Method, StatusCode};
use serde_json::{Value, json};
use swarmnet_docker_client::objects::{Volume, VolumeList};
use swarmnet_model::service::SERVICE_NAME_LABEL;

use crate::app::Exchange;
use crate::error::ApiError;
use crate::filters::Filters;
use crate::limits::DISK_USAGE;
use crate::passthrough::{ask_path, ask_with, forward_read, relay};
use crate::path::encode;
use crate::reply::{self, Answer};
use crate::{body, json};

/// Digits in the name that engines give a volume without a name.
const ANONYMOUS_DIGITS: usize = 64;

json::wire! {
    VolumeCreate { "ClusterVolumeSpec" => cluster: Option<Value>, }
}

pub(crate) async fn create(mut x: Exchange) -> Answer {
    let bytes = body::read(&mut x.request).await?;
    // The engine refuses a body that is not JSON.
    let wanted = json::read::<VolumeCreate>(&bytes)
        .and_then(|document| json::typed::<VolumeCreate>(&document.value))
        .unwrap_or_default();
    match wanted.cluster {
        Some(_) => Err(ApiError::unsupported("cluster volumes are")),
        None => forward_read(x, bytes).await,
    }
}

pub(crate) fn update() -> Answer {
    Err(ApiError::unavailable(
        "volume update only valid for cluster volumes, but swarm is unavailable",
    ))
}

/// Removes unused volumes with a generated name; older engines would remove all unused volumes.
///
/// A volume that comes into use meanwhile stays: the engine refuses to remove it.
pub(crate) async fn prune(x: Exchange) -> Answer {
    let mut filters = Filters::parse(x.query.get("filters"), &["all", "label", "label!"])?;
    let all = wants_all(&filters)?;
    filters.remove("all");
    if all {
        let path = format!("/volumes/prune?filters={}", encode(&filters.to_json()));
        let answer = ask_path(&x, &path).await?;
        return Ok(relay(answer.response, answer.connection));
    }
    let dangling = encode(r#"{"dangling":["true"],"driver":["local"]}"#);
    let unused = x.app.engine.get(&format!("/volumes?filters={dangling}")).await?;
    let names = names(&unused, &filters);
    let sizes = if names.is_empty() { BTreeMap::new() } else { sizes(&x).await };
    let mut deleted = Vec::new();
    let mut reclaimed = 0;
    for name in names {
        let path = format!("/volumes/{}", encode(&name));
        let answer = ask_with(&x, &Method::DELETE, &path, Vec::new()).await?;
        if answer.response.status().is_success() {
            reclaimed += sizes.get(&name).copied().unwrap_or(0);
            deleted.push(name);
        }
    }
    reply::ok(&json!({"VolumesDeleted": deleted, "SpaceReclaimed": reclaimed}))
}

/// Returns the names of the volumes in a list that a prune may remove.
fn names(list: &VolumeList, filters: &Filters) -> Vec<String> {
    let wanted = list.volumes.iter().filter(|volume| is_anonymous(volume) && fits(volume, filters));
    wanted.map(|volume| volume.name.clone()).collect()
}

fn wants_all(filters: &Filters) -> Result<bool, ApiError> {
    match filters.values("all") {
        [] => Ok(false),
        [value] => crate::query::parse_bool(value).ok_or_else(|| {
            let text = format!("invalid filter 'all': strconv.ParseBool: parsing {value:?}");
            ApiError::new(StatusCode::BAD_REQUEST, format!("{text}: invalid syntax"))
        }),
        values => Err(ApiError::bad_request(format!(
            "invalid filter 'all={values:?}': only one value is expected"
        ))),
    }
}

/// True for a volume with a generated name. A volume with mount options holds data elsewhere: no
/// engine prunes such a volume. The agent removes those of services itself, because a slot may need them again.
fn is_anonymous(volume: &Volume) -> bool {
    let name = &volume.name;
    let digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    name.len() == ANONYMOUS_DIGITS
        && name.bytes().all(digit)
        && volume.options.is_empty()
        && !volume.labels.contains_key(SERVICE_NAME_LABEL)
}

fn fits(volume: &Volume, filters: &Filters) -> bool {
    let excluded = filters.has("label!") && filters.labels("label!", &volume.labels);
    filters.labels("label", &volume.labels) && !excluded
}

/// Returns the bytes of each volume; empty without the engine's answer.
async fn sizes(x: &Exchange) -> BTreeMap<String, u64> {
    let path = format!("/v{}/system/df", x.app.engine.version_for(x.version));
    let usage = x.app.engine.get_json_within(path, DISK_USAGE).await.unwrap_or_default();
    let usage: VolumeList = serde_json::from_value(usage).unwrap_or_default();
    let size = |volume: Volume| Some((volume.name, volume.usage_data?.size.try_into().ok()?));
    usage.volumes.into_iter().filter_map(size).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_that_somebody_named_is_not_anonymous() {
        let volume = |name: &str, options: Value| {
            serde_json::from_value::<Volume>(json!({"Name": name, "Options": options})).unwrap()
        };
        let made = "5e025e5bd308950ea37a58d5f300b18ac008fc0c6cb0ea193704eb7c08ae7801";
        assert!(is_anonymous(&volume(made, Value::Null)) && is_anonymous(&volume(made, json!({}))));
        assert!(!is_anonymous(&volume(made, json!({"type": "nfs"}))), "its data is elsewhere");
        for named in ["precious", &made[1..], &made.to_uppercase(), &format!("{made}0"), ""] {
            assert!(!is_anonymous(&volume(named, Value::Null)), "{named}");
        }
        assert!(!is_anonymous(&Volume::default()));
        let of_service = json!({"Name": made, "Labels": {SERVICE_NAME_LABEL: "db"}});
        assert!(!is_anonymous(&serde_json::from_value(of_service).unwrap()));
    }

    #[test]
    fn filters_by_label_are_those_of_docker() {
        let volume: Volume =
            serde_json::from_value(json!({"Name": "v", "Labels": {"a": "1", "b": ""}})).unwrap();
        for (filters, wanted) in [
            ("{}", true),
            (r#"{"label":["a=1","b"]}"#, true),
            (r#"{"label":["a=2"]}"#, false),
            (r#"{"label!":["a"]}"#, false),
            (r#"{"label!":["c"]}"#, true),
        ] {
            assert_eq!(fits(&volume, &Filters::read(filters).unwrap()), wanted, "{filters}");
        }
        assert!(fits(&Volume::default(), &Filters::default()));
    }

    #[test]
    fn all_is_one_truth_value() {
        let all = |text: &str| {
            wants_all(&Filters::read(text).unwrap()).map_err(|error| error.to_string())
        };
        assert_eq!(all("{}"), Ok(false));
        assert_eq!(all(r#"{"all":["true"]}"#), Ok(true));
        assert_eq!(all(r#"{"all":["0"]}"#), Ok(false));
        let text = "invalid filter 'all': strconv.ParseBool: parsing \"x\": invalid syntax";
        assert_eq!(all(r#"{"all":["x"]}"#).unwrap_err(), text);
        assert!(all(r#"{"all":["1","0"]}"#).unwrap_err().contains("only one value"));
    }
}
