//! One TCP stream through NICs that can segment TCP but not tunnels, like virtio, ena, gve and netvsc in Linux 6.8:
//! with VXLAN, with the default settings (direct routing), in Docker Swarm and on the underlay.
//!
//! [`link`] makes such NICs from the lab's veth pairs, and [`traffic`] checks with packet counters that each
//! stream is segmented and merged as intended. [`timed`] measures rates on this machine. Docker's VIPs and
//! routing mesh need IPVS, so [`counted`] compares with them in the emulated machine.

pub(crate) mod counted;
mod counters;
mod idle_path;
mod link;
mod namespace;
mod swarm;
pub(crate) mod timed;
mod traffic;
