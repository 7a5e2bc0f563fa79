//! Pure: secrets and configs, and the references of services to them.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use swarmnet_model::{
    CallError, FileData, FileObject, FileObjectId, FileObjectKind, FileObjectSpec, FileReference,
    FileTarget, SecretBytes,
};

use crate::convert::mount::DriverBody;
use crate::error::ApiError;
use crate::json::wire;
use crate::version::ApiVersion;

/// Name of the only template language.
const GOLANG: &str = "golang";

wire! {
    FileObjectBody {
        "Name" => name: String,
        "Labels" => labels: BTreeMap<String, String>,
        // Contents in base64.
        "Data" => data: String,
        "Driver" => driver: Option<DriverBody>,
        "Templating" => templating: Option<DriverBody>,
    }
}

wire! {
    /// Reference of a service to a secret.
    SecretBody {
        "File" => file: Option<TargetBody>,
        "SecretID" => id: String,
        "SecretName" => name: String,
    }
}

wire! {
    /// Reference of a service to a config.
    ConfigBody {
        "File" => file: Option<TargetBody>,
        // Present if the config is a credential spec; for Windows.
        "Runtime" => runtime: Option<Value>,
        "ConfigID" => id: String,
        "ConfigName" => name: String,
    }
}

wire! {
    TargetBody {
        "Name" => name: String,
        "UID" => uid: String,
        "GID" => gid: String,
        "Mode" => mode: u32,
    }
}

/// Reads the spec of a secret or config.
///
/// # Errors
/// 400 for data that are not base64 or have an unknown template language, 501 for secrets of a plugin.
pub(crate) fn spec(
    kind: FileObjectKind,
    body: FileObjectBody,
    version: ApiVersion,
) -> Result<FileObjectSpec, ApiError> {
    let word = kind.as_str();
    if body.driver.is_some_and(|driver| !driver.name.is_empty()) {
        return Err(ApiError::unsupported("secrets of a driver are"));
    }
    let template = body.templating.map(|driver| driver.name).unwrap_or_default();
    if !template.is_empty() && version < ApiVersion::new(1, 37) {
        let text =
            format!("{word} templating is not supported on the specified API version: {version}");
        return Err(ApiError::bad_request(text));
    }
    if !["", GOLANG].contains(&template.as_str()) {
        let text = format!("invalid Templating driver {template:?}: the only one is {GOLANG}");
        return Err(ApiError::bad_request(text));
    }
    // The decoder's own error would quote a part of the data.
    let bytes = STANDARD.decode(&body.data).map_err(|_| {
        let position = illegal_base64_position(&body.data);
        ApiError::bad_request(format!(
            "invalid {word}: Data is not standard base64: illegal base64 data at input byte {position}"
        ))
    })?;
    let data = FileData { bytes: SecretBytes::new(bytes), is_template: !template.is_empty() };
    Ok(FileObjectSpec {
        kind,
        name: body.name,
        labels: body.labels,
        data: Some(data).filter(|data| !data.bytes.is_empty()),
    })
}

/// Returns the position of the first byte outside the alphabet, or else that of the incomplete last group.
fn illegal_base64_position(data: &str) -> usize {
    const GROUP_LENGTH: usize = 4;
    let is_foreign = |byte: u8| !byte.is_ascii_alphanumeric() && !b"+/".contains(&byte);
    data.bytes().position(is_foreign).unwrap_or(data.len() - data.len() % GROUP_LENGTH)
}

/// Renders a secret or config; the data of a secret stay hidden.
pub(crate) fn file_object(object: &FileObject) -> Value {
    let newest = object.newest();
    let mut spec = json!({"Name": object.name, "Labels": object.labels});
    if let (FileObjectKind::Config, Some((_, data))) = (object.kind, newest) {
        spec["Data"] = json!(STANDARD.encode(data.bytes.expose()));
    }
    if newest.is_some_and(|(_, data)| data.is_template) {
        spec["Templating"] = json!({"Name": GOLANG});
    }
    json!({
        "ID": object.id,
        "Version": {"Index": object.version.0},
        "CreatedAt": object.created_at.to_string(),
        "UpdatedAt": object.updated_at.to_string(),
        "Spec": spec,
        // Revision of the data, a field of swarmnet's own. Services show the revision in use.
        "Revision": newest.map(|(number, _)| number),
    })
}

/// Reads the references of a service: secrets, then configs.
///
/// # Errors
/// 400 with Docker's texts.
pub(crate) fn references(
    secrets: Vec<SecretBody>,
    configs: Vec<ConfigBody>,
) -> Result<Vec<FileReference>, ApiError> {
    let secrets = secrets
        .into_iter()
        .map(|body| reference(FileObjectKind::Secret, body.id, body.name, body.file, false));
    let configs = configs.into_iter().map(|body| {
        let is_runtime = body.runtime.is_some();
        reference(FileObjectKind::Config, body.id, body.name, body.file, is_runtime)
    });
    secrets.chain(configs).collect()
}

fn reference(
    kind: FileObjectKind,
    id: String,
    name: String,
    file: Option<TargetBody>,
    is_runtime: bool,
) -> Result<FileReference, ApiError> {
    let malformed =
        |more: &str| CallError::invalid(format!("malformed {} reference{more}", kind.as_str()));
    if id.is_empty() || name.is_empty() {
        return Err(malformed("").into());
    }
    if file.is_some() == is_runtime {
        return Err(malformed(", no target provided").into());
    }
    let target = file.map(|file| target(kind, &name, file)).transpose()?;
    Ok(FileReference { kind, object_id: FileObjectId::from_text(id), name, target })
}

fn target(kind: FileObjectKind, name: &str, body: TargetBody) -> Result<FileTarget, CallError> {
    let number = |field: &str, text: &str| match text {
        "" => Ok(0),
        text => text.parse().map_err(|_| {
            let kind = kind.as_str();
            CallError::invalid(format!("{kind} '{name}': {field} {text:?} is not a number"))
        }),
    };
    Ok(FileTarget {
        uid: number("UID", &body.uid)?,
        gid: number("GID", &body.gid)?,
        // Go's library writes the bits of a file's type as well.
        mode: body.mode & 0o7777,
        name: body.name,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_that_mean_nothing_are_refused_in_dockers_words() {
        let target = |uid: &str| {
            Some(TargetBody { name: "t".to_owned(), uid: uid.to_owned(), ..TargetBody::default() })
        };
        let secret = |id: &str, file| SecretBody { id: id.to_owned(), name: "s".to_owned(), file };
        let verdict = |body| references(vec![body], vec![]).map_err(|e| e.message().to_owned());
        assert!(verdict(secret("x", target("1000"))).is_ok());
        for (body, text) in [
            (secret("", target("")), "malformed secret reference"),
            (secret("x", None), "malformed secret reference, no target provided"),
            (secret("x", target("www-data")), "secret 's': UID \"www-data\" is not a number"),
        ] {
            let refusal = verdict(body).unwrap_err();
            assert_eq!(refusal, format!("rpc error: code = InvalidArgument desc = {text}"));
        }
        let runtime = ConfigBody {
            id: "x".to_owned(),
            name: "c".to_owned(),
            runtime: Some(json!({})),
            file: None,
        };
        assert_eq!(references(vec![], vec![runtime]).unwrap()[0].target, None);
    }

    #[test]
    fn data_are_base64_and_templates_are_gos() {
        let read = |edit: fn(&mut FileObjectBody), version| {
            let mut body = FileObjectBody { data: "aGkK".to_owned(), ..FileObjectBody::default() };
            edit(&mut body);
            spec(FileObjectKind::Config, body, ApiVersion::new(1, version))
        };
        let template = |body: &mut FileObjectBody| {
            let name = GOLANG.to_owned();
            body.templating = Some(DriverBody { name, ..DriverBody::default() });
        };
        assert!(read(template, 37).unwrap().data.unwrap().is_template);
        assert_eq!(read(|body| body.data.clear(), 40).unwrap().data, None);
        for (refused, text) in [
            (read(template, 36), "config templating is not supported on the specified API"),
            (read(|body| body.data.push('!'), 40), "invalid config: Data is not standard base64"),
        ] {
            let message = refused.unwrap_err().message().to_owned();
            assert!(message.starts_with(text), "{message}");
        }
    }
}
