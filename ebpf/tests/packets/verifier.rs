//! The verifier's verdict on the programs as a daemon loads them. The other tests load the test variant, which
//! lacks some branches.

use object::{Object as _, ObjectSection as _};
use swarmnet_ebpf::refusal::compiler_of;

use crate::common::tested_object;
use crate::world::try_load;

#[test]
#[ignore = "needs root; run by make test"]
fn takes_the_programs_for_real_traffic() {
    let object = tested_object();
    let plane = try_load(&object, 4096, false).unwrap_or_else(|error| panic!("{error}: {error:?}"));
    let checked: u32 = plane.costs().unwrap().iter().map(|program| program.checked).sum();
    println!("{}: {checked} instructions checked", compiler_of(&object));
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_refusal_names_the_compiler_and_the_cause() {
    const READ_R9: [u8; 8] = [0xbf, 0x90, 0, 0, 0, 0, 0, 0];
    let mut object = tested_object();
    let file = object::File::parse(&object[..]).unwrap();
    let (start, _) = file.section_by_name("cgroup/sock_release").unwrap().file_range().unwrap();
    object[start as usize..][..8].copy_from_slice(&READ_R9);
    let text = try_load(&object, 4096, false).unwrap_err().to_string();
    assert!(text.contains("sn_sock_release, built with clang version "), "{text}");
    assert!(text.contains("R9 !read_ok") && !text.contains("Linux") && text.len() < 500, "{text}");
}
