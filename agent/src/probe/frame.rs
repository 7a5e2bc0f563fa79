//! Pure: builds a frame of the connectivity test as the payload of a VXLAN datagram.

use swarmnet_ebpf::abi::{ETH_PROBE, IntoBytes as _, ProbeHeader, VMAC, VNI_PROBE};

/// Smallest size of a test packet in bytes.
pub const SIZE_MIN: u32 = 64;

const VNI_PRESENT: u8 = 8;

/// Returns the payload of a VXLAN datagram with one frame, from the MAC of all host sides.
pub fn encapsulated(vni: u32, to: [u8; 6], ethertype: u16, packet: &[u8]) -> Vec<u8> {
    let [_, vni @ ..] = vni.to_be_bytes();
    let vxlan = [&[VNI_PRESENT, 0, 0, 0][..], &vni, &[0]].concat();
    [&vxlan[..], &to, &VMAC, &ethertype.to_be_bytes(), packet].concat()
}

/// Returns the payload of a datagram that represents a task's packet of `size` bytes.
pub fn datagram(kind: u8, test: u64, nonce: u64, size: u32) -> Vec<u8> {
    let header = ProbeHeader { kind, pad: [0; 7], nonce, test };
    let mut packet = header.as_bytes().to_vec();
    packet.resize(usize::try_from(size).unwrap_or(0).max(packet.len()), 0);
    encapsulated(VNI_PROBE, VMAC, ETH_PROBE, &packet)
}

#[cfg(test)]
mod tests {
    use super::*;
    use swarmnet_ebpf::abi::PROBE_WHOLE;

    #[test]
    fn a_datagram_is_a_vxlan_header_a_frame_and_padding() {
        let bytes = datagram(PROBE_WHOLE, 9, 7, 1450);
        // With the headers of UDP and IPv4 this makes 1500.
        assert_eq!(bytes.len(), 8 + 14 + 1450);
        assert_eq!(bytes[..8], [8, 0, 0, 0, 0, 0, 3, 0]);
        assert_eq!(bytes[20..23], [0x88, 0xb5, PROBE_WHOLE]);
        assert_eq!(bytes[30..38], 7_u64.to_ne_bytes());
        assert_eq!(bytes[38..46], 9_u64.to_ne_bytes());
        assert!(bytes[46..].iter().all(|byte| *byte == 0));
    }
}
