//! Routes for the swarm itself: init, join, leave, settings, tokens.

use std::future::Future;
use std::sync::Arc;

use http::StatusCode;
use ipnetwork::Ipv4Network;
use serde_json::{Value, json};
use swarmnet_model::defaults::CONTROL_PORT;
use swarmnet_model::{Call, CallError, ClusterSpec, RootCa, SecretText};
use tokio::time::timeout;

use crate::app::{App, Exchange};
use crate::control_plane::{InitRequest, JoinRequest, LocalState};
use crate::convert::availability::availability_or_active;
use crate::convert::swarm as convert;
use crate::docker_routes::info::check_engine_is_free;
use crate::error::ApiError;
use crate::json::{typed, wire};
use crate::limits::MEMBERSHIP_CALL;
use crate::reply::{self, Answer};
use crate::version::ApiVersion;

wire! {
    Init {
        "ListenAddr" => listen_addr: String,
        "AdvertiseAddr" => advertise_addr: String,
        "DataPathAddr" => data_path_addr: String,
        "DataPathPort" => data_path_port: u32,
        "DefaultAddrPool" => address_pools: Vec<String>,
        "SubnetSize" => subnet_size: u32,
        "ForceNewCluster" => force_new_cluster: bool,
        "AutoLockManagers" => auto_lock_managers: bool,
        "Availability" => availability: String,
        "Spec" => spec: convert::SwarmSpec,
    }
}

wire! {
    Join {
        "ListenAddr" => listen_addr: String,
        "AdvertiseAddr" => advertise_addr: String,
        "DataPathAddr" => data_path_addr: String,
        "RemoteAddrs" => remote_addrs: Vec<String>,
        "JoinToken" => join_token: String,
        "Availability" => availability: String,
    }
}

wire! { Unlock { "UnlockKey" => unlock_key: String, } }

pub(crate) const ALREADY_MEMBER: &str = "This node is already part of a swarm. Use \"docker swarm leave\" to \
                              leave this swarm and join another one.";

pub(crate) async fn inspect(x: Exchange) -> Answer {
    let tables = x.app.tables().await?;
    let cluster = tables.cluster.as_ref().ok_or_else(CallError::no_leader)?;
    reply::ok(&convert::cluster_with_tokens(cluster))
}

pub(crate) async fn init(mut x: Exchange) -> Answer {
    let document = x.document::<Init>().await?.value;
    let mut wanted: Init = typed(&document)?;
    if x.version < ApiVersion::new(1, 39) {
        wanted.address_pools = Vec::new();
        wanted.subnet_size = 0;
    }
    if x.version < ApiVersion::new(1, 40) {
        wanted.data_path_port = 0;
    }
    let spec = document.get("Spec").cloned().unwrap_or_else(|| json!({}));
    let request = init_request(wanted, spec.clone())?;
    let state = x.app.control.local_node().state;
    if state != LocalState::Inactive && !request.force_new_cluster {
        return Err(ApiError::unavailable(ALREADY_MEMBER));
    }
    check_engine_is_free(&x.app).await?;
    if state == LocalState::Inactive {
        return reply::ok(&bounded(x.app.control.init(request)).await?);
    }
    let app = Arc::clone(&x.app);
    let forced = async move {
        let (autolock, new_ca) = (request.spec.autolock, request.root_ca.clone());
        let node_id = bounded(app.control.init(request)).await?;
        apply_to_forced(&app, spec, autolock, new_ca).await?;
        reply::ok(&node_id)
    };
    x.app.run_to_end(Box::pin(forced)).await
}

/// Applies the settings that the user names after `--force-new-cluster`; all other settings stay
/// unchanged.
async fn apply_to_forced(
    app: &App,
    document: Value,
    autolock: bool,
    new_ca: Option<RootCa>,
) -> Result<(), ApiError> {
    let tables = app.tables().await?;
    let cluster = tables.cluster.as_ref().ok_or_else(CallError::no_leader)?;
    let present = &cluster.spec;
    let spec = ClusterSpec {
        // Clients send `false` also without a choice of the user.
        autolock: autolock || present.autolock,
        document: present.document.clone(),
        ..convert::spec(document, present)?
    };
    if spec == *present && new_ca.is_none() {
        return Ok(());
    }
    let call = Call::UpdateCluster {
        version: cluster.version,
        spec,
        rotate_worker_token: false,
        rotate_manager_token: false,
        rotate_unlock_key: false,
        new_ca,
    };
    app.ask(call).await.map(drop)
}

pub(crate) async fn join(mut x: Exchange) -> Answer {
    let document = x.document::<Join>().await?;
    let request = join_request(typed(&document.value)?)?;
    if x.app.control.local_node().state != LocalState::Inactive {
        return Err(ApiError::unavailable(ALREADY_MEMBER));
    }
    check_engine_is_free(&x.app).await?;
    bounded(x.app.control.join(request)).await?;
    reply::empty(StatusCode::OK)
}

pub(crate) async fn leave(x: Exchange) -> Answer {
    bounded(x.app.control.leave(x.query.is_on("force"))).await?;
    reply::empty(StatusCode::OK)
}

pub(crate) async fn update(mut x: Exchange) -> Answer {
    let document = x.document::<convert::SwarmSpec>().await?.value;
    let version = x.query.version("swarm")?;
    let rotate_worker_token = x.query.rotation("rotateWorkerToken")?;
    let rotate_manager_token = x.query.rotation("rotateManagerToken")?;
    let rotate_unlock_key = x.query.rotation("rotateManagerUnlockKey")?;
    let new_ca = convert::new_ca(&document)?;
    let tables = x.app.tables().await?;
    let cluster = tables.cluster.as_ref().ok_or_else(CallError::no_leader)?;
    // A request has the whole spec: as in Docker, an absent setting gets the default. The number of
    // forced rotations is kept, because another number would start a rotation.
    let force_rotate = cluster.spec.force_rotate;
    let spec = convert::spec(document, &ClusterSpec { force_rotate, ..ClusterSpec::default() })?;
    let call = Call::UpdateCluster {
        version,
        spec,
        rotate_worker_token,
        rotate_manager_token,
        rotate_unlock_key,
        new_ca,
    };
    x.app.ask(call).await?;
    reply::empty(StatusCode::OK)
}

/// Returns the unlock key, empty while autolock is off.
pub(crate) async fn unlock_key(x: Exchange) -> Answer {
    let tables = x.app.tables().await?;
    let cluster = tables.cluster.as_ref().ok_or_else(CallError::no_leader)?;
    let key = cluster.unlock_key.as_ref().map_or("", SecretText::expose);
    reply::ok(&json!({"UnlockKey": key}))
}

pub(crate) async fn unlock(mut x: Exchange) -> Answer {
    let document = x.document::<Unlock>().await?;
    let wanted: Unlock = typed(&document.value)?;
    if x.app.control.local_node().state != LocalState::Locked {
        return Err(ApiError::new(StatusCode::CONFLICT, "swarm is not locked"));
    }
    bounded(x.app.control.unlock(SecretText::new(wanted.unlock_key))).await?;
    reply::empty(StatusCode::OK)
}

pub(crate) async fn bounded<T>(
    call: impl Future<Output = Result<T, CallError>>,
) -> Result<T, ApiError> {
    Ok(timeout(MEMBERSHIP_CALL, call).await.map_err(|_| CallError::deadline())??)
}

fn init_request(wanted: Init, spec: Value) -> Result<InitRequest, ApiError> {
    if !matches!(wanted.data_path_port, 0 | 1024..=49151) {
        let port = wanted.data_path_port;
        return Err(ApiError::bad_request(format!(
            "Datapath port number is not in valid range (1024-49151) : {port}"
        )));
    }
    let (address_pools, subnet_size_bits) = pools(&wanted.address_pools, wanted.subnet_size)?;
    let root_ca = convert::new_ca(&spec)?;
    let mut spec = convert::spec(spec, &ClusterSpec::default())?;
    spec.autolock |= wanted.auto_lock_managers;
    Ok(InitRequest {
        listen_addr: with_port("ListenAddr", &wanted.listen_addr)?,
        advertise_addr: wanted.advertise_addr,
        data_path_addr: wanted.data_path_addr,
        data_path_port: wanted.data_path_port,
        address_pools,
        subnet_size_bits,
        force_new_cluster: wanted.force_new_cluster,
        root_ca,
        availability: availability_or_active(&wanted.availability)?,
        spec,
    })
}

fn join_request(wanted: Join) -> Result<JoinRequest, ApiError> {
    let listen_addr = with_port("ListenAddr", &wanted.listen_addr)?;
    if wanted.remote_addrs.is_empty() {
        return Err(ApiError::bad_request("at least 1 RemoteAddr is required to join"));
    }
    if wanted.join_token.is_empty() {
        let text = "A valid join token is necessary to join this cluster";
        return Err(CallError::invalid(text).into());
    }
    let remote_addrs = wanted.remote_addrs.iter().map(|addr| with_port("remote address", addr));
    Ok(JoinRequest {
        listen_addr,
        advertise_addr: wanted.advertise_addr,
        data_path_addr: wanted.data_path_addr,
        remote_addrs: remote_addrs.collect::<Result<_, _>>()?,
        token: wanted.join_token,
        availability: availability_or_active(&wanted.availability)?,
    })
}

/// Adds the default port to an address without one.
fn with_port(what: &str, addr: &str) -> Result<String, ApiError> {
    let invalid =
        |reason: &str| ApiError::bad_request(format!("invalid {what} {addr:?}: {reason}"));
    match addr.rsplit_once(':') {
        _ if addr.is_empty() => Err(invalid("invalid empty address")),
        _ if addr.parse::<std::net::Ipv6Addr>().is_ok() => Ok(format!("[{addr}]:{CONTROL_PORT}")),
        _ if addr.ends_with(']') => Ok(format!("{addr}:{CONTROL_PORT}")),
        None => Ok(format!("{addr}:{CONTROL_PORT}")),
        Some((_, port)) if port.parse::<u16>().is_ok() => Ok(addr.to_owned()),
        Some(_) => Err(invalid("invalid port")),
    }
}

/// Reads address pools and the size of the subnets; 0 bits mean the default.
fn pools(texts: &[String], size: u32) -> Result<(Vec<Ipv4Network>, u8), ApiError> {
    let out_of_range = || ApiError::bad_request(format!("subnet size is out of range: {size}"));
    let bits = u8::try_from(size).map_err(|_| out_of_range())?;
    Ok((texts.iter().map(|text| pool(text)).collect::<Result<_, _>>()?, bits))
}

fn pool(text: &str) -> Result<Ipv4Network, ApiError> {
    if text.contains(':') {
        return Err(ApiError::unsupported(&format!("address pool {text}: IPv6 pools are")));
    }
    let digits = |length: &str| length.bytes().all(|byte| byte.is_ascii_digit());
    let pool = match text.split_once('/') {
        Some((_, length)) if digits(length) => text.parse::<Ipv4Network>().ok(),
        _ => None,
    };
    let pool = pool.ok_or_else(|| {
        let reason = format!("invalid CIDR address: {text}");
        ApiError::bad_request(format!("invalid base pool {text}: {reason}"))
    })?;
    let whole = Ipv4Network::new(pool.network(), pool.prefix());
    Ok(whole.expect("a prefix that was parsed is in range"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(wanted: Init) -> String {
        init_request(wanted, json!({})).unwrap_err().message().to_owned()
    }

    fn good() -> Init {
        Init { listen_addr: "0.0.0.0:2377".to_owned(), ..Init::default() }
    }

    #[test]
    fn init_is_checked_before_anything_happens() {
        let request = init_request(good(), json!({})).unwrap();
        assert_eq!((request.data_path_port, request.subnet_size_bits), (0, 0));
        assert_eq!(refused(Init::default()), "invalid ListenAddr \"\": invalid empty address");
        assert_eq!(
            refused(Init { data_path_port: 80, ..good() }),
            "Datapath port number is not in valid range (1024-49151) : 80"
        );
        assert_eq!(
            refused(Init { subnet_size: 300, ..good() }),
            "subnet size is out of range: 300"
        );
        let pool = |text: &str| refused(Init { address_pools: vec![text.to_owned()], ..good() });
        for bad in ["10.0.0.0", "10.0.0.0/33", "10.0.0.0/+8", "10.0.0.0/255.0.0.0", "x/8", ""] {
            assert_eq!(pool(bad), format!("invalid base pool {bad}: invalid CIDR address: {bad}"));
        }
        assert_eq!(
            pool("fd00::/48"),
            "address pool fd00::/48: IPv6 pools are not supported by this version of swarmnet"
        );
        assert_eq!(
            refused(Init { availability: "x".to_owned(), ..good() }),
            "invalid Availability: \"x\""
        );
    }

    #[test]
    fn join_needs_a_manager_and_adds_the_default_port() {
        let wanted = Join { listen_addr: "eth0".to_owned(), ..Join::default() };
        assert_eq!(
            join_request(wanted.clone()).unwrap_err().message(),
            "at least 1 RemoteAddr is required to join"
        );
        let remote_addrs = vec!["10.20.20.100".to_owned(), "master:99".to_owned()];
        let wanted = Join { remote_addrs, ..wanted };
        let without_token = join_request(wanted.clone()).unwrap_err();
        assert!(without_token.message().contains("join token is necessary"), "{without_token}");
        let request = join_request(Join { join_token: "x".to_owned(), ..wanted }).unwrap();
        assert_eq!(request.remote_addrs, ["10.20.20.100:2377", "master:99"]);
        assert_eq!(request.listen_addr, "eth0:2377");
    }
}
