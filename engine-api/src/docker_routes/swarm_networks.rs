//! Swarm networks that a node knows: on a manager all networks, on a worker the networks present on
//! the node.

use std::cell::LazyCell;
use std::sync::Arc;

use http::StatusCode;
use serde_json::{Value, json};
use swarmnet_model::reference::{Named, resolve, same_only};
use swarmnet_model::view::NetworkItem;
use swarmnet_model::{CallError, Code, LocalNetworks, NetworkId, PredefinedNetwork, Tables};

use crate::app::App;
use crate::convert::{network as convert, network_status, network_view};
use crate::error::ApiError;
use crate::filters::Filters;
use crate::network_name::{PLUGIN_DRIVER, PLUGIN_LABEL};
use crate::path::encode;
use crate::pattern::Patterns;
use crate::version::ApiVersion;

/// First API version in which an inspection shows the number of used addresses.
const STATUS_SINCE: ApiVersion = ApiVersion::new(1, 52);

/// Swarm networks that this node knows.
pub(crate) struct SwarmNetworks {
    /// Tables of the cluster, on a manager that can read the cluster's state.
    tables: Option<Arc<Tables>>,
    /// Reason why a manager could not read them.
    unreadable: Option<ApiError>,
    local: LocalNetworks,
}

/// Facts for finding a network and for deciding whether a container may use the network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SwarmNetwork {
    pub(crate) id: NetworkId,
    pub(crate) name: String,
    pub(crate) attachable: bool,
}

/// Owner of a network, with the id of the network.
#[derive(Clone)]
pub(crate) enum NetworkOwner {
    Swarm(NetworkId),
    /// The swarm's entry for a network that every engine has.
    Predefined(PredefinedNetwork),
    /// Id of the engine's network.
    Engine(String),
}

impl SwarmNetworks {
    pub(crate) async fn read(app: &App) -> Self {
        let is_manager = app.control.local_node().is_manager;
        let read = if is_manager { Some(app.tables().await) } else { None };
        let (tables, unreadable) = match read.transpose() {
            Ok(tables) => (tables, None),
            Err(error) => (None, Some(error)),
        };
        Self { tables, unreadable, local: app.control.local_networks() }
    }

    /// Returns the networks of the swarm, without any fact of this node.
    pub(crate) fn of(tables: Arc<Tables>) -> Self {
        Self { tables: Some(tables), unreadable: None, local: LocalNetworks::default() }
    }

    /// Replaces "not found" by the reason why this manager does not know all networks.
    pub(crate) fn unless_unknown(&self, error: ApiError) -> ApiError {
        self.unreadable.clone().filter(|_| error.status() == StatusCode::NOT_FOUND).unwrap_or(error)
    }

    /// True if all networks of the swarm are known, not only the networks on this node.
    pub(crate) fn is_complete(&self) -> bool {
        self.tables.is_some()
    }

    fn all(&self) -> Vec<SwarmNetwork> {
        match &self.tables {
            Some(tables) => tables
                .kept_networks()
                .map(|network| SwarmNetwork {
                    id: network.id.clone(),
                    name: network.spec.name.clone(),
                    attachable: network.spec.attachable,
                })
                .chain(tables.node_networks.values().map(|network| SwarmNetwork {
                    id: network.id.clone(),
                    name: network.spec.name.clone(),
                    attachable: false,
                }))
                .collect(),
            None => self
                .present()
                .map(|network| SwarmNetwork {
                    id: network.id.clone(),
                    name: network.name.clone(),
                    attachable: network.attachable,
                })
                .collect(),
        }
    }

    /// Returns the networks that a worker lists: the ingress network, and the swarm networks on the
    /// worker's engine.
    fn present(&self) -> impl Iterator<Item = &NetworkItem> {
        let view = &self.local.view;
        let on_node =
            self.local.networks.iter().filter_map(|of| network_view::network(view, &of.id));
        let all = network_view::ingress(view).into_iter().chain(on_node);
        all.filter(|network| !network.shown.removed)
    }

    /// Returns the network with that id or name; the id or name of the engine's network for it
    /// works as well.
    pub(crate) fn find(&self, reference: &str) -> Option<SwarmNetwork> {
        let engine = self.local.by_engine(reference).map(|network| &network.id);
        self.all().into_iter().find(|network| {
            network.id.as_str() == reference
                || network.name == reference
                || engine == Some(&network.id)
        })
    }

    /// Returns the single network whose id begins with the reference: `docker network ls` shows
    /// only the first twelve characters.
    pub(crate) fn find_by_prefix(&self, reference: &str) -> Option<SwarmNetwork> {
        let id = self.resolve(reference).ok()?;
        self.all().into_iter().find(|network| network.id == id)
    }

    /// Returns the swarm network that a reference means.
    ///
    /// # Errors
    /// `network X not found`, `network X is ambiguous (N matches found)`.
    pub(crate) fn resolve(&self, reference: &str) -> Result<NetworkId, CallError> {
        let all = self.all();
        let named = all
            .iter()
            .map(|network| Named {
                id: network.id.as_str(),
                name: &network.name,
                object: network.id.clone(),
            })
            .collect();
        resolve("network", reference, named, same_only)
    }

    /// True for engine networks that users must not see.
    pub(crate) fn hides(&self, engine_network: &Value) -> bool {
        // A worker does not know the swarm's own entry for the network.
        let of_nodes = || {
            let label = engine_network["Labels"][PLUGIN_LABEL].as_str().map(NetworkId::from_text);
            let tables = self.tables.as_ref().zip(label);
            tables.is_some_and(|(tables, id)| tables.node_networks.contains_key(&id))
        };
        engine_network["Driver"] == PLUGIN_DRIVER
            || of_nodes()
            || engine_network["Name"].as_str().is_some_and(|name| self.local.is_gateway(name))
    }

    /// Renders all networks, sorted by id.
    pub(crate) fn render_all(&self, version: ApiVersion) -> Vec<Value> {
        let mut all: Vec<Value> = match &self.tables {
            Some(tables) => {
                let overlays = tables.kept_networks().map(|of| convert::network(of, version));
                let others = tables.node_networks.values();
                overlays.chain(others.map(|of| convert::node_network(of, None, version))).collect()
            }
            None => self.present().map(|of| self.render_local(of, version)).collect(),
        };
        all.sort_by(|left, right| left["Id"].as_str().cmp(&right["Id"].as_str()));
        all
    }

    fn render_local(&self, of: &NetworkItem, version: ApiVersion) -> Value {
        let ingress = network_view::ingress(&self.local.view).is_some_and(|mesh| mesh.id == of.id);
        convert::local_network(of, ingress, version)
    }

    /// Renders a network, with containers and peers from this node.
    pub(crate) async fn render(
        &self,
        app: &App,
        id: &NetworkId,
        version: ApiVersion,
        verbose: bool,
    ) -> Option<Value> {
        let of_nodes = self.tables.as_ref().and_then(|tables| tables.node_networks.get(id));
        if let Some(network) = of_nodes {
            let path = format!("/networks/{}", encode(&network.spec.name));
            let engine = app.engine.get_json(&path).await.unwrap_or_default();
            // The engine has the network while a task on this node uses the network.
            let on_node = Some(&engine).filter(|it| it["Labels"][PLUGIN_LABEL] == id.as_str());
            return Some(convert::node_network(network, on_node, version));
        }
        let stored =
            self.tables.as_ref().and_then(|tables| Some((tables, tables.kept_network(id)?)));
        let mut value = match stored {
            Some((_, network)) => convert::network(network, version),
            None if self.tables.is_some() => return None,
            None => self.render_local(self.present().find(|network| network.id == *id)?, version),
        };
        let on_node = self.local.networks.iter().find(|network| network.id == *id);
        if let Some(local) = on_node {
            let path = format!("/networks/{}", encode(&local.engine_id));
            let engine = app.engine.get_json(&path).await.unwrap_or_default();
            let containers = engine["Containers"].as_object().cloned().unwrap_or_default();
            value["Containers"] = Value::Object(containers);
            if value["Labels"].is_null() {
                value["Labels"] = json!({});
            }
        }
        let view = &self.local.view;
        if on_node.is_some() || stored.is_none() {
            value["Peers"] = network_view::peers(view, id);
        }
        if let Some((tables, network)) = stored.filter(|_| version >= STATUS_SINCE) {
            value["Status"] = network_status::status(network, tables);
        }
        if verbose {
            value["Services"] = match stored {
                Some((tables, network)) => convert::services(network, tables),
                None => network_view::services(view, id),
            };
        }
        Some(value)
    }

    fn uses(&self, id: &str) -> bool {
        let id = NetworkId::from_text(id);
        match &self.tables {
            // The routing mesh always needs the ingress network; a prune spares that network as
            // well.
            Some(tables) => {
                tables.ingress_network().is_some_and(|mesh| mesh.id == id)
                    || tables.users_of_network(&id).next().is_some()
            }
            // A worker has the network only because a task or container uses the network.
            None => true,
        }
    }
}

/// Finds a network: full id, then name, then id prefix, each in the swarm and the engine together.
///
/// # Errors
/// `network X not found`; `network X is ambiguous (N matches found based on name)`; the engine's
/// 503, unless the swarm alone has a match.
pub(crate) async fn locate(
    app: &App,
    swarm: &SwarmNetworks,
    reference: &str,
) -> Result<NetworkOwner, ApiError> {
    let ours = swarm.all();
    if let Some(found) = ours.iter().find(|network| network.id.as_str() == reference) {
        return Ok(NetworkOwner::Swarm(found.id.clone()));
    }
    if let Some(found) = swarm.local.networks.iter().find(|n| n.engine_id == reference) {
        return Ok(NetworkOwner::Swarm(found.id.clone()));
    }
    let engine = match app.engine.get_json("/networks").await {
        Ok(list) => list,
        Err(error) => return swarm.resolve(reference).map(NetworkOwner::Swarm).map_err(|_| error),
    };
    let predefined = PredefinedNetwork::ALL.map(|of| (of.id(), of));
    let mut candidates = visible(&engine, swarm);
    candidates.extend(ours.iter().map(|network| Candidate {
        id: network.id.as_str(),
        name: Some(&network.name),
        owner: NetworkOwner::Swarm(network.id.clone()),
    }));
    // By name, the engine's own network is meant.
    let predefined = predefined.iter().filter(|_| swarm.is_complete());
    candidates.extend(predefined.map(|(id, of)| Candidate {
        id: id.as_str(),
        name: None,
        owner: NetworkOwner::Predefined(*of),
    }));
    choose(reference, &candidates).map_err(|error| swarm.unless_unknown(error))
}

/// As [`locate`], only among the engine's networks.
///
/// # Errors
/// As [`locate`].
pub(crate) async fn locate_local(
    app: &App,
    swarm: &SwarmNetworks,
    reference: &str,
) -> Result<NetworkOwner, ApiError> {
    let engine = app.engine.get_json("/networks").await?;
    choose(reference, &visible(&engine, swarm))
}

/// Network that a reference may mean.
struct Candidate<'a> {
    id: &'a str,
    /// `None`: the network is not found by name.
    name: Option<&'a str>,
    owner: NetworkOwner,
}

/// Returns the engine networks that users see.
fn visible<'a>(list: &'a Value, swarm: &SwarmNetworks) -> Vec<Candidate<'a>> {
    let networks = list.as_array().into_iter().flatten().filter(|network| !swarm.hides(network));
    let candidate = |of: &'a Value| {
        let id = of["Id"].as_str()?;
        Some(Candidate {
            id,
            name: of["Name"].as_str(),
            owner: NetworkOwner::Engine(id.to_owned()),
        })
    };
    networks.filter_map(candidate).collect()
}

fn choose(reference: &str, candidates: &[Candidate<'_>]) -> Result<NetworkOwner, ApiError> {
    for based_on in ["ID", "name", "ID prefix"] {
        let matches = |of: &&Candidate<'_>| match based_on {
            "ID" => of.id == reference,
            "name" => of.name == Some(reference),
            _ => !reference.is_empty() && of.id.starts_with(reference),
        };
        match candidates.iter().filter(matches).collect::<Vec<_>>().as_slice() {
            [] => {}
            [found] => return Ok(found.owner.clone()),
            several => {
                let text = format!(
                    "network {reference} is ambiguous ({} matches found based on {based_on})",
                    several.len()
                );
                return Err(CallError::api(Code::InvalidArgument, text).into());
            }
        }
    }
    Err(CallError::not_found("network", reference).into())
}

/// Filters of a list of networks.
pub(crate) struct NetworkFilters {
    filters: Filters,
    ids: Patterns,
    names: Patterns,
}

impl NetworkFilters {
    /// # Errors
    /// As [`Patterns::compile`].
    pub(crate) fn compile(filters: Filters) -> Result<Self, ApiError> {
        Ok(Self {
            ids: Patterns::compile(&filters, "id")?,
            names: Patterns::compile(&filters, "name")?,
            filters,
        })
    }
}

/// True if a rendered swarm network passes the filters.
pub(crate) fn fits(network: &Value, compiled: &NetworkFilters, swarm: &SwarmNetworks) -> bool {
    let NetworkFilters { filters, ids, names } = compiled;
    let is_used = LazyCell::new(|| swarm.uses(network["Id"].as_str().unwrap_or("")));
    let text = |key: &str| network[key].as_str().unwrap_or("");
    let labels = serde_json::from_value(network["Labels"].clone()).unwrap_or_default();
    filters.any("driver", |wanted| wanted == text("Driver"))
        && filters.any("scope", |wanted| wanted == "swarm")
        && filters.any("type", |wanted| wanted == "custom")
        && ids.matches(text("Id"))
        && names.matches(text("Name"))
        && filters.labels("label", &labels)
        && filters.any("dangling", |wanted| matches!(wanted, "true" | "1") != *is_used)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(reference: &str) -> String {
        let ours = [("abc", "one"), ("abd", "two")].map(|(id, name)| Candidate {
            id,
            name: Some(name),
            owner: NetworkOwner::Swarm(NetworkId::from_text(id)),
        });
        let engine = [("ff01", "one"), ("ff02", "bridge"), ("ab99", "x")];
        let engine = engine.map(|(id, name)| Candidate {
            id,
            name: Some(name),
            owner: NetworkOwner::Engine(id.to_owned()),
        });
        match choose(reference, &ours.into_iter().chain(engine).collect::<Vec<_>>()) {
            Ok(NetworkOwner::Swarm(id)) => format!("swarm {id}"),
            Ok(NetworkOwner::Predefined(of)) => format!("predefined {}", of.name()),
            Ok(NetworkOwner::Engine(id)) => format!("engine {id}"),
            Err(error) => error.message().to_owned(),
        }
    }

    #[test]
    fn names_come_before_prefixes_and_both_sides_count() {
        assert_eq!(chosen("two"), "swarm abd");
        assert_eq!(chosen("bridge"), "engine ff02");
        assert_eq!(chosen("one"), "network one is ambiguous (2 matches found based on name)");
        assert_eq!(chosen("ff02"), "engine ff02");
        assert_eq!(chosen("ab"), "network ab is ambiguous (3 matches found based on ID prefix)");
        assert_eq!(chosen("zz"), "network zz not found");
        assert_eq!(chosen(""), "network  not found");
    }
}
