//! Pure: names of NVIDIA's GPUs among the devices of a node.

/// Name of NVIDIA's driver among the devices of a node.
pub const GPU_DEVICE: &str = "NVIDIA GPU";

/// Returns the number in a needed device such as `2 NVIDIA GPUs`.
pub fn gpu_count(device: &str) -> Option<usize> {
    device.strip_suffix('s')?.strip_suffix(GPU_DEVICE)?.trim().parse().ok()
}
