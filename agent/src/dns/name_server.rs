//! Address of an upstream name server, as `resolv.conf` gives it.

use std::io;
use std::net::{IpAddr, SocketAddr, SocketAddrV6};
use std::sync::Arc;

use nix::net::if_::if_nametoindex;

/// Upstream name server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NameServer {
    pub(crate) address: IpAddr,
    /// Name or index of the interface at which a link-local IPv6 address is reached.
    zone: Option<Arc<str>>,
}

impl NameServer {
    /// Parses an address such as `192.0.2.1` or `fe80::53%eth0`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let Some((address, zone)) = text.split_once('%') else {
            return text.parse::<IpAddr>().ok().map(Self::from);
        };
        let address = IpAddr::V6(address.parse().ok()?);
        (!zone.is_empty()).then(|| Self { address, zone: Some(zone.into()) })
    }

    /// Returns the address to connect to. The interface is looked up each time, because its index
    /// changes when it is created again.
    ///
    /// # Errors
    /// The calling thread's network namespace has no interface with the zone's name.
    pub(crate) fn socket_address(&self, port: u16) -> io::Result<SocketAddr> {
        let (IpAddr::V6(address), Some(zone)) = (self.address, self.zone.as_deref()) else {
            return Ok(SocketAddr::new(self.address, port));
        };
        let index = if_nametoindex(zone).or_else(|error| zone.parse().map_err(|_| error))?;
        Ok(SocketAddrV6::new(address, port, 0, index).into())
    }
}

impl From<IpAddr> for NameServer {
    fn from(address: IpAddr) -> Self {
        Self { address, zone: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_is_the_name_or_index_of_an_interface() {
        let target = |text| NameServer::parse(text).unwrap().socket_address(53);
        assert_eq!(target("fe80::53%lo").unwrap().to_string(), "[fe80::53%1]:53");
        assert_eq!(target("fe80::53%7").unwrap().to_string(), "[fe80::53%7]:53");
        assert_eq!(target("192.0.2.1").unwrap().to_string(), "192.0.2.1:53");
        assert!(target("fe80::53%missing0").is_err());
        for malformed in ["fe80::53%", "192.0.2.1%lo", "%lo"] {
            assert_eq!(NameServer::parse(malformed), None, "{malformed}");
        }
    }
}
