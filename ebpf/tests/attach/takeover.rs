//! Upgrade to other map layouts, while packets flow.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::path::PathBuf;

use swarmnet_ebpf::conntrack;
use swarmnet_ebpf::map::{Ct, MapId};
use swarmnet_ebpf::pin::{PinError, Pins};
use swarmnet_ebpf::program::{AttachMode, Dataplane, DataplaneError, Hook, Options};

use crate::lab::{Lab, NODES, TASKS, attach, fill_node, inside};
use crate::traffic::DEADLINE;
use crate::{expected, mesh_works, overlay_works, vias, vip_works};

const BPFFS: &str = "/sys/fs/bpf";
/// Name of the directory with the pins of another version.
const OTHER_ABI: &str = "0123456789abcdef";

/// A connection that began before the upgrade.
pub(crate) struct Kept(TcpStream);

impl Kept {
    pub(crate) fn open(lab: &Lab, from: &str, to: &str) -> Self {
        let to: SocketAddr = to.parse().unwrap();
        let stream = inside(&lab.ns(from), move || TcpStream::connect_timeout(&to, DEADLINE));
        let mut stream = stream.unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        stream.write_all(b"before ").unwrap();
        Self(stream)
    }

    pub(crate) fn ends_asking(mut self, text: &str) -> Self {
        self.0.write_all(text.as_bytes()).unwrap();
        self.0.shutdown(Shutdown::Write).unwrap();
        self
    }

    /// Returns the server's report about the client and its data.
    fn goes_on(self) -> String {
        self.ends_asking("after").answer()
    }

    pub(crate) fn answer(mut self) -> String {
        let mut answer = String::new();
        self.0.read_to_string(&mut answer).unwrap_or_else(|error| panic!("it is cut: {error}"));
        answer
    }
}

/// Which layouts another version has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Other {
    /// Layouts of tables, but not of flows.
    Tables,
    /// Layouts of flows, too.
    Flows,
}

/// Moves the pins of the first host to the directory of another version; a new version starts
/// beside them.
fn upgrade(lab: &Lab, mode: AttachMode, other: Other) {
    leave_behind(lab, other);
    lab.hosts[0].load(mode);
}

fn leave_behind(lab: &Lab, other: Other) {
    lab.hosts[0].run(move |plane| {
        let pins = plane.take().expect("loaded").pins().clone();
        if other == Other::Flows {
            let flows = pins.flows();
            std::fs::rename(&flows, flows.with_file_name("flows-0123456789abcdef")).unwrap();
        }
        let root = pins.root();
        std::fs::rename(root, root.with_file_name(OTHER_ABI)).unwrap();
    });
}

fn fill(lab: &Lab) {
    fill_node(&lab.hosts[0], 0, NODES[0]);
    for task in &TASKS {
        let host = &lab.hosts[task.host];
        let index = |kind: &str| host.ifindex(&format!("{kind}-{}", task.name));
        lab.fill_task(task, index("swo"), index("swg"));
    }
}

/// Returns true if there was another version, and the number of versions now.
fn take_over(lab: &Lab) -> (bool, usize) {
    lab.hosts[0].run(|plane| {
        let plane = plane.as_ref().expect("loaded");
        let others = plane.take_over().unwrap();
        (others, std::fs::read_dir(plane.pins().root().parent().unwrap()).unwrap().count())
    })
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_upgrade_with_other_layouts_leaves_one_set_of_programs_and_cuts_no_connection() {
    let modes = crate::attach_modes();
    let other_tables = modes.iter().map(|mode| (*mode, Other::Tables));
    for ((mode, via), other) in other_tables.chain([(modes[0], Other::Flows)]) {
        let lab = Lab::new(&format!("u{mode:?}{other:?}"), mode);
        TASKS.iter().for_each(|task| lab.server(task.name));
        lab.serve_by(&[3]);
        let over_the_overlay = Kept::open(&lab, "t1", "10.0.1.5:80");
        let by_this_entry = Kept::open(&lab, "c", "10.20.20.100:30000");
        lab.serve_by(&[1]);
        let by_the_other_entry = Kept::open(&lab, "c", "10.20.20.110:30000");
        upgrade(&lab, mode, other);
        // The new tables are empty: it is the old programs that carry this.
        assert!(lab.ping("t1", "10.0.1.5"), "{mode:?}");
        lab.tcp("c", "10.20.20.110:30000", 10).unwrap();
        fill(&lab);
        lab.serve_by(&[3]);
        assert_eq!(take_over(&lab), (true, 1), "only the new directory is left");
        assert_eq!(take_over(&lab), (false, 1));
        assert_eq!(vias(&lab), expected(via));
        assert!(over_the_overlay.goes_on().starts_with("10.0.1.3 12before after"));
        let client = "10.20.20.50 12before after";
        let told = || format!("{mode:?} {other:?}: {}", lab.hosts[0].drops());
        assert_eq!(by_this_entry.goes_on(), client, "{}", told());
        assert_eq!(by_the_other_entry.goes_on(), client, "{}", told());
        // From now on, only the new maps are updated.
        overlay_works(&lab);
        vip_works(&lab);
        mesh_works(&lab);
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_device_that_is_repaired_during_an_upgrade_keeps_its_program_until_the_takeover() {
    const DEVICES: [(Hook, &str); 5] = [
        (Hook::Gateway, "swg-t1"),
        (Hook::Task, "swo-t1"),
        (Hook::Tunnel, "swn-vx"),
        (Hook::Uplink, "wan0"),
        (Hook::HostPair, "swn-hostp"),
    ];
    for (mode, via) in crate::attach_modes() {
        let lab = Lab::new(&format!("ur{mode:?}"), mode);
        TASKS.iter().for_each(|task| lab.server(task.name));
        lab.serve_by(&[1]);
        upgrade(&lab, mode, Other::Tables);
        // The new tables are still empty, so a new program would drop these packets.
        for (hook, device) in DEVICES {
            attach(&lab.hosts[0], hook, device);
            assert!(lab.ping("t1", "10.0.1.5"), "{mode:?} {device}");
            let answers = lab.tcp("c", "10.20.20.100:30000", 1);
            assert!(answers.is_ok(), "{mode:?} {device}: {answers:?}");
        }
        fill(&lab);
        assert_eq!(take_over(&lab), (true, 1));
        assert_eq!(vias(&lab), expected(via));
        overlay_works(&lab);
        mesh_works(&lab);
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_answer_that_is_under_way_arrives_after_an_upgrade_with_other_tables() {
    let lab = Lab::new("ua", AttachMode::Auto);
    TASKS.iter().for_each(|task| lab.server(task.name));
    let held = lab.hold_answers();
    let ask = |backend, from: &str, to: &str| {
        lab.serve_by(&[backend]);
        Kept::open(&lab, from, to).ends_asking("nothing")
    };
    let asked = [
        ("a backend here", ask(1, "c", "10.20.20.100:30000")),
        ("a backend of another node", ask(3, "c", "10.20.20.100:30000")),
        ("another entry node", ask(1, "c", "10.20.20.110:30000")),
        ("a VIP", ask(3, "t1", "10.0.1.2:80")),
    ];
    upgrade(&lab, AttachMode::Auto, Other::Tables);
    fill(&lab);
    assert_eq!(take_over(&lab), (true, 1));
    drop(held);
    for (what, kept) in asked {
        let answer = kept.answer();
        assert!(answer.ends_with(" 14before nothing"), "{what}: {answer:?}");
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_upgrade_to_larger_flow_tables_keeps_the_flows_and_their_table() {
    let lab = Lab::new("ul", AttachMode::Auto);
    TASKS.iter().for_each(|task| lab.server(task.name));
    lab.serve_by(&[1]);
    let held = lab.hold_answers();
    let asked = Kept::open(&lab, "c", "10.20.20.100:30000").ends_asking("nothing");
    let idle = Kept::open(&lab, "c", "10.20.20.100:30000");
    let before = conntrack::dump(&lab.hosts[0].maps()).unwrap();
    leave_behind(&lab, Other::Tables);
    let kept = lab.hosts[0].run(|plane| {
        let sizes = [(MapId::Ct, 32_768), (MapId::CtNew, 262_144)].into();
        let options = Options { bpffs: BPFFS.into(), sizes, ..Options::default() };
        let new = Dataplane::load(&options).unwrap();
        let kept = new.other_sizes().to_vec();
        *plane = Some(new);
        kept
    });
    assert!(kept.iter().all(|(map, _)| *map != MapId::Ct), "it can grow: {kept:?}");
    assert_eq!(lab.hosts[0].maps().capacity::<Ct>(), 32_768);
    fill(&lab);
    assert_eq!(take_over(&lab), (true, 1));
    let after = conntrack::dump(&lab.hosts[0].maps()).unwrap();
    assert!(before.keys().all(|key| after.contains_key(key)));
    drop(held);
    assert!(asked.answer().ends_with(" 14before nothing"), "the server speaks first");
    assert_eq!(idle.goes_on(), "10.20.20.50 12before after");
}

fn other_root() -> PathBuf {
    Pins::new(BPFFS.as_ref()).root().with_file_name(OTHER_ABI)
}

/// Returns the reason for which a new daemon of the first host does not load its programs.
fn refusal(lab: &Lab) -> PinError {
    lab.hosts[0].run(|_| {
        match Dataplane::load(&Options { bpffs: BPFFS.into(), ..Options::default() }) {
            Err(DataplaneError::Pins(error)) => error,
            other => panic!("{other:?}"),
        }
    })
}

#[test]
#[ignore = "needs root; run by make test"]
fn programs_that_are_too_old_are_refused_and_keep_running() {
    let lab = Lab::new("uo", AttachMode::Auto);
    TASKS.iter().for_each(|task| lab.server(task.name));
    lab.serve_by(&[1]);
    leave_behind(&lab, Other::Tables);
    lab.hosts[0].run(|_| std::fs::remove_dir_all(other_root().join("links/bandwidth")).unwrap());
    let error = refusal(&lab);
    assert!(matches!(error, PinError::TooOld { .. }), "{error}");
    assert_eq!(Kept::open(&lab, "c", "10.20.20.100:30000").goes_on(), "10.20.20.50 12before after");

    // A takeover that was interrupted while it removed the directory.
    lab.hosts[0].run(|_| std::fs::remove_dir_all(other_root().join("links")).unwrap());
    lab.hosts[0].load(AttachMode::Auto);
    assert_eq!(take_over(&lab), (true, 1));
}

#[test]
#[ignore = "needs root; run by make test"]
fn a_flow_table_of_another_type_is_refused_and_its_programs_keep_running() {
    let lab = Lab::new("ut", AttachMode::Auto);
    TASKS.iter().for_each(|task| lab.server(task.name));
    lab.serve_by(&[1]);
    leave_behind(&lab, Other::Tables);
    lab.hosts[0].run(|_| {
        let pin = |map: MapId| other_root().join("maps").join(map.name());
        // Both tables have the same layout, but `ct_new` evicts.
        std::fs::rename(pin(MapId::CtNew), pin(MapId::Ct)).unwrap();
    });
    let error = refusal(&lab);
    assert!(matches!(error, PinError::Mismatch { field: "type", .. }), "{error}");
    assert_eq!(Kept::open(&lab, "c", "10.20.20.100:30000").goes_on(), "10.20.20.50 12before after");
}
