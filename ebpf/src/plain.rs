//! Pure: types with a fixed byte order, the packed slot range, the trait for kernel layouts, and
//! the macros that write both the structs of `abi` and their descriptions for the layout test.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};

use zerocopy::{FromBytes, Immutable, IntoBytes};

/// An IPv4 address or mask in network byte order.
#[derive(
    Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, FromBytes, IntoBytes, Immutable,
)]
#[repr(transparent)]
pub struct Be32([u8; 4]);

/// An IPv6 address in network byte order.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, FromBytes, IntoBytes, Immutable,
)]
#[repr(transparent)]
pub struct Be128([u8; 16]);

/// A port (or IP id) in network byte order.
#[derive(
    Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, FromBytes, IntoBytes, Immutable,
)]
#[repr(transparent)]
pub struct Be16([u8; 2]);

impl Be32 {
    /// Address 0.0.0.0; in keys it stands for any address.
    pub const ZERO: Self = Self([0; 4]);

    /// Returns the network-order form of an address.
    #[must_use]
    pub const fn new(addr: Ipv4Addr) -> Self {
        Self(addr.octets())
    }

    /// Returns the netmask of a prefix of `bits` bits; more than 32 counts as 32.
    #[must_use]
    pub const fn mask(bits: u8) -> Self {
        let bits = if bits > 32 { 32 } else { bits as u32 };
        let mask = if bits == 0 { 0 } else { u32::MAX << (32 - bits) };
        Self(mask.to_be_bytes())
    }

    /// Returns the address.
    #[must_use]
    pub const fn addr(self) -> Ipv4Addr {
        Ipv4Addr::new(self.0[0], self.0[1], self.0[2], self.0[3])
    }
}

impl Be128 {
    /// Returns the network-order form of an address.
    #[must_use]
    pub const fn new(addr: Ipv6Addr) -> Self {
        Self(addr.octets())
    }

    /// Returns the address.
    #[must_use]
    pub const fn addr(self) -> Ipv6Addr {
        Ipv6Addr::from_bits(u128::from_be_bytes(self.0))
    }
}

impl Be16 {
    /// Returns the network-order form of a port in host order.
    #[must_use]
    pub const fn new(port: u16) -> Self {
        Self(port.to_be_bytes())
    }

    /// Returns the port in host order.
    #[must_use]
    pub const fn port(self) -> u16 {
        u16::from_be_bytes(self.0)
    }
}

impl From<Ipv4Addr> for Be32 {
    fn from(addr: Ipv4Addr) -> Self {
        Self::new(addr)
    }
}

impl From<u16> for Be16 {
    fn from(port: u16) -> Self {
        Self::new(port)
    }
}

impl fmt::Debug for Be32 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.addr().fmt(f)
    }
}

impl fmt::Display for Be32 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.addr().fmt(f)
    }
}

impl fmt::Debug for Be16 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.port().fmt(f)
    }
}

impl fmt::Display for Be16 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.port().fmt(f)
    }
}

/// Type with the same bytes in the kernel and in Rust: it has no padding, and every bit pattern is valid.
pub trait Plain: FromBytes + IntoBytes + Immutable + Copy + Default + fmt::Debug + Eq {
    /// Returns the value in `bytes`, or `None` if the length is wrong.
    #[must_use]
    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Self::read_from_bytes(bytes).ok()
    }
}

impl<T: FromBytes + IntoBytes + Immutable + Copy + Default + fmt::Debug + Eq> Plain for T {}

/// A range of slots with a debugging tag, packed into one word of [`crate::abi::Service`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SlotRange {
    /// First slot.
    pub base: u32,
    /// Number of slots; 0 means no backend.
    pub count: u16,
    /// Counts rewrites, for debugging only.
    pub tag: u16,
}

impl SlotRange {
    /// Returns the range as one word for the BPF programs.
    #[must_use]
    pub const fn pack(self) -> u64 {
        (self.base as u64) | ((self.count as u64) << 32) | ((self.tag as u64) << 48)
    }

    /// Reads the range from a word.
    #[must_use]
    #[expect(clippy::cast_possible_truncation, reason = "the shifts select exactly these bits")]
    pub const fn unpack(word: u64) -> Self {
        Self { base: word as u32, count: (word >> 32) as u16, tag: (word >> 48) as u16 }
    }
}

/// Member of a struct: name, offset and size in bytes.
pub type Field = (&'static str, usize, usize);

/// Layout of one struct, comparable with BTF.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Layout {
    /// Name of the struct in `bpf/abi`.
    pub name: &'static str,
    /// Size in bytes.
    pub size: usize,
    /// Members in order.
    pub fields: &'static [Field],
}

/// Numeric constants of one C enum: name in `bpf/abi`, (constant, value) in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EnumLayout {
    /// Name of the enum in `bpf/abi`.
    pub name: &'static str,
    /// Constants: C name and value.
    pub values: &'static [(&'static str, u32)],
}

macro_rules! abi_structs {
    ($($(#[$doc:meta])* $name:ident = $c:literal {
        $($(#[$fdoc:meta])* $field:ident: $type:ty,)*
    })*) => {
        $(
            $(#[$doc])*
            #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
            #[derive(zerocopy::FromBytes, zerocopy::IntoBytes, zerocopy::Immutable)]
            #[repr(C)]
            pub struct $name { $($(#[$fdoc])* pub $field: $type,)* }

            impl $name {
                /// Layout for the comparison with BTF.
                pub const LAYOUT: Layout = Layout {
                    name: $c,
                    size: size_of::<Self>(),
                    fields: &[$((
                        stringify!($field),
                        std::mem::offset_of!(Self, $field),
                        size_of::<$type>(),
                    ),)*],
                };
            }
        )*

        /// Every struct of this file.
        pub(super) const STRUCTS: &[Layout] = &[$($name::LAYOUT,)*];
    };
}

macro_rules! abi_enums {
    ($($c:literal as $type:ty { $($(#[$doc:meta])* $name:ident = $value:expr,)* })*) => {
        $($(
            #[doc = concat!("`", stringify!($name), "` of enum `", $c, "`.")]
            $(#[$doc])*
            pub const $name: $type = $value;
        )*)*

        /// Every enum of this file.
        pub(super) const ENUMS: &[EnumLayout] = &[$(EnumLayout {
            name: $c,
            values: &[$((stringify!($name), $value),)*],
        },)*];
    };
}

pub(crate) use {abi_enums, abi_structs};
