//! Pure but for key generation: checks a `swarm init` request before any change; error texts are
//! Docker's.

use std::time::Duration;

use ipnetwork::Ipv4Network;
use swarmnet_engine_api::InitRequest;
use swarmnet_manager::ca::given_root;
use swarmnet_model::network::address_range::reserved_part;
use swarmnet_model::{CallError, Code, Timestamp, defaults};

/// Valid ports for VXLAN.
const DATA_PATH_PORTS: std::ops::RangeInclusive<u32> = 1024..=49151;
const CERT_EXPIRY_MIN: Duration = Duration::from_secs(3600);
const SUBNET_SIZE_MAX: u8 = 29;

/// Checks the rules that the request's types cannot express.
///
/// # Errors
/// `InvalidArgument` with Docker's text.
pub(crate) fn init(request: &InitRequest, now: Timestamp) -> Result<(), CallError> {
    let port = request.data_path_port;
    if port != 0 && !DATA_PATH_PORTS.contains(&port) {
        return Err(CallError::api(
            Code::InvalidArgument,
            format!("Datapath port number is not in valid range (1024-49151) : {port}"),
        ));
    }
    check_pools(&request.address_pools, request.subnet_size_bits)?;
    if request.spec.node_cert_expiry < CERT_EXPIRY_MIN {
        return Err(CallError::invalid("minimum certificate expiry time is: 1h0m0s"));
    }
    let root_ca = request.root_ca.as_ref().map(|given| given_root(given, now)).transpose();
    root_ca.map(drop).map_err(|error| CallError::invalid(error.to_string()))
}

/// Checks the address pools; size 0 stands for the default.
fn check_pools(pools: &[Ipv4Network], size: u8) -> Result<(), CallError> {
    let invalid = |text: String| Err(CallError::api(Code::InvalidArgument, text));
    if size > SUBNET_SIZE_MAX {
        return invalid(format!("subnet size is out of range: {size}"));
    }
    let size = if size == 0 { defaults::SUBNET_SIZE_BITS } else { size };
    for (index, pool) in pools.iter().enumerate() {
        if pool.prefix() > size {
            let text =
                format!("invalid CIDR: \"{pool}\". Subnet size is too small for pool: {size}");
            return invalid(text);
        }
        if let Some(other) = pools[..index].iter().find(|other| other.overlaps(*pool)) {
            return invalid(format!("invalid address pool: {pool} overlaps with {other}"));
        }
        let reserved = reserved_part(*pool).filter(|reserved| pool.is_subnet_of(reserved.range));
        if let Some(reserved) = reserved {
            let (range, purpose) = (reserved.range, reserved.purpose);
            let text = format!("invalid address pool: {pool}: {range} is reserved for {purpose}");
            return invalid(text);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use swarmnet_model::{Availability, ClusterSpec, RootCa, SecretText};

    use super::*;

    fn request() -> InitRequest {
        InitRequest {
            listen_addr: String::new(),
            advertise_addr: String::new(),
            data_path_addr: String::new(),
            data_path_port: 0,
            address_pools: vec![],
            subnet_size_bits: 24,
            force_new_cluster: false,
            root_ca: None,
            availability: Availability::Active,
            spec: ClusterSpec::default(),
        }
    }

    fn refusal(request: &InitRequest) -> String {
        init(request, Timestamp(0)).unwrap_err().to_string()
    }

    #[test]
    fn requests_of_the_docker_cli_are_accepted() {
        assert_eq!(init(&request(), Timestamp(0)), Ok(()));
        let port = InitRequest { data_path_port: 1024, ..request() };
        assert_eq!(init(&port, Timestamp(0)), Ok(()));
    }

    #[test]
    fn bad_ports_sizes_and_expiries_are_refused_in_dockers_words() {
        assert_eq!(
            refusal(&InitRequest { data_path_port: 80, ..request() }),
            "Datapath port number is not in valid range (1024-49151) : 80"
        );
        assert_eq!(
            refusal(&InitRequest { subnet_size_bits: 30, ..request() }),
            "subnet size is out of range: 30"
        );
        let spec =
            ClusterSpec { node_cert_expiry: Duration::from_secs(60), ..ClusterSpec::default() };
        assert_eq!(
            refusal(&InitRequest { spec, ..request() }),
            "rpc error: code = InvalidArgument desc = minimum certificate expiry time is: 1h0m0s"
        );
        let root_ca = Some(RootCa { certificate_pem: "x".into(), key_pem: SecretText::new("y") });
        let refused = refusal(&InitRequest { root_ca, ..request() });
        assert!(refused.contains("CA certificate"), "{refused}");
    }

    #[test]
    fn pools_that_cannot_be_used_are_refused_with_the_reason() {
        let pools = |texts: &[&str], subnet_size_bits| {
            let address_pools = texts.iter().map(|text| text.parse().unwrap()).collect();
            let request = InitRequest { address_pools, subnet_size_bits, ..request() };
            init(&request, Timestamp(0)).map_err(|error| error.to_string())
        };
        assert_eq!(pools(&["10.50.0.0/16", "10.51.0.0/26"], 26), Ok(()));
        assert_eq!(pools(&["172.16.0.0/12"], 24), Ok(()), "only a part of it is reserved");
        for (texts, size, text) in [
            (
                &["10.1.0.0/25"][..],
                0,
                "invalid CIDR: \"10.1.0.0/25\". Subnet size is too small for pool: 24",
            ),
            (
                &["10.0.0.0/8", "10.1.0.0/16"],
                24,
                "invalid address pool: 10.1.0.0/16 overlaps with 10.0.0.0/8",
            ),
            (
                &["10.1.0.0/16", "10.1.0.0/16"],
                24,
                "invalid address pool: 10.1.0.0/16 overlaps with 10.1.0.0/16",
            ),
            (
                &["127.0.0.0/16"],
                24,
                "invalid address pool: 127.0.0.0/16: 127.0.0.0/8 is reserved for loopback",
            ),
        ] {
            assert_eq!(pools(texts, size), Err(text.to_owned()));
        }
    }
}
