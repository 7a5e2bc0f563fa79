//! Pure: reads addresses and prefixes in the forms of public block lists.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnetwork::IpNetwork;

use super::private_ports::PRIVATE_RANGES;
use crate::labels::value::{check_prefix_length, prefix};
use crate::spelling;

/// Characters of a wrong word that an error repeats; more than any prefix has.
const WORD_MAX: usize = 60;
/// Bits before the IPv4 address in `::ffff:192.0.2.7`.
const MAPPED_BITS: u8 = 96;
/// Shortest prefix length whose netmask is recognized.
const NETMASK_BITS_MIN: u32 = 8;

/// Where a text comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Arguments,
    File,
}

/// Reads all entries. `#` and ` ;` begin a comment.
pub(super) fn read(text: &str, source: Source) -> Result<BTreeSet<IpNetwork>, String> {
    let lines = text.trim_start_matches('\u{feff}').lines().flat_map(|line| line.split('\r'));
    let mut prefixes = Vec::new();
    for (line, number) in lines.zip(1..) {
        prefixes.extend(read_line(line, source).map_err(|reason| match source {
            Source::Arguments => reason,
            Source::File => format!("line {number}: {reason}"),
        })?);
    }
    Ok(prefixes.into_iter().collect())
}

fn read_line(line: &str, source: Source) -> Result<Vec<IpNetwork>, String> {
    if line.contains('\0') {
        return Err(spelling::ZERO_BYTE.to_owned());
    }
    if line.starts_with(';') {
        return Ok(Vec::new());
    }
    let comment = ["#", " ;", "\t;"].iter().filter_map(|mark| line.find(mark)).min();
    let words = spelling::list(&line[..comment.unwrap_or(line.len())]);
    if words.contains(char::REPLACEMENT_CHARACTER) {
        return Err(spelling::INVALID_CHARACTER.to_owned());
    }
    let prefixes: Vec<IpNetwork> =
        words.split_terminator(',').map(read_word).collect::<Result<_, _>>()?;
    if let [first, second] = prefixes.as_slice()
        && source == Source::File
        && first.is_ipv4() == second.is_ipv4()
        && !words.contains('/')
    {
        return Err("two addresses may mean a range: write a prefix, or one address on each line"
            .to_owned());
    }
    Ok(prefixes)
}

fn read_word(word: &str) -> Result<IpNetwork, String> {
    let end = word.char_indices().nth(WORD_MAX).map_or(word.len(), |(index, _)| index);
    let prefix = prefix(&word[..end])?;
    check_prefix_length(word)?;
    match prefix.ip() {
        IpAddr::V4(address) if !word.contains('/') && is_netmask(address.to_bits()) => {
            let length = address.to_bits().leading_ones();
            Err(format!("{address} is a netmask: write ADDRESS/{length}"))
        }
        IpAddr::V4(_) => Ok(prefix),
        // Programs that listen on IPv6 log their IPv4 clients in the mapped form.
        IpAddr::V6(address) => {
            let mapped = address.to_ipv4_mapped().zip(prefix.prefix().checked_sub(MAPPED_BITS));
            Ok(mapped
                .and_then(|(ipv4, length)| IpNetwork::new(ipv4.into(), length).ok())
                .unwrap_or(prefix))
        }
    }
}

/// Lists of unroutable addresses have 255.255.255.255 as an address.
fn is_netmask(bits: u32) -> bool {
    let length = bits.leading_ones();
    length == bits.count_ones() && (NETMASK_BITS_MIN..u32::BITS).contains(&length)
}

/// True if the prefix has a private address.
pub(super) fn has_private(prefix: IpNetwork) -> bool {
    PRIVATE_RANGES.iter().any(|range| range.contains(prefix.ip()) || prefix.contains(range.ip()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(text: &str) -> String {
        match read(text, Source::File) {
            Ok(prefixes) => prefixes.iter().map(|prefix| format!("{prefix} ")).collect(),
            Err(reason) => reason,
        }
    }

    #[test]
    fn other_line_ends_and_notations_are_read() {
        assert_eq!(file("# list\r192.0.2.1\r192.0.2.2\r"), "192.0.2.1/32 192.0.2.2/32 ");
        assert_eq!(file("192.0.2.0/255.255.255.0\n::ffff:192.0.2.0/120"), "192.0.2.0/24 ");
    }

    /// An accepted list is accepted again in the form in which we print it, with the same prefixes.
    #[test]
    fn fuzz_block_lists() {
        let seeds = swarmnet_fuzz::literals(include_str!("block_list.rs"));
        swarmnet_fuzz::run_on_text(seeds, |text| {
            let as_arguments = read(text, Source::Arguments);
            let Ok(prefixes) = read(text, Source::File) else { return false };
            assert_eq!(as_arguments.as_ref(), Ok(&prefixes));
            let printed: String = prefixes.iter().map(|prefix| format!("{prefix}\n")).collect();
            assert_eq!(read(&printed, Source::File), Ok(prefixes));
            true
        });
    }

    #[test]
    fn a_list_that_ends_inside_a_prefix_length_is_refused() {
        assert_eq!(
            file("192.0.2.0/24\n198.51.100.0/2"),
            "line 2: 198.51.100.0/2 means 192.0.0.0/2: correct the length, or write 192.0.0.0/2"
        );
    }

    #[test]
    fn netmasks_and_ranges_are_refused_with_their_line() {
        for rest in [
            " 255.255.255.0",
            " 0.0.0.255",
            ",192.0.2.255",
            "-192.0.2.9",
            " - 192.0.2.9",
            &"é".repeat(9_999),
        ] {
            let reason = file(&format!("; head\r\n198.51.100.7\r\n192.0.2.0{rest}"));
            assert!(reason.starts_with("line 3: ") && reason.len() < 200, "{reason}");
        }
        assert_eq!(read("192.0.2.1,192.0.2.9", Source::Arguments).unwrap().len(), 2);
    }
}
