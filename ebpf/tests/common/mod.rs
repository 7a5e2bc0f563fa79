//! The BPF object under test.

use swarmnet_ebpf::program::OBJECT;

/// Returns the build's own object, or that of another compiler in the file `SWARMNET_TEST_OBJECT`.
pub(crate) fn tested_object() -> Vec<u8> {
    let read = |path| std::fs::read(path).expect("SWARMNET_TEST_OBJECT names a file");
    std::env::var_os("SWARMNET_TEST_OBJECT").map_or_else(|| OBJECT.to_vec(), read)
}
