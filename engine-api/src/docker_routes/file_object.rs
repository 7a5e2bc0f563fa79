//! Routes for secrets and configs.

use http::StatusCode;
use serde_json::json;
use swarmnet_model::reference::{Named, resolve, same_only};
use swarmnet_model::{Call, CallError, FileObject, FileObjectKind, Tables};

use crate::app::Exchange;
use crate::convert::file_object as convert;
use crate::error::ApiError;
use crate::filters::Filters;
use crate::json::typed;
use crate::reply::{self, Answer, created_id};
use crate::version::ApiVersion;

pub(crate) async fn list(x: Exchange, kind: FileObjectKind) -> Answer {
    check_version(&x, kind)?;
    let known: &[&str] = match kind {
        FileObjectKind::Secret => &["id", "name", "names", "label"],
        FileObjectKind::Config => &["id", "name", "label"],
    };
    let filters = Filters::parse(x.query.get("filters"), known)?;
    let tables = x.app.tables().await?;
    let fitting = tables.file_objects_of(kind).filter(|object| fits(object, &filters));
    reply::ok(&fitting.map(|object| convert::file_object(object)).collect::<Vec<_>>())
}

pub(crate) async fn inspect(x: Exchange, kind: FileObjectKind, id: &str) -> Answer {
    check_version(&x, kind)?;
    let tables = x.app.tables().await?;
    reply::ok(&convert::file_object(find(&tables, kind, id)?))
}

pub(crate) async fn create(mut x: Exchange, kind: FileObjectKind) -> Answer {
    check_version(&x, kind)?;
    let document = x.document::<convert::FileObjectBody>().await?;
    let spec = convert::spec(kind, typed(&document.value)?, x.version)?;
    let id = created_id(x.app.ask(Call::CreateFileObject { spec: Box::new(spec) }).await?)?;
    reply::created(&json!({"ID": id}))
}

pub(crate) async fn update(mut x: Exchange, kind: FileObjectKind, id: &str) -> Answer {
    check_version(&x, kind)?;
    let document = x.document::<convert::FileObjectBody>().await?;
    let invalid = || ApiError::bad_request(format!("invalid {} version", kind.as_str()));
    let version = x.query.version(kind.as_str()).map_err(|_| invalid())?;
    let spec = Box::new(convert::spec(kind, typed(&document.value)?, x.version)?);
    let tables = x.app.tables().await?;
    let id = find(&tables, kind, id)?.id.clone();
    x.app.ask(Call::UpdateFileObject { id, version, spec }).await?;
    reply::empty(StatusCode::OK)
}

pub(crate) async fn remove(x: Exchange, kind: FileObjectKind, id: &str) -> Answer {
    check_version(&x, kind)?;
    let tables = x.app.tables().await?;
    let id = find(&tables, kind, id)?.id.clone();
    x.app.ask(Call::RemoveFileObject { id }).await?;
    reply::empty(StatusCode::NO_CONTENT)
}

fn find<'a>(
    tables: &'a Tables,
    kind: FileObjectKind,
    reference: &str,
) -> Result<&'a FileObject, CallError> {
    let named = tables
        .file_objects_of(kind)
        .map(|object| Named { id: object.id.as_str(), name: &object.name, object: &**object })
        .collect();
    resolve(kind.as_str(), reference, named, same_only)
}

/// True if the object passes the filters. Docker's clients search for id and name at the same time,
/// and choose among the results.
fn fits(object: &FileObject, filters: &Filters) -> bool {
    let named = ["id", "name", "names"].iter().any(|key| filters.has(key));
    let is_meant = || {
        (filters.has("id") && filters.prefix("id", object.id.as_str()))
            || (filters.has("name") && filters.prefix("name", &object.name))
            || (filters.has("names") && filters.any("names", |name| name == object.name))
    };
    filters.labels("label", &object.labels) && (!named || is_meant())
}

/// Refuses requests in an API version without the route.
fn check_version(x: &Exchange, kind: FileObjectKind) -> Result<(), ApiError> {
    let since = match kind {
        FileObjectKind::Secret => ApiVersion::new(1, 25),
        FileObjectKind::Config => ApiVersion::new(1, 30),
    };
    if x.version >= since {
        return Ok(());
    }
    let (method, path) = (x.request.method(), &x.path.rest);
    Err(ApiError::bad_request(format!("{method} {path} requires minimum API version {since}")))
}
