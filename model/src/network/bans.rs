//! Pure: the clients that a node has banned, and changes of this list.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use serde::{Deserialize, Serialize};

use crate::error::{CallError, Code};
use crate::labels::value::prefix;
use crate::limits::BANS_MAX;
use crate::spelling;

/// End of a ban without a time.
pub const NEVER: u64 = u64::MAX;

/// Banned prefixes, each with the end of its ban in seconds since 1970.
pub type BanList = BTreeMap<IpNetwork, u64>;

/// Request of `swarmnet ban`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BanOrder {
    pub action: BanAction,
    /// Lines with addresses and prefixes. As in public block lists, `#` and ` ;` begin a comment.
    pub prefixes: String,
    /// Time of the new bans; `None`: until their removal.
    pub seconds: Option<u64>,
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
}

impl BanOrder {
    /// Returns the list after this order. `nodes` are the addresses of nodes, with their names.
    ///
    /// # Errors
    /// The first prefix that is wrong, has a node, or is not banned; or the limit.
    pub fn apply(
        &self,
        mut bans: BanList,
        nodes: &BTreeMap<IpAddr, String>,
        now: u64,
    ) -> Result<BanList, CallError> {
        bans.retain(|_, end| *end > now && self.action != BanAction::Replace);
        let end = self.seconds.map_or(NEVER, |it| now.saturating_add(it));
        for prefix in self.read()? {
            if self.action == BanAction::Remove {
                bans.remove(&prefix).ok_or_else(|| not_banned(&bans, prefix))?;
            } else if let Some((address, node)) =
                nodes.range(prefix.ip()..=prefix.broadcast()).next()
            {
                let why = format!(
                    "{prefix} has the address {address} of node {node}, which cannot be banned"
                );
                return Err(CallError::api(Code::InvalidArgument, why));
            } else {
                bans.entry(prefix).and_modify(|it| *it = end.max(*it)).or_insert(end);
            }
        }
        let limit =
            || CallError::api(Code::InvalidArgument, format!("a node has at most {BANS_MAX} bans"));
        (bans.len() <= BANS_MAX).then_some(bans).ok_or_else(limit)
    }

    fn read(&self) -> Result<BTreeSet<IpNetwork>, CallError> {
        let mut all = Vec::new();
        for line in
            self.prefixes.trim_start_matches('\u{feff}').lines().filter(|it| !it.starts_with(';'))
        {
            let comment = ["#", " ;", "\t;"].iter().filter_map(|it| line.find(it)).min();
            let words = spelling::list(&line[..comment.unwrap_or(line.len())]);
            for word in words.split_terminator(',') {
                all.push(prefix(word).map_err(|why| CallError::api(Code::InvalidArgument, why))?);
            }
        }
        Ok(all.into_iter().map(canonical).collect())
    }
}

/// Returns `192.0.2.7` for `::ffff:192.0.2.7`, as programs that listen on IPv6 log it.
fn canonical(prefix: IpNetwork) -> IpNetwork {
    if prefix.prefix() == 128 { prefix.ip().to_canonical().into() } else { prefix }
}

fn not_banned(bans: &BanList, prefix: IpNetwork) -> CallError {
    let wider = bans.keys().find(|it| it.prefix() < prefix.prefix() && it.contains(prefix.ip()));
    let hint = wider.map(|it| format!("; it is a part of the ban {it}")).unwrap_or_default();
    CallError::api(Code::NotFound, format!("{prefix} is not in the list of bans{hint}"))
}

/// Returns each prefix with the latest end of the bans that cover it: the kernel asks only the longest prefix.
pub fn with_wider_ends(bans: &BanList) -> impl Iterator<Item = (IpNetwork, u64)> {
    // In the order of the list, a prefix comes before its parts.
    let mut wider: Vec<(IpNetwork, u64)> = Vec::new();
    bans.iter().map(move |(prefix, end)| {
        wider.retain(|(it, _)| it.contains(prefix.ip()));
        let ban = (*prefix, wider.last().map_or(*end, |(_, it)| *end.max(it)));
        wider.push(ban);
        ban
    })
}

#[cfg(test)]
mod tests {
    use super::BanAction::*;
    use super::*;

    fn after(orders: &[(BanAction, &str, Option<u64>)]) -> String {
        let nodes = [([10, 0, 0, 1].into(), "n1".to_owned())].into();
        let bans = orders.iter().zip(0..).try_fold(
            BanList::new(),
            |bans, (&(action, text, seconds), now)| {
                BanOrder { action, prefixes: text.into(), seconds }.apply(bans, &nodes, now)
            },
        );
        let row = |(prefix, end): (IpNetwork, u64)| format!("{prefix}:{} ", end.min(99));
        bans.map_or_else(|it| it.message, |it| with_wider_ends(&it).map(row).collect())
    }

    #[test]
    fn a_block_list_is_read_as_it_is_published() {
        let list = "\u{feff}; Spamhaus\r\n1.2.3.4/24 ; SBL1\r\n\n# firehol\n::ffff:5.6.7.8, 2001:db8::1;9.9.9.9";
        let expected = "1.2.3.0/24:99 5.6.7.8/32:99 9.9.9.9/32:99 2001:db8::1/128:99 ";
        assert_eq!(after(&[(Add, "8.8.8.8", None), (Replace, list, None)]), expected);
        assert!(after(&[(Replace, "<html>", None)]).starts_with("\"<html>\" is no address"));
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
