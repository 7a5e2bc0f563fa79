//! Passes between two directories of this machine.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _, lchown, symlink};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::thread;

use swarmnet_model::volume_move::{Extent, PassOutcome};
use swarmnet_model::{MoveId, Timestamp};
use tempfile::{TempDir, tempdir};

use super::archive::{Change, Writer};
use super::baseline::Baseline;
use super::handle::Handle;
use super::receive::receive;
use super::send::send;
use super::signature::Digester;
use super::walk::{BLOCK_BYTES, Entry, Kind};

fn digester() -> Digester {
    Digester::of(&MoveId::from_text("move"))
}

/// Receives into `target` what `source` writes, as a manager carries it. Returns the bytes of the archive, too.
fn carry(
    target: &Path,
    extent: &Extent,
    source: impl FnOnce(UnixStream) + Send,
) -> (PassOutcome, u64) {
    let (sender, from_source) = UnixStream::pair().unwrap();
    let (receiver, from_target) = UnixStream::pair().unwrap();
    thread::scope(|scope| {
        scope.spawn(|| source(sender));
        scope.spawn(move || receive(&Handle::root(target).unwrap(), digester(), extent, &receiver));
        let sent = scope.spawn(|| {
            let sent = std::io::copy(&mut &from_source, &mut &from_target);
            from_target.shutdown(std::net::Shutdown::Write).map(|()| sent.unwrap_or(0)).unwrap_or(0)
        });
        let mut lines = BufReader::new(&from_target).lines().map(Result::unwrap);
        let last = loop {
            match lines.next().unwrap() {
                last if last.starts_with('=') => break last,
                line => drop(writeln!(&from_source, "{line}")),
            }
        };
        drop(from_source.shutdown(std::net::Shutdown::Write));
        (serde_json::from_str(&last[1..]).unwrap(), sent.join().unwrap())
    })
}

fn pass(source: &Path, target: &Path) -> (PassOutcome, u64) {
    pass_over(source, target, &Extent::All, |_, _| ())
}

fn pass_over(
    source: &Path,
    target: &Path,
    extent: &Extent,
    compared: impl FnMut(&Entry<'_>, bool) + Send,
) -> (PassOutcome, u64) {
    carry(target, extent, |stream| {
        drop(send(&Handle::root(source).unwrap(), digester(), extent, &stream, compared))
    })
}

/// Makes passes until one finds no difference, and compares the directories without the product's code.
fn settle(source: &Path, target: &Path) {
    assert!((0..4).any(|_| pass(source, target).0.unwrap() == 0), "the passes do not end");
    assert_eq!(tree(target), tree(source));
}

pub(super) fn tree(root: &Path) -> BTreeMap<PathBuf, String> {
    let mut tree = BTreeMap::new();
    let mut open = vec![root.to_owned()];
    while let Some(path) = open.pop() {
        let metadata = fs::symlink_metadata(&path).unwrap();
        if metadata.is_dir() {
            open.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        }
        let content = (metadata.is_file() && metadata.len() < 1 << 24)
            .then(|| digester().bytes(&fs::read(&path).unwrap()));
        let extended = BTreeMap::from_iter(
            xattr::list(&path)
                .unwrap()
                .map(|name| (name.clone(), xattr::get(&path, name).unwrap())),
        );
        let file = metadata.is_file().then(|| (metadata.len(), metadata.nlink()));
        let link = fs::read_link(&path).ok();
        let facts = (
            metadata.mode(),
            metadata.uid(),
            metadata.gid(),
            metadata.modified().unwrap(),
            file,
            link,
            content,
            extended,
        );
        tree.insert(path.strip_prefix(root).unwrap().to_owned(), format!("{facts:?}"));
    }
    tree
}

pub(super) fn directories<const N: usize>() -> [TempDir; N] {
    [(); N].map(|()| tempdir().unwrap())
}

#[test]
fn a_copy_keeps_attributes_links_and_holes() {
    let [source, target] = directories();
    let at = |name: &str| source.path().join(name);
    let long = format!("{0}/{0}\n", "n".repeat(200));
    fs::create_dir_all(at(&long)).unwrap();
    fs::write(at("program"), "text").unwrap();
    fs::hard_link(at("program"), at(&format!("{long}/link"))).unwrap();
    symlink("/etc/passwd", at("outside")).unwrap();
    nix::unistd::mkfifo(&at("pipe"), nix::sys::stat::Mode::S_IRWXU).unwrap();
    drop(std::os::unix::net::UnixListener::bind(at("socket")).unwrap());
    if nix::unistd::geteuid().is_root() {
        ["program", "outside", ""]
            .iter()
            .for_each(|name| lchown(at(name), Some(999), Some(70_000)).unwrap());
    }
    fs::set_permissions(at("program"), fs::Permissions::from_mode(0o6751)).unwrap();
    xattr::set(at("program"), "user.binary", b"a\n\0b").unwrap();
    let sparse = File::create(at("sparse")).unwrap();
    sparse.write_all_at(b"middle", 1 << 35).unwrap();
    sparse.set_len(1 << 36).unwrap();
    sparse.set_modified(std::time::UNIX_EPOCH - std::time::Duration::from_nanos(1)).unwrap();

    settle(source.path(), target.path());
    let copy = File::open(target.path().join("sparse")).unwrap();
    let mut middle = [0; 6];
    copy.read_exact_at(&mut middle, 1 << 35).unwrap();
    assert_eq!(&middle, b"middle");
    assert!(copy.metadata().unwrap().blocks() < 1024);
}

#[test]
fn a_later_pass_sends_only_changed_blocks_whatever_the_times_say() {
    let [source, target] = directories();
    let file = File::create(source.path().join("table")).unwrap();
    file.write_all_at(&vec![7; 200 * BLOCK_BYTES], 0).unwrap();
    settle(source.path(), target.path());
    let before = file.metadata().unwrap().modified().unwrap();
    file.write_all_at(b"row", 1 << 20).unwrap();
    file.set_modified(before).unwrap();
    let (outcome, sent) = pass(source.path(), target.path());
    assert!(
        outcome.unwrap() > 0
            && (BLOCK_BYTES..2 * BLOCK_BYTES).contains(&usize::try_from(sent).unwrap()),
        "{sent}"
    );
    assert_eq!(tree(target.path()), tree(source.path()));
}

fn change_randomly(source: &Path, round: u64) {
    let mut state = round << 32;
    let mut below = |bound: u64| {
        state += 1;
        u64::try_from(digester().bytes(&state.to_le_bytes()) % u128::from(bound)).unwrap()
    };
    for _ in 0..12 {
        let [path, other] = [(); 2].map(|()| {
            (0..=below(2)).fold(source.to_owned(), |path, _| {
                path.join(["a", "a.b", "b", "c"][usize::try_from(below(4)).unwrap()])
            })
        });
        let offset = below(5) * 20_000;
        let file = || File::options().create(true).truncate(false).write(true).open(&path);
        // Steps that do not fit the tree fail, and change nothing.
        let _ = match below(9) {
            0 => fs::create_dir(&path),
            1 => fs::remove_dir_all(&path).or_else(|_| fs::remove_file(&path)),
            2 => fs::rename(&path, &other),
            3 if path.is_file() => fs::hard_link(&path, &other),
            4 => symlink("nowhere/else", &path),
            5 => file().and_then(|file| file.set_len(offset)),
            6 => file().and_then(|file| file.write_all_at(&[0; 70_000], offset)),
            _ => file().and_then(|file| {
                file.write_all_at(&[u8::try_from(below(255)).unwrap(); 30_000], offset)
            }),
        };
    }
}

#[test]
fn random_changes_reach_the_copy() {
    let [source, target] = directories();
    for round in 0..40 {
        change_randomly(source.path(), round);
        settle(source.path(), target.path());
    }
}

/// Returns a baseline that trusts all present files, once the clock of the file system has advanced.
fn baseline_of(source: &Path, target: &Path) -> Baseline {
    settle(source, target);
    let mut baseline = Baseline::new(digester(), Timestamp(i64::MAX));
    pass_over(source, target, &Extent::Baseline, |entry, is_equal| baseline.note(entry, is_equal))
        .0
        .unwrap();
    let now = || tempfile::tempfile().unwrap().metadata().unwrap().modified().unwrap();
    let before = now();
    while now() == before {
        thread::yield_now();
    }
    baseline
}

/// Copies only the files that the baseline names, and returns their number.
fn settle_changes(baseline: &Baseline, source: &Path, target: &Path) -> usize {
    let paths = baseline.changes(&Handle::root(source).unwrap()).unwrap().unwrap().paths;
    let count = paths.len();
    let extent = Extent::Only(paths);
    assert!((0..4).any(|_| pass_over(source, target, &extent, |_, _| ()).0.unwrap() == 0));
    assert_eq!(tree(target), tree(source));
    count
}

#[test]
fn skipping_unchanged_files_misses_no_random_change() {
    let [source, target] = directories();
    for round in 0..60 {
        let baseline = baseline_of(source.path(), target.path());
        change_randomly(source.path(), round);
        settle_changes(&baseline, source.path(), target.path());
    }
}

#[test]
fn skipping_finds_a_write_that_keeps_size_and_modification_time() {
    let [source, target] = directories();
    for name in 0..100 {
        fs::write(source.path().join(name.to_string()), "old").unwrap();
    }
    let baseline = baseline_of(source.path(), target.path());
    let file = File::options().write(true).open(source.path().join("7")).unwrap();
    let before = file.metadata().unwrap().modified().unwrap();
    file.write_all_at(b"new", 0).unwrap();
    file.set_modified(before).unwrap();
    assert!(settle_changes(&baseline, source.path(), target.path()) <= 3);
}

#[test]
fn an_archive_changes_nothing_outside_the_copy() {
    let [outside] = directories();
    fs::write(outside.path().join("file"), "secret").unwrap();
    let before = tree(outside.path());
    let handle = Handle::root(outside.path()).unwrap();
    let set =
        || Change::Set { size: 0, accessed: (0, 0), attributes: handle.attributes().unwrap() };
    let changes = [
        ("_data/directory/file", Change::Write { offset: 0 }),
        ("_data/directory/file", Change::Remove),
        ("_data/directory/file", set()),
        ("_data/directory/new", Change::Create(Kind::File)),
        ("_data/file", Change::Write { offset: 0 }),
        ("_data/file", Change::Create(Kind::File)),
        ("_data/link", Change::Create(Kind::HardLink("_data/directory/file".into()))),
        ("_data/link", Change::Create(Kind::HardLink("_data/../file".into()))),
        ("_data/link", Change::Create(Kind::HardLink(outside.path().join("file").into()))),
        ("_data/disk", Change::Create(Kind::Special { format: 0o60_000, device: 8 << 8 })),
        ("other", Change::Create(Kind::File)),
    ];
    for (path, change) in changes {
        let [target] = directories();
        let (outcome, _) = carry(target.path(), &Extent::All, |stream| {
            BufReader::new(&stream).lines().find(|line| line.as_ref().unwrap().contains("End"));
            let mut archive = Writer::new(&stream);
            for (name, to) in
                [("_data/directory", outside.path()), ("_data/file", &outside.path().join("file"))]
            {
                archive
                    .append(Path::new(name), &Change::Create(Kind::Symlink(to.into())), &[])
                    .unwrap();
                archive.append(Path::new(name), &set(), &[]).unwrap();
            }
            archive.append(Path::new(path), &change, b"evil").unwrap();
            archive.end(None).unwrap();
        });
        assert!(
            outcome.as_ref().is_err_and(|error| error.starts_with(path)),
            "{path} {change:?}: {outcome:?}"
        );
        assert_eq!(tree(outside.path()), before, "{path} {change:?}");
    }
}

#[test]
fn an_archive_without_its_end_is_no_copy() {
    let [target] = directories();
    let (outcome, _) = carry(target.path(), &Extent::All, |stream| {
        BufReader::new(&stream).lines().find(|line| line.as_ref().unwrap().contains("End"));
        Writer::new(&stream)
            .append(Path::new("_data/file"), &Change::Create(Kind::File), &[])
            .unwrap();
    });
    assert_eq!(outcome, Err("the source closed the connection".to_owned()));
}

#[test]
fn an_error_of_the_source_names_the_file() {
    let [source, target] = directories();
    fs::create_dir_all(source.path().join("d/".repeat(300))).unwrap();
    let error = pass(source.path(), target.path()).0.unwrap_err();
    assert!(
        error.contains("_data/d/d/") && error.ends_with("more than 256 levels of directories"),
        "{error}"
    );
}
