//! Pure: options that swarmnet needs in a Linux kernel. Kernels of distributions have them all;
//! those of small boards, or built at home, often lack some.

const NEEDED: [&str; 15] = [
    "BPF_SYSCALL",
    "CGROUP_BPF",
    "NET_NS",
    "NET_CLS_ACT",
    "VXLAN",
    "VETH",
    "NF_TABLES",
    "NF_TABLES_IPV4",
    "NF_CT_NETLINK",
    "NFT_CT",
    "NFT_DUP_IPV4",
    "NFT_FIB_IPV4",
    "NFT_MASQ",
    "NFT_NAT",
    "NFT_REJECT",
];
/// Also needed before Linux 6.6, which has a newer way to put programs on a device
/// (`NET_XGRESS`).
const NEEDED_BEFORE: [&str; 2] = ["NET_CLS_BPF", "NET_SCH_INGRESS"];

/// Returns the options that are off in a kernel's configuration, such as `/boot/config-6.12.0`.
pub(super) fn missing(configuration: &str) -> Vec<&'static str> {
    let is_on = |option: &str| {
        configuration.lines().any(|line| {
            let value = line.strip_prefix("CONFIG_").and_then(|line| line.strip_prefix(option));
            matches!(value, Some("=y" | "=m"))
        })
    };
    let before: &[&str] = if is_on("NET_XGRESS") { &[] } else { &NEEDED_BEFORE };
    NEEDED.iter().chain(before).copied().filter(|option| !is_on(option)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configuration(options: &[&str]) -> String {
        options.iter().map(|option| format!("CONFIG_{option}=m\n")).collect()
    }

    #[test]
    fn a_missing_option_is_named_whether_it_is_off_or_unknown() {
        let all = configuration(&[&NEEDED[..], &NEEDED_BEFORE].concat());
        assert_eq!(missing(&all), [""; 0]);
        let off = all.replace("CONFIG_VXLAN=m", "# CONFIG_VXLAN is not set\nCONFIG_VXLAN_OLD=y");
        assert_eq!(missing(&off.replace("CONFIG_NFT_NAT=m\n", "")), ["VXLAN", "NFT_NAT"]);
    }

    #[test]
    fn filters_are_needed_only_where_there_is_no_newer_way() {
        assert_eq!(missing(&configuration(&NEEDED)), NEEDED_BEFORE);
        assert_eq!(missing(&(configuration(&NEEDED) + "CONFIG_NET_XGRESS=y\n")), [""; 0]);
    }
}
