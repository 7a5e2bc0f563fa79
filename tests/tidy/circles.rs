//! Finds dependency cycles between sibling directories of a crate, and the names that cause them.
//! Single files may depend on each other, so that a type can stay next to its users.
//!
//! A file needs another if its code outside tests names an item that is written there; an item that
//! a module only passes on belongs to the file that has it. Names inside macros are not seen.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use syn::visit::{self, Visit};
use syn::{Attribute, Item, ItemFn, ItemImpl, ItemMod, ItemUse, UseTree};

/// Passing-on that is followed: more would be a circle of `use` lines.
const PASSED_ON_MAX: usize = 10;

/// `["dataplane", "reconcile"]` for `crate::dataplane::reconcile`.
type Module = Vec<String>;
/// By file or directory: the others that it needs, and the names it needs them for.
type Needs = BTreeMap<String, BTreeMap<String, BTreeSet<String>>>;

/// Describes each cycle in the crate whose `lib.rs` or `main.rs` is `root`.
pub(crate) fn among_directories(root: &Path) -> Vec<String> {
    let mut tree = Tree::default();
    tree.read(root, Vec::new());
    let files = tree.needs();
    let top = root.parent().unwrap();
    let folders: BTreeSet<&Path> = files
        .keys()
        .flat_map(|file| Path::new(file).ancestors().skip(1))
        .filter(|folder| folder.starts_with(top))
        .collect();
    folders
        .iter()
        .flat_map(|folder| circles(&needs_of_neighbours(&files, &folders, folder)))
        .collect()
}

/// Returns the needs among the `folders` directly inside `folder`; `a.rs` counts as a part of `a/`.
fn needs_of_neighbours(files: &Needs, folders: &BTreeSet<&Path>, folder: &Path) -> Needs {
    let neighbour = |file: &str| {
        let inside = Path::new(file).strip_prefix(folder).ok()?.components().next()?;
        let path = folder.join(inside).with_extension("");
        folders.contains(path.as_path()).then(|| path.to_string_lossy().into_owned())
    };
    let mut needs = Needs::new();
    for (file, others) in files {
        let Some(from) = neighbour(file) else { continue };
        let entry = needs.entry(from.clone()).or_default();
        for (other, names) in others {
            if let Some(to) = neighbour(other).filter(|to| *to != from) {
                entry.entry(to).or_default().extend(names.iter().cloned());
            }
        }
    }
    needs
}

fn circles(needs: &Needs) -> Vec<String> {
    let reached: BTreeMap<&String, BTreeSet<&String>> =
        needs.keys().map(|file| (file, reach(needs, file))).collect();
    let mut told = BTreeSet::new();
    let mut found = Vec::new();
    for (file, reaches) in &reached {
        if !reaches.contains(file) || told.contains(file) {
            continue;
        }
        let circle: BTreeSet<&String> =
            reaches.iter().copied().filter(|other| reached[other].contains(file)).collect();
        found.push(describe(needs, &circle));
        told.extend(circle);
    }
    found
}

fn reach<'a>(needs: &'a Needs, from: &str) -> BTreeSet<&'a String> {
    let mut reached = BTreeSet::new();
    let mut ahead = vec![from];
    while let Some(file) = ahead.pop() {
        for next in needs[file].keys() {
            if reached.insert(next) {
                ahead.push(next);
            }
        }
    }
    reached
}

fn describe(needs: &Needs, circle: &BTreeSet<&String>) -> String {
    let mut text = format!("{} need each other", circle.len());
    for file in circle {
        for (to, names) in needs[*file].iter().filter(|(to, _)| circle.contains(to)) {
            let names = names.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
            text += &format!("\n    {file} needs {to} for {names}");
        }
    }
    text
}

/// All modules of a crate that are files.
#[derive(Default)]
struct Tree {
    files: BTreeMap<Module, File>,
}

struct File {
    path: String,
    names: Names,
}

impl Tree {
    fn read(&mut self, path: &Path, module: Module) {
        let text = fs::read_to_string(path).unwrap();
        let syntax = syn::parse_file(&text).unwrap();
        let stem = path.file_stem().unwrap();
        let in_front = ["lib", "main", "mod"].iter().any(|name| stem == *name);
        let folder =
            if in_front { path.parent().unwrap().to_owned() } else { path.with_extension("") };
        for item in &syntax.items {
            let Item::Mod(ItemMod { attrs, ident, content: None, .. }) = item else { continue };
            if is_for_tests(attrs) {
                continue;
            }
            let beside = folder.join(format!("{ident}.rs"));
            let file =
                if beside.exists() { beside } else { folder.join(format!("{ident}/mod.rs")) };
            self.read(&file, [&module[..], &[ident.to_string()]].concat());
        }
        let mut names = Names::default();
        names.visit_file(&syntax);
        self.files.insert(module, File { path: path.to_string_lossy().into_owned(), names });
    }

    fn needs(&self) -> Needs {
        let mut needs = Needs::new();
        for (module, file) in &self.files {
            let paths = file.names.uses.values().chain(&file.names.paths);
            let entry = needs.entry(file.path.clone()).or_default();
            for path in paths {
                let Some((to, name)) = self.find(module, path, PASSED_ON_MAX) else { continue };
                if to.path != file.path {
                    entry.entry(to.path.clone()).or_default().insert(name);
                }
            }
        }
        needs
    }

    /// Returns the file that has the item of a path, and the item's name; `None` for other crates,
    /// and for a module as such.
    fn find(&self, module: &Module, path: &[String], left: usize) -> Option<(&File, String)> {
        let left = left.checked_sub(1)?;
        let (mut place, mut rest) = (module.clone(), path);
        while let Some((word, others)) = rest.split_first() {
            match word.as_str() {
                "crate" => place.clear(),
                "self" => {}
                "super" => drop(place.pop()),
                _ => break,
            }
            rest = others;
        }
        let says_where = rest.len() < path.len();
        while let Some((next, others)) = rest.split_first() {
            let deeper = [&place[..], std::slice::from_ref(next)].concat();
            if !self.files.contains_key(&deeper) {
                break;
            }
            (place, rest) = (deeper, others);
        }
        let file = &self.files[&place];
        let (name, others) = rest.split_first()?;
        if let Some(passed_on) = file.names.uses.get(name) {
            return self.find(&place, &[passed_on, others].concat(), left);
        }
        // Another crate's name stands alone.
        (says_where || place != *module).then(|| (file, name.clone()))
    }
}

fn is_for_tests(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| {
        attribute.path().is_ident("cfg")
            && attribute.parse_args::<syn::Path>().is_ok_and(|path| path.is_ident("test"))
    })
}

/// What a file names outside its tests.
#[derive(Default)]
struct Names {
    /// What `use` lines call by one word: word → its path.
    uses: BTreeMap<String, Vec<String>>,
    /// Paths of more than one word in code.
    paths: BTreeSet<Vec<String>>,
}

impl Names {
    fn add(&mut self, before: &[String], tree: &UseTree) {
        let with = |name: &syn::Ident| [before, &[name.to_string()]].concat();
        match tree {
            UseTree::Path(path) => self.add(&with(&path.ident), &path.tree),
            UseTree::Name(name) if name.ident == "self" => {
                self.uses.insert(before.last().unwrap().clone(), before.to_vec());
            }
            UseTree::Name(name) => {
                self.uses.insert(name.ident.to_string(), with(&name.ident));
            }
            UseTree::Rename(rename) => {
                self.uses.insert(rename.rename.to_string(), with(&rename.ident));
            }
            UseTree::Group(group) => group.items.iter().for_each(|tree| self.add(before, tree)),
            UseTree::Glob(_) => {
                self.uses.insert(
                    format!("{}::*", before.join("::")),
                    [before, &["*".to_owned()]].concat(),
                );
            }
        }
    }
}

impl<'ast> Visit<'ast> for Names {
    fn visit_item(&mut self, item: &'ast Item) {
        if !matches!(item, Item::Mod(module) if is_for_tests(&module.attrs)) {
            visit::visit_item(self, item);
        }
    }

    fn visit_item_use(&mut self, line: &'ast ItemUse) {
        if !is_for_tests(&line.attrs) {
            self.add(&[], &line.tree);
        }
    }

    fn visit_item_fn(&mut self, item: &'ast ItemFn) {
        if !is_for_tests(&item.attrs) {
            visit::visit_item_fn(self, item);
        }
    }

    fn visit_item_impl(&mut self, item: &'ast ItemImpl) {
        if !is_for_tests(&item.attrs) {
            visit::visit_item_impl(self, item);
        }
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        if path.segments.len() > 1 && path.leading_colon.is_none() {
            self.paths.insert(path.segments.iter().map(|part| part.ident.to_string()).collect());
        }
        visit::visit_path(self, path);
    }
}
