//! Tables that start small: their memory, and their growth while packets flow.

use std::net::UdpSocket;
use std::ops::Range;
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use aya::maps::MapData;
use swarmnet_ebpf::abi::{CT_ENTRY_FWD, CtKey, CtValue, Ep, EpKey};
use swarmnet_ebpf::map::{Ct, CtNew, Eps, MapError, MapId, Maps};
use swarmnet_ebpf::pin::Pins;
use swarmnet_ebpf::program::{AttachMode, Dataplane, Options};
use swarmnet_ebpf::{conntrack, sizes};

use crate::lab::{Lab, TASKS, inside};
use crate::left_out::leave_out;
use crate::takeover::Kept;
use crate::traffic::DEADLINE;
use crate::{mesh_works, overlay_works, vip_works};

fn serving(tag: &str) -> Lab {
    let lab = Lab::new(tag, AttachMode::Auto);
    TASKS.iter().for_each(|task| lab.server(task.name));
    lab.serve_by(&[1]);
    lab
}

fn pins() -> Pins {
    Pins::new("/sys/fs/bpf".as_ref())
}

/// Returns a number of the kernel about a pinned map.
fn fdinfo(pin: PathBuf, field: &str) -> u32 {
    let map = MapData::from_pin(pin).unwrap();
    let text =
        std::fs::read_to_string(format!("/proc/self/fdinfo/{}", map.fd().as_fd().as_raw_fd()));
    text.unwrap().lines().find_map(|line| line.strip_prefix(field)).unwrap().trim().parse().unwrap()
}

fn has_grown(lab: &Lab, map: MapId) -> bool {
    lab.hosts[0].run(move |_| fdinfo(pins().map(map), "max_entries:")) == map.spec().max_entries
}

/// Sends a datagram from each port to the published port.
fn begin_flows(lab: &Lab, ports: Range<u16>) {
    inside(&lab.ns("c"), move || {
        for port in ports {
            UdpSocket::bind(("0.0.0.0", port))
                .unwrap()
                .send_to(b"x", "10.20.20.100:30000")
                .unwrap();
        }
    });
}

fn key(number: u32) -> EpKey {
    EpKey { vni: 1_000_000 + number, ..EpKey::default() }
}

fn flows(lab: &Lab) -> usize {
    lab.hosts[0].maps().select::<CtNew>(|key, _| key.dir == CT_ENTRY_FWD).unwrap().len()
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_maps_of_an_idle_node_are_small_with_any_memory() {
    let lab = Lab::new("gm", AttachMode::Auto);
    let empty_map_bytes = lab.hosts[0].run(|_| fdinfo(pins().map(MapId::Bans), "memlock:"));
    if empty_map_bytes >= MapId::Bans.spec().max_entries {
        return leave_out(
            "memory of idle maps",
            "this kernel reports the size of a full map instead",
        );
    }
    let bytes: u32 = lab.hosts[0].run(|_| {
        let options = Options {
            bpffs: "/sys/fs/bpf/idle".into(),
            sizes: sizes::for_memory(1_024 << 30),
            ..Options::default()
        };
        let maps = std::fs::read_dir(Dataplane::load(&options).unwrap().pins().maps()).unwrap();
        maps.map(|pin| fdinfo(pin.unwrap().path(), "memlock:")).sum()
    });
    let cpus = aya::util::nr_cpus().unwrap().get();
    // LRU tables need spare entries for each CPU.
    assert!(bytes < (8 << 20) + cpus.saturating_sub(2) * 600_000, "{bytes} bytes with {cpus} CPUs");
}

#[test]
#[ignore = "needs root; run by make test"]
fn tables_of_the_agent_grow_up_to_their_limit() {
    let lab = serving("ga");
    let (maps, limit) = (lab.hosts[0].maps(), MapId::Eps.spec().max_entries);
    assert!(!has_grown(&lab, MapId::Eps) && !has_grown(&lab, MapId::Slots));
    assert_eq!(lab.hosts[0].run(|_| Maps::open_pinned(&pins()).unwrap().capacity::<Eps>()), limit);
    lab.hosts[0].run(move |_| {
        let used = u32::try_from(maps.entries::<Eps>().unwrap().len()).unwrap();
        (used..5_000).for_each(|number| maps.set::<Eps>(&key(number), &Ep::default()).unwrap());
        maps.set_many::<Eps>((5_000..limit).map(|number| (key(number), Ep::default()))).unwrap();
        assert!(matches!(maps.set::<Eps>(&key(limit), &Ep::default()), Err(MapError::Full { .. })));
        maps.write_slots(1_000_000, &[7]).unwrap();
    });
    assert!(has_grown(&lab, MapId::Eps) && has_grown(&lab, MapId::Slots));
    lab.tcp("c", "10.20.20.100:30000", 10).expect("the slots have been copied");
    overlay_works(&lab);
    vip_works(&lab);
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_table_of_any_size_is_read_whole() {
    let lab = Lab::new("gr", AttachMode::Auto);
    let maps = lab.hosts[0].maps();
    lab.hosts[0].run(move |_| {
        let mut expected = maps.entries::<Eps>().unwrap();
        // The sizes surround the ends of the first three batches.
        for size in [63, 64, 65, 575, 576, 577, 4_671, 4_672, 4_673, 10_000] {
            let present = u32::try_from(expected.len()).unwrap();
            let added = (present..size).map(|number| (key(number), Ep::default()));
            maps.set_many::<Eps>(added.clone()).unwrap();
            expected.extend(added);
            assert_eq!(maps.count(MapId::Eps).unwrap(), size as usize);
            assert_eq!(maps.entries::<Eps>().unwrap(), expected, "{size} elements");
        }
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_flow_table_grows_and_loses_no_flow() {
    let lab = serving("gf");
    assert!(!has_grown(&lab, MapId::CtNew));
    // The small table has room for these flows, however late a busy machine lets it grow.
    let small = lab.hosts[0].run(|_| fdinfo(pins().map(MapId::CtNew), "max_entries:"));
    let middle = 2_000 + u16::try_from(small * 3 / 8).unwrap();
    begin_flows(&lab, 2_000..middle);
    let began = Instant::now();
    while !has_grown(&lab, MapId::CtNew) {
        assert!(began.elapsed() < DEADLINE, "the table is small with {} flows", flows(&lab));
        std::thread::sleep(Duration::from_millis(10));
    }
    begin_flows(&lab, middle..middle + 10_000);
    assert_eq!(flows(&lab), usize::from(middle) + 8_000);
    mesh_works(&lab);
}

#[test]
#[ignore = "needs root; run by make test"]
fn established_connections_survive_the_growth_of_their_table() {
    let lab = serving("ge");
    let held = lab.hold_answers();
    let asked = Kept::open(&lab, "c", "10.20.20.100:30000").ends_asking("nothing");
    lab.hosts[0].run(|plane| {
        *plane = Some(
            Dataplane::load(&Options { bpffs: "/sys/fs/bpf".into(), ..Options::default() })
                .unwrap(),
        );
    });
    assert!(!has_grown(&lab, MapId::Ct));
    let maps = lab.hosts[0].maps();
    lab.hosts[0].run(move |_| {
        // Only the established entries can carry the answer.
        for key in maps.entries::<CtNew>().unwrap().keys() {
            maps.delete::<CtNew>(key).unwrap();
        }
        let others = (1..20_000).map(|vni| (CtKey { vni, ..CtKey::default() }, CtValue::default()));
        maps.set_many::<Ct>(others).unwrap();
    });
    assert!(has_grown(&lab, MapId::Ct));
    drop(held);
    assert!(asked.answer().ends_with("nothing"));
    mesh_works(&lab);
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_next_daemon_completes_an_interrupted_growth() {
    const GROWING: [MapId; 2] = [MapId::CtNew, MapId::Backends];
    let lab = serving("gi");
    begin_flows(&lab, 2_000..2_100);
    lab.hosts[0].run(|plane| {
        *plane = None;
        let options =
            Options { bpffs: "/sys/fs/bpf/large".into(), preallocate: true, ..Options::default() };
        let large = Dataplane::load(&options).unwrap();
        for map in GROWING {
            std::fs::rename(large.pins().map(map), pins().next_map(map)).unwrap();
        }
    });
    lab.hosts[0].load(AttachMode::Auto);
    assert!(GROWING.into_iter().all(|map| has_grown(&lab, map)));
    begin_flows(&lab, 2_100..2_200);
    assert_eq!(flows(&lab), 200);
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_table_that_cannot_grow_serves_with_its_small_size() {
    let lab = serving("gc");
    lab.hosts[0].run(|plane| {
        *plane = None;
        std::fs::create_dir(pins().next_map(MapId::Eps)).unwrap();
    });
    lab.hosts[0].load(AttachMode::Auto);
    let maps = lab.hosts[0].maps();
    lab.hosts[0].run(move |_| {
        let written = maps.set_many::<Eps>((0..5_000).map(|number| (key(number), Ep::default())));
        assert!(matches!(written, Err(MapError::Full { .. })));
        assert_eq!(maps.capacity::<Eps>(), 4_096, "status sees a full table");
        std::fs::remove_dir(pins().next_map(MapId::Eps)).unwrap();
    });
    overlay_works(&lab);
    lab.hosts[0].run(|plane| *plane = None);
    lab.hosts[0].load(AttachMode::Auto);
    assert!(has_grown(&lab, MapId::Eps));
}

#[test]
#[ignore = "needs root; run by make test"]
fn connections_that_gather_slowly_let_the_table_of_new_ones_grow() {
    let lab = serving("gs");
    let limit = lab.hosts[0].maps().capacity::<Ct>();
    for (entries, grows) in [(limit / 5, false), (limit / 4, true)] {
        let maps = lab.hosts[0].maps();
        lab.hosts[0].run(move |_| {
            let flow = |vni| (CtKey { vni, ..CtKey::default() }, CtValue::default());
            maps.set_many::<Ct>((0..entries).map(flow)).unwrap();
            conntrack::collect(&maps, 0).unwrap();
        });
        assert_eq!(has_grown(&lab, MapId::CtNew), grows);
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn programs_of_the_earlier_version_follow_a_growth_before_the_takeover() {
    let lab = serving("gu");
    lab.hosts[0].run(|plane| {
        *plane = None;
        std::fs::rename(pins().root(), pins().root().with_file_name("earlier")).unwrap();
        let options = Options { bpffs: "/sys/fs/bpf".into(), ..Options::default() };
        let maps = plane.insert(Dataplane::load(&options).unwrap()).maps();
        let small = fdinfo(pins().map(MapId::CtNew), "max_entries:");
        let flow =
            |vni| (CtKey { vni, dir: !CT_ENTRY_FWD, ..CtKey::default() }, CtValue::default());
        maps.set_many::<CtNew>((0..small).map(flow)).unwrap();
    });
    assert!(has_grown(&lab, MapId::CtNew));
    begin_flows(&lab, 2_000..2_100);
    assert_eq!(flows(&lab), 100);
}
