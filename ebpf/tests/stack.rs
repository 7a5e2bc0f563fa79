//! Stack bytes, call frames and maps of each program, read from its instructions. No privileges needed.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking, in its helpers too")]

mod common;

use std::collections::{BTreeMap, BTreeSet};

use object::{Object as _, ObjectSection as _, ObjectSymbol as _, RelocationTarget, SymbolKind};
use swarmnet_ebpf::refusal::compiler_of;

/// Limits that leave room for other compilers and for changes: the kernel allows 512 bytes and 8 frames.
const BYTES_MAX: u32 = 384;
const FRAMES_MAX: usize = 6;
/// Limit of Linux 6.1, which counts the maps of dead code, too. The newest kernels take more.
const MAPS_MAX: usize = 64;

const FRAME_POINTER: u8 = 10;
const ADD_CONSTANT: u8 = 0x07;
const MOVE_REGISTER: u8 = 0xbf;
const CALL: u8 = 0x85;
/// Source register of a call that goes to a BPF function, and not to a helper.
const PSEUDO_CALL: u8 = 1;

struct Instruction {
    code: u8,
    dst: u8,
    src: u8,
    offset: i16,
    constant: i32,
}

/// Section and byte offset of a function.
type Address = (usize, u64);

struct Function {
    name: String,
    frame_bytes: u32,
    callees: Vec<Address>,
    maps: BTreeSet<Address>,
}

fn decode(code: &[u8]) -> impl Iterator<Item = Instruction> {
    let (instructions, _) = code.as_chunks::<8>();
    instructions.iter().map(|bytes| Instruction {
        code: bytes[0],
        dst: bytes[1] & 15,
        src: bytes[1] >> 4,
        offset: i16::from_le_bytes([bytes[2], bytes[3]]),
        constant: i32::from_le_bytes(bytes[4..].try_into().unwrap()),
    })
}

/// Returns the size of a function's frame as Linux 6.1 counts it: a multiple of 32 bytes, and never 0.
fn frame_bytes(code: &[u8]) -> u32 {
    let (mut lowest, mut is_frame_pointer) = (-1, [false; 16]);
    for Instruction { code, dst, src, offset, constant } in decode(code) {
        let is_copy = &mut is_frame_pointer[usize::from(dst)];
        let is_load_or_store = matches!(code & 7, 1..=3);
        if is_load_or_store && [dst, src].contains(&FRAME_POINTER) {
            lowest = lowest.min(offset.into());
        } else if code == ADD_CONSTANT && std::mem::take(is_copy) {
            lowest = lowest.min(constant);
        } else if code == MOVE_REGISTER {
            *is_copy = src == FRAME_POINTER;
        }
    }
    lowest.unsigned_abs().next_multiple_of(32)
}

/// Returns the function that the call at an address goes to.
fn callee(file: &object::File<'_>, (section, at): Address, call: &Instruction) -> Address {
    let code = file.section_by_index(object::SectionIndex(section)).unwrap();
    let relocation = code.relocations().find(|(offset, _)| *offset == at);
    let (section, base) = match relocation.map(|(_, relocation)| relocation.target()) {
        Some(RelocationTarget::Symbol(index)) => address_of(&file.symbol_by_index(index).unwrap()),
        _ => (section, at),
    };
    (section, base.checked_add_signed((i64::from(call.constant) + 1) * 8).unwrap())
}

fn address_of(symbol: &object::Symbol<'_, '_>) -> Address {
    (symbol.section_index().unwrap().0, symbol.address())
}

/// Returns the map that a relocation names. Each section of constants is one map.
fn map_of(file: &object::File<'_>, relocation: &object::Relocation) -> Option<Address> {
    let RelocationTarget::Symbol(index) = relocation.target() else { return None };
    let (section, offset) = address_of(&file.symbol_by_index(index).unwrap());
    match file.section_by_index(object::SectionIndex(section)).unwrap().name().unwrap() {
        ".text" => None,
        ".maps" => Some((section, offset)),
        _ => Some((section, 0)),
    }
}

fn functions(object: &[u8]) -> BTreeMap<Address, Function> {
    let file = object::File::parse(object).unwrap();
    let read = |symbol: object::Symbol<'_, '_>| {
        let (index, start) = address_of(&symbol);
        let section = file.section_by_index(object::SectionIndex(index)).unwrap();
        let code = section.data_range(start, symbol.size()).unwrap().unwrap();
        let callees = (start..)
            .step_by(8)
            .zip(decode(code))
            .filter(|(_, it)| it.code == CALL && it.src == PSEUDO_CALL)
            .map(|(at, call)| callee(&file, (index, at), &call))
            .collect();
        let own =
            section.relocations().filter(|(at, _)| (start..start + symbol.size()).contains(at));
        let maps = own.filter_map(|(_, relocation)| map_of(&file, &relocation)).collect();
        let name = symbol.name().unwrap().to_owned();
        ((index, start), Function { name, frame_bytes: frame_bytes(code), callees, maps })
    };
    file.symbols().filter(|symbol| symbol.kind() == SymbolKind::Text).map(read).collect()
}

/// Returns all call chains that begin with a function.
fn chains<'a>(all: &'a BTreeMap<Address, Function>, first: &'a Function) -> Vec<Vec<&'a Function>> {
    let rests = first.callees.iter().flat_map(|address| chains(all, &all[address]));
    rests.chain([Vec::new()]).map(|rest| [vec![first], rest].concat()).collect()
}

fn bytes(chain: &[&Function]) -> u32 {
    chain.iter().map(|function| function.frame_bytes).sum()
}

fn describe(chain: &[&Function]) -> String {
    let frames: Vec<_> =
        chain.iter().map(|it| format!("{} ({})", it.name, it.frame_bytes)).collect();
    frames.join(" > ")
}

#[test]
fn every_program_leaves_room_on_the_stack() {
    let object = common::tested_object();
    let all = functions(&object);
    let programs: Vec<_> = all.values().filter(|it| it.name.starts_with("sn_")).collect();
    assert!(programs.iter().any(|it| !it.callees.is_empty()), "no calls were found");
    let mut faults = Vec::new();
    println!("{}", compiler_of(&object));
    for program in programs {
        let chains = chains(&all, program);
        let largest = chains.iter().max_by_key(|chain| bytes(chain)).unwrap();
        let longest = chains.iter().max_by_key(|chain| chain.len()).unwrap();
        let (bytes, frames) = (bytes(largest), longest.len());
        println!("{}: {bytes} of 512 bytes, {frames} of 8 frames", program.name);
        faults.extend((bytes > BYTES_MAX).then(|| format!("{bytes} bytes: {}", describe(largest))));
        faults.extend(
            (frames > FRAMES_MAX).then(|| format!("{frames} frames: {}", describe(longest))),
        );
    }
    assert!(
        faults.is_empty(),
        "over {BYTES_MAX} bytes or {FRAMES_MAX} frames:\n{}",
        faults.join("\n")
    );
}

#[test]
fn no_program_uses_too_many_maps() {
    let all = functions(&common::tested_object());
    assert!(all.values().any(|function| !function.maps.is_empty()), "no maps were found");
    for program in all.values().filter(|function| function.name.starts_with("sn_")) {
        let reached = chains(&all, program).into_iter().flatten();
        let count = reached.flat_map(|function| &function.maps).collect::<BTreeSet<_>>().len();
        println!("{}: {count} of {MAPS_MAX} maps", program.name);
        assert!(count <= MAPS_MAX, "{} uses {count} maps", program.name);
    }
}

#[test]
fn a_frame_counts_stores_and_addresses_of_variables() {
    let store_at_40 = [0x7b, 0x1a, 0xd8, 0xff, 0, 0, 0, 0];
    let copy_pointer = [0xbf, 0xa1, 0, 0, 0, 0, 0, 0];
    let subtract_72 = [0x07, 0x01, 0, 0, 0xb8, 0xff, 0xff, 0xff];
    assert_eq!(frame_bytes(&subtract_72), 32);
    assert_eq!(frame_bytes(&store_at_40), 64);
    assert_eq!(frame_bytes(&[copy_pointer, store_at_40, subtract_72].concat()), 96);
}
