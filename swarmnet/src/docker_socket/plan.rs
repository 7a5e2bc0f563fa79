//! Pure: plans the steps that make both names lead to the right sockets.
//!
//! The address that swarmnet uses for the engine never leads to swarmnet itself. The tests check this for every state
//! of the names.

use std::fmt;

/// Identity of a file: device and inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileId {
    pub(crate) device: u64,
    pub(crate) inode: u64,
}

/// Path of a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SocketName {
    /// Usual path of the engine's socket, used by docker commands and containers.
    Usual,
    /// Second name of the engine's socket, which always leads to the engine.
    Aside,
}

/// Program that answers at the usual path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SocketHolder {
    Swarmnet,
    Engine,
}

/// Socket behind a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FoundSocket {
    /// No socket, or a leftover of an earlier swarmnet.
    Nothing,
    /// Swarmnet's API socket.
    Swarmnet,
    /// Any other socket counts as the engine's. `listens` is false after the engine has ended.
    Engine { file: FileId, listens: bool },
}

/// Current sockets behind both names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SocketNames {
    pub(crate) usual: FoundSocket,
    pub(crate) aside: FoundSocket,
}

/// Step that replaces a name atomically; can be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Make the usual path lead to swarmnet.
    TakeUsual,
    /// Make the name lead to this socket of the engine, to which the other name already leads.
    LinkEngine(SocketName, FileId),
    Remove(SocketName),
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TakeUsual => "swarmnet listens on the engine's default path",
            Self::LinkEngine(SocketName::Usual, _) => "the engine listens on its default path",
            Self::LinkEngine(SocketName::Aside, _) => {
                "the engine's socket is available at its alternate path"
            }
            Self::Remove(SocketName::Usual) => "nothing listens on the engine's default path",
            Self::Remove(SocketName::Aside) => "the engine's alternate path was removed",
        })
    }
}

/// Returns the steps after which `holder` has the usual path and the second name leads to the
/// engine.
///
/// The engine gets its second name before losing the first, so it is reachable after each step.
pub(crate) fn plan(holder: SocketHolder, names: SocketNames) -> Vec<Action> {
    let engine = engine(names);
    let aside = match (engine, names.aside) {
        (Some((file, _)), aside) if !leads_to(aside, file) => {
            Some(Action::LinkEngine(SocketName::Aside, file))
        }
        // Swarmnet would forward the engine's requests to itself.
        (None, FoundSocket::Swarmnet) => Some(Action::Remove(SocketName::Aside)),
        (Some(_), _) | (None, FoundSocket::Nothing | FoundSocket::Engine { .. }) => None,
    };
    let usual = match (holder, names.usual, engine) {
        (SocketHolder::Swarmnet, FoundSocket::Swarmnet, _) => None,
        (SocketHolder::Swarmnet, FoundSocket::Nothing | FoundSocket::Engine { .. }, _) => {
            Some(Action::TakeUsual)
        }
        (SocketHolder::Engine, usual, Some((file, true))) if !leads_to(usual, file) => {
            Some(Action::LinkEngine(SocketName::Usual, file))
        }
        // A starting engine creates its own socket.
        (SocketHolder::Engine, FoundSocket::Swarmnet, _) => Some(Action::Remove(SocketName::Usual)),
        (SocketHolder::Engine, FoundSocket::Nothing | FoundSocket::Engine { .. }, _) => None,
    };
    aside.into_iter().chain(usual).collect()
}

/// Returns the engine's current socket, and whether the engine listens. A listening socket is
/// preferred, then the socket at the usual path, where a starting engine creates a new one.
fn engine(names: SocketNames) -> Option<(FileId, bool)> {
    let sockets = [names.usual, names.aside].into_iter().filter_map(|found| match found {
        FoundSocket::Engine { file, listens } => Some((file, listens)),
        FoundSocket::Nothing | FoundSocket::Swarmnet => None,
    });
    // The first minimum wins, and `false` sorts before `true`.
    sockets.min_by_key(|(_, listens)| !*listens)
}

fn leads_to(found: FoundSocket, wanted: FileId) -> bool {
    matches!(found, FoundSocket::Engine { file, .. } if file == wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn socket(inode: u64, listens: bool) -> FoundSocket {
        FoundSocket::Engine { file: FileId { device: 1, inode }, listens }
    }

    /// What a step does to the names, as `apply` does it to files.
    fn after(names: SocketNames, action: Action) -> SocketNames {
        let engine = |file| [names.usual, names.aside].into_iter().find(|at| leads_to(*at, file));
        match action {
            Action::TakeUsual => SocketNames { usual: FoundSocket::Swarmnet, ..names },
            Action::LinkEngine(SocketName::Usual, file) => {
                SocketNames { usual: engine(file).unwrap(), ..names }
            }
            Action::LinkEngine(SocketName::Aside, file) => {
                SocketNames { aside: engine(file).unwrap(), ..names }
            }
            Action::Remove(SocketName::Usual) => {
                SocketNames { usual: FoundSocket::Nothing, ..names }
            }
            Action::Remove(SocketName::Aside) => {
                SocketNames { aside: FoundSocket::Nothing, ..names }
            }
        }
    }

    fn all() -> Vec<(SocketHolder, SocketNames)> {
        let mut found = vec![FoundSocket::Nothing, FoundSocket::Swarmnet];
        for inode in [1, 2] {
            found.extend([socket(inode, true), socket(inode, false)]);
        }
        let pairs = found.iter().flat_map(|usual| found.iter().map(|aside| (*usual, *aside)));
        let names = pairs.map(|(usual, aside)| SocketNames { usual, aside }).filter(is_possible);
        names
            .flat_map(|names| [(SocketHolder::Swarmnet, names), (SocketHolder::Engine, names)])
            .collect()
    }

    /// One socket is listened to or not, whatever leads to it.
    fn is_possible(names: &SocketNames) -> bool {
        match (names.usual, names.aside) {
            (
                FoundSocket::Engine { file: a, listens: x },
                FoundSocket::Engine { file: b, listens: y },
            ) => a != b || x == y,
            _ => true,
        }
    }

    fn reachable(names: SocketNames) -> bool {
        [names.usual, names.aside]
            .iter()
            .any(|at| matches!(at, FoundSocket::Engine { listens: true, .. }))
    }

    #[test]
    fn every_state_leads_to_the_wanted_one_and_then_nothing_is_left_to_do() {
        for (holder, names) in all() {
            let done = plan(holder, names).into_iter().fold(names, after);
            assert_eq!(plan(holder, done), [], "{holder:?} {names:?}");
            assert_eq!(
                done.usual == FoundSocket::Swarmnet,
                holder == SocketHolder::Swarmnet,
                "{names:?}"
            );
            assert_ne!(done.aside, FoundSocket::Swarmnet, "a loop: {holder:?} {names:?}");
        }
    }

    #[test]
    fn an_engine_can_be_reached_after_every_single_step() {
        for (holder, names) in all().into_iter().filter(|(_, names)| reachable(*names)) {
            let mut now = names;
            for action in plan(holder, names) {
                now = after(now, action);
                assert!(reachable(now), "{holder:?} {names:?}: lost by {action}");
            }
            assert!(matches!(now.aside, FoundSocket::Engine { listens: true, .. }), "{now:?}");
        }
    }

    #[test]
    fn an_engine_that_has_made_a_new_socket_is_followed() {
        let names = SocketNames { usual: socket(2, true), aside: socket(1, false) };
        let file = FileId { device: 1, inode: 2 };
        assert_eq!(
            plan(SocketHolder::Swarmnet, names),
            [Action::LinkEngine(SocketName::Aside, file), Action::TakeUsual]
        );
    }

    #[test]
    fn a_socket_that_nobody_listens_to_does_not_take_the_engines_place() {
        let names = SocketNames { usual: socket(2, false), aside: socket(1, true) };
        assert_eq!(plan(SocketHolder::Swarmnet, names), [Action::TakeUsual]);
        let file = FileId { device: 1, inode: 1 };
        assert_eq!(
            plan(SocketHolder::Engine, names),
            [Action::LinkEngine(SocketName::Usual, file)]
        );
    }
}
