//! Hooks: the kinds of devices that carry a program.

/// Hook of a tc program, named after the kind of device. All but one are at the ingress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hook {
    /// Host side of an overlay attachment (`swo…`).
    Task,
    /// Host side of a gateway attachment (`swg…`).
    Gateway,
    /// A VXLAN device: `swn-vx`, or `swn-wx` of the encrypted tunnel.
    Tunnel,
    /// A device with Ethernet headers through which clients come. Needs an entry in `ifaces` with
    /// `IFACE_UPLINK` and its own MAC.
    Uplink,
    /// Device without Ethernet headers through which clients come: WireGuard, tun, PPP.
    Layer3,
    /// Mesh end of the host pair (`swn-hostp`).
    HostPair,
    /// Host end of the pair that leads to the resolver's namespace (`swd…`).
    Resolver,
    /// Egress of a device with `Uplink` or `Layer3`.
    UplinkEgress,
}

impl Hook {
    /// All hooks.
    pub const ALL: &[Self] = &[
        Self::Task,
        Self::Gateway,
        Self::Tunnel,
        Self::Uplink,
        Self::Layer3,
        Self::HostPair,
        Self::Resolver,
        Self::UplinkEgress,
    ];

    /// Returns the program's name in the object and in the kernel.
    #[must_use]
    pub const fn program(self) -> &'static str {
        match self {
            Self::Task => "sn_from_task",
            Self::Gateway => "sn_from_gw",
            Self::Tunnel => "sn_from_net",
            Self::Uplink => "sn_from_uplink",
            Self::Layer3 => "sn_from_l3",
            Self::HostPair => "sn_from_host",
            Self::Resolver => "sn_from_dns",
            Self::UplinkEgress => "sn_to_uplink",
        }
    }

    pub(crate) fn of_program(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|hook| hook.program() == name)
    }
}
