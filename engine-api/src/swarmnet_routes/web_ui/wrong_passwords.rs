//! Pure: limits the wrong passwords of each client of the web UI.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::time::{Duration, Instant};

const FAILURES_MAX: usize = 10;
const WINDOW: Duration = Duration::from_secs(60);
/// Clients that are counted separately. Further ones share a count.
const CLIENTS_MAX: usize = 4_096;
const FURTHER_CLIENTS: IpAddr = IpAddr::V6(Ipv6Addr::from_bits(u128::MAX));
/// An IPv6 client usually has a whole /64.
const IPV6_NETWORK: u128 = u128::MAX << 64;

/// Start of each client's window, and the hashes of its wrong passwords since. An open page that repeats an old
/// password guesses nothing, and must not lock out the new one.
#[derive(Default)]
pub(super) struct WrongPasswords(BTreeMap<IpAddr, (Instant, BTreeSet<u64>)>);

/// Result of counting an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    /// The client has to wait, and must not learn whether it was right.
    LockedOut,
    Right,
    Wrong,
    WrongAgain,
}

impl WrongPasswords {
    /// Counts an attempt; `wrong` is the hash of a wrong password.
    pub(super) fn count(&mut self, client: IpAddr, wrong: Option<u64>, now: Instant) -> Attempt {
        self.0.retain(|_, (start, _)| now.duration_since(*start) < WINDOW);
        let key = self.key_of(client);
        if self.0.get(&key).is_some_and(|(_, failures)| failures.len() >= FAILURES_MAX) {
            return Attempt::LockedOut;
        }
        let Some(hash) = wrong else { return Attempt::Right };
        let (_, failures) = self.0.entry(key).or_insert((now, BTreeSet::new()));
        if failures.insert(hash) { Attempt::Wrong } else { Attempt::WrongAgain }
    }

    fn key_of(&self, client: IpAddr) -> IpAddr {
        let key = match client {
            IpAddr::V4(_) => client,
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & IPV6_NETWORK).into(),
        };
        if self.0.len() < CLIENTS_MAX || self.0.contains_key(&key) { key } else { FURTHER_CLIENTS }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guessing_network_waits_and_others_do_not() {
        let now = Instant::now();
        let mut attempts = WrongPasswords::default();
        let mut admit = |client: &str, wrong, now| {
            attempts.count(client.parse().unwrap(), wrong, now) != Attempt::LockedOut
        };
        for guess in (0..).take(FAILURES_MAX) {
            assert!(admit(&format!("2001:db8::{guess}"), Some(guess), now));
        }
        assert!(!admit("2001:db8::ff", None, now));
        assert!(admit("2001:db8:1::1", None, now));
        assert!(admit("2001:db8::ff", None, now + WINDOW));
    }

    #[test]
    fn a_repeated_old_password_does_not_lock_out_the_new_one() {
        let now = Instant::now();
        let client = IpAddr::from([10, 0, 0, 1]);
        let mut attempts = WrongPasswords::default();
        assert_eq!(attempts.count(client, Some(7), now), Attempt::Wrong);
        for _ in 0..FAILURES_MAX * 2 {
            assert_eq!(attempts.count(client, Some(7), now), Attempt::WrongAgain);
        }
        assert_eq!(attempts.count(client, None, now), Attempt::Right);
    }
}
