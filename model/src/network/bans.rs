//! Pure: the clients that a node has banned, and changes of this list.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use serde::{Deserialize, Serialize};

use super::block_list::{self, Source};
use crate::error::{CallError, Code};
use crate::limits::{BAN_LISTS_MAX, BANS_MAX};

/// End of a ban without a time.
pub const NEVER: u64 = u64::MAX;
/// List of the commands without `--list`.
pub const DEFAULT_LIST: &str = "default";
const LIST_NAME_MAX: usize = 100;
/// A download that has failed must not end the bans.
pub const EMPTY_LIST: &str = "the list is empty; to remove its bans, pass /dev/null as the file";

/// Banned prefixes, each with the end of its ban in seconds since 1970.
pub type BanList = BTreeMap<IpNetwork, u64>;
/// Lists by their names.
pub type BanLists = BTreeMap<String, BanList>;

/// Request of `swarmnet ban`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BanRequest {
    pub action: BanAction,
    /// Lines with addresses and prefixes. As in public block lists, `#` and ` ;` begin a comment.
    pub prefixes: String,
    /// Time of the new bans; `None`: until their removal.
    pub seconds: Option<u64>,
    /// `None`: the default list, or all lists for [`BanAction::List`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub list: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub skip_private: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BanAction {
    #[default]
    List,
    Add,
    Remove,
    Replace,
}

/// Row of `swarmnet ban ls`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ban {
    pub prefix: IpNetwork,
    pub seconds_left: Option<u64>,
    #[serde(default)]
    pub list: String,
}

impl BanRequest {
    /// Returns the name of the list, which is also the name of its file.
    ///
    /// # Errors
    /// The name is invalid.
    pub fn list_name(&self) -> Result<&str, CallError> {
        let name = self.list.as_deref().unwrap_or(DEFAULT_LIST);
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.@".contains(&byte);
        if name.len() > LIST_NAME_MAX
            || !name.starts_with(char::is_alphanumeric)
            || !name.bytes().all(is_allowed)
        {
            return Err(invalid(format!(
                "--list: a name begins with a letter or digit, and has at most {LIST_NAME_MAX} of these and -_.@"
            )));
        }
        Ok(name)
    }

    /// Returns the request's list after the change. `nodes` are the addresses of nodes, with their names.
    ///
    /// # Errors
    /// The first prefix that is wrong, has a node, or is not banned; or a limit.
    pub fn apply(
        &self,
        lists: &BanLists,
        nodes: &BTreeMap<IpAddr, String>,
        now: u64,
    ) -> Result<BanList, CallError> {
        let name = self.list_name()?;
        let kept = lists.get(name).filter(|_| self.action != BanAction::Replace);
        let mut bans = kept.cloned().unwrap_or_default();
        bans.retain(|_, end| *end > now);
        let end = self.seconds.map_or(NEVER, |seconds| now.saturating_add(seconds));
        for prefix in self.read()? {
            if self.action == BanAction::Remove {
                bans.remove(&prefix).ok_or_else(|| not_banned(lists, name, prefix, now))?;
            } else {
                refuse_nodes(prefix, nodes)?;
                bans.entry(prefix).and_modify(|known| *known = end.max(*known)).or_insert(end);
            }
        }
        let others = lists.iter().filter(|(other, list)| *other != name && !list.is_empty());
        if !bans.is_empty() && others.clone().count() >= BAN_LISTS_MAX {
            return Err(invalid(format!("a node has at most {BAN_LISTS_MAX} lists")));
        }
        if bans.len() + others.map(|(_, list)| list.len()).sum::<usize>() > BANS_MAX {
            return Err(invalid(format!("a node has at most {BANS_MAX} bans")));
        }
        Ok(bans)
    }

    /// Returns the bans that have not ended.
    pub fn rows(&self, lists: &BanLists, now: u64) -> Vec<Ban> {
        let mut rows = Vec::new();
        for (name, list) in
            lists.iter().filter(|(name, _)| self.list.as_ref().is_none_or(|wanted| wanted == *name))
        {
            for (prefix, end) in list.iter().filter(|(_, end)| **end > now) {
                let seconds_left = (*end != NEVER).then(|| end - now);
                rows.push(Ban { prefix: *prefix, seconds_left, list: name.clone() });
            }
        }
        rows
    }

    fn read(&self) -> Result<BTreeSet<IpNetwork>, CallError> {
        let source =
            if self.action == BanAction::Replace { Source::File } else { Source::Arguments };
        let mut prefixes = block_list::read(&self.prefixes, source).map_err(invalid)?;
        prefixes.retain(|prefix| !(self.skip_private && block_list::has_private(*prefix)));
        // Only a request without any text clears a list.
        if source == Source::File && prefixes.is_empty() && !self.prefixes.is_empty() {
            return Err(invalid(EMPTY_LIST.to_owned()));
        }
        Ok(prefixes)
    }
}

fn invalid(reason: String) -> CallError {
    CallError::api(Code::InvalidArgument, reason)
}

fn refuse_nodes(prefix: IpNetwork, nodes: &BTreeMap<IpAddr, String>) -> Result<(), CallError> {
    let Some((address, node)) = nodes.range(prefix.ip()..=prefix.broadcast()).next() else {
        return Ok(());
    };
    let hint =
        if block_list::has_private(prefix) { "; --skip-private skips such ranges" } else { "" };
    Err(invalid(format!(
        "{prefix} contains the address {address} of node {node}, which cannot be banned{hint}"
    )))
}

fn not_banned(lists: &BanLists, name: &str, prefix: IpNetwork, now: u64) -> CallError {
    let covers =
        |ban: &Ban| ban.prefix.prefix() <= prefix.prefix() && ban.prefix.contains(prefix.ip());
    let hint = match BanRequest::default().rows(lists, now).into_iter().find(covers) {
        Some(ban) if ban.list == name => format!("; it is part of the ban {}", ban.prefix),
        Some(ban) => format!("; --list {} has the ban {}", ban.list, ban.prefix),
        None => String::new(),
    };
    CallError::api(Code::NotFound, format!("{prefix} is not in the list of bans{hint}"))
}

/// Returns each prefix of any list, with its latest end.
pub fn merged(lists: &BanLists) -> BanList {
    let mut bans: Vec<_> = lists.values().flatten().map(|(prefix, end)| (*prefix, *end)).collect();
    // Of equal keys, the map takes the last.
    bans.sort();
    bans.into_iter().collect()
}

/// Returns each prefix with the latest end of the bans that cover it: the kernel asks only the longest prefix.
pub fn with_wider_ends(bans: &BanList) -> impl Iterator<Item = (IpNetwork, u64)> {
    // In the order of the list, a prefix comes before its parts.
    let mut wider: Vec<(IpNetwork, u64)> = Vec::new();
    bans.iter().map(move |(prefix, end)| {
        wider.retain(|(outer, _)| outer.contains(prefix.ip()));
        let ban = (*prefix, wider.last().map_or(*end, |(_, outer_end)| *end.max(outer_end)));
        wider.push(ban);
        ban
    })
}

#[cfg(test)]
mod tests {
    use super::BanAction::*;
    use super::*;

    fn request(list: &str, action: BanAction, text: &str) -> BanRequest {
        BanRequest {
            action,
            prefixes: text.into(),
            list: Some(list.into()),
            ..BanRequest::default()
        }
    }

    fn result_of(requests: impl IntoIterator<Item = BanRequest>) -> String {
        let nodes = [([10, 0, 0, 1].into(), "n1".to_owned())].into();
        let mut lists = BanLists::new();
        for (request, now) in requests.into_iter().zip(0..) {
            match request.apply(&lists, &nodes, now) {
                Ok(list) => lists.insert(request.list.unwrap(), list),
                Err(error) => return error.message,
            };
        }
        with_wider_ends(&merged(&lists))
            .map(|(prefix, end)| format!("{prefix}:{} ", end.min(99)))
            .collect()
    }

    fn after(requests: &[(BanAction, &str, Option<u64>)]) -> String {
        result_of(requests.iter().map(|&(action, text, seconds)| BanRequest {
            seconds,
            ..request(DEFAULT_LIST, action, text)
        }))
    }

    #[test]
    fn a_change_of_one_list_ends_no_ban_of_another() {
        let long = || request("long", Add, "1.1.1.1");
        let short = || BanRequest { seconds: Some(5), ..request("short", Add, "1.1.1.1") };
        for last in [short(), request("short", Remove, "1.1.1.1"), request("short", Replace, "")] {
            assert_eq!(result_of([long(), short(), last]), "1.1.1.1/32:99 ");
        }
        assert_eq!(result_of([long(), short(), request("long", Replace, "")]), "1.1.1.1/32:6 ");
        assert!(result_of([long(), request("short", Remove, "1.1.1.1")]).contains("--list long"));
        for name in ["", "..", "a/b"] {
            assert!(result_of([request(name, Add, "1.1.1.1")]).starts_with("--list: "));
        }
    }

    #[test]
    fn a_list_without_entries_is_refused() {
        for text in ["\n", "\r\n", "\u{feff}", "; moved\n# EOF"] {
            assert_eq!(after(&[(Replace, text, None)]), EMPTY_LIST);
        }
    }

    #[test]
    fn private_ranges_are_skipped_on_request() {
        let list = request("public", Replace, "10.0.0.0/8\n100.64.0.0/10\n1.2.3.0/24\nfd00::/8");
        assert_eq!(result_of([BanRequest { skip_private: true, ..list }]), "1.2.3.0/24:99 ");
    }

    #[test]
    fn a_block_list_is_read_as_it_is_published() {
        let list = "\u{feff}; Spamhaus\r\n1.2.3.4/24 ; SBL1\r\n\n# firehol\n::ffff:5.6.7.8, 2001:db8::1;9.9.9.9";
        let expected = "1.2.3.0/24:99 5.6.7.8/32:99 9.9.9.9/32:99 2001:db8::1/128:99 ";
        assert_eq!(after(&[(Add, "8.8.8.8", None), (Replace, list, None)]), expected);
        assert!(
            after(&[(Replace, "<html>", None)]).starts_with("line 1: \"<html>\" is not an address")
        );
        assert!(after(&[(Add, "1.1.1.1 10.0.0.0/8", None)]).contains("10.0.0.1 of node n1"));
    }

    #[test]
    fn a_short_ban_ends_no_longer_one() {
        let wide = (Add, "1.2.0.0/16", Some(50));
        let short = (Add, "1.2.0.0/16 1.2.0.0 1.2.3.4 1.3.0.0", Some(5));
        assert_eq!(
            after(&[wide, short]),
            "1.2.0.0/16:50 1.2.0.0/32:50 1.2.3.4/32:50 1.3.0.0/32:6 "
        );
        assert_eq!(
            after(&[wide, short, (Remove, "1.2.0.0/16 1.2.0.0 1.3.0.0", None)]),
            "1.2.3.4/32:6 "
        );
        assert!(after(&[wide, (Remove, "1.2.3.4", None)]).ends_with("part of the ban 1.2.0.0/16"));
        assert_eq!(after(&[(Add, "1.1.1.1", Some(1)), (List, "", None)]), "");
    }
}
