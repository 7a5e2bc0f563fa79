//! Pure: the steps from the observed hosts to one swarm on the release's version.

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::{bail, ensure};
use swarmnet_model::Role;

use super::address;
use super::facts::{HostFacts, SwarmFacts};

/// Action on the host with this index.
pub(super) type Step = (usize, Action);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Installs on a node; the swarm must be healthy before and after.
    Upgrade,
    /// Installs on a host outside the swarm.
    Install,
    Init(IpAddr),
    Join(IpAddr, Role),
    Promote,
}

impl Action {
    pub(super) fn describe(self, host: &HostFacts) -> String {
        match self {
            Self::Upgrade => format!("upgrade to {}", host.offered),
            Self::Install => format!("install {}", host.package),
            Self::Init(address) => format!("initialise the swarm at {address}"),
            Self::Join(address, role) => format!("join as a {} at {address}", role.as_str()),
            Self::Promote => "promote to manager".to_owned(),
        }
    }
}

/// Returns the steps in their order: upgrades of managers, of workers, then new hosts.
///
/// # Errors
/// The hosts cannot become one swarm.
pub(super) fn plan(
    hosts: &[HostFacts],
    swarm: Option<&SwarmFacts>,
    managers: usize,
    advertise: Option<&str>,
) -> anyhow::Result<Vec<Step>> {
    check_hosts(hosts, swarm)?;
    hosts.iter().try_for_each(|host| address::check_node(host, advertise))?;
    let is_current = |host: &HostFacts| host.runs && host.installed.as_ref() == Some(&host.offered);
    let outdated = hosts.iter().enumerate().filter(|(_, host)| !is_current(host));
    let mut steps: Vec<Step> = outdated
        .map(|(index, host)| {
            (index, if host.node.is_some() { Action::Upgrade } else { Action::Install })
        })
        .collect();
    steps.sort_by_key(|(index, action)| (*action == Action::Install, !hosts[*index].is_manager));
    steps.extend(memberships(hosts, swarm, managers, advertise)?);
    Ok(steps)
}

fn check_hosts(hosts: &[HostFacts], swarm: Option<&SwarmFacts>) -> anyhow::Result<()> {
    let mut seen = BTreeMap::new();
    for HostFacts { name, boot_id, node, .. } in hosts {
        if let Some(other) = seen.insert(boot_id, name) {
            bail!("{other} and {name} are the same host");
        }
        let Some(node) = node else { continue };
        let Some(swarm) = swarm else {
            bail!("{name} is a worker: also specify a manager of its swarm")
        };
        let manager = &hosts[swarm.manager].name;
        ensure!(
            swarm.roles.contains_key(node),
            "{name} is in a different swarm than {manager}: omit it, or run `docker swarm leave` there"
        );
    }
    Ok(())
}

fn memberships(
    hosts: &[HostFacts],
    swarm: Option<&SwarmFacts>,
    managers: usize,
    advertise: Option<&str>,
) -> anyhow::Result<Vec<Step>> {
    let mut count =
        swarm.map_or(0, |it| it.roles.values().filter(|role| **role == Role::Manager).count());
    let mut leader = swarm.map(|it| it.address.ip());
    let mut steps = Vec::new();
    for (index, host) in hosts.iter().enumerate() {
        let role = if count < managers { Role::Manager } else { Role::Worker };
        let action = match swarm.zip(host.node.as_ref()).and_then(|(it, node)| it.roles.get(node)) {
            Some(Role::Worker) if role == Role::Manager => Action::Promote,
            Some(_) => continue,
            None => {
                let address = address::choose(host, hosts, advertise, leader)?;
                let action = if leader.is_some() {
                    Action::Join(address, role)
                } else {
                    Action::Init(address)
                };
                leader.get_or_insert(address);
                action
            }
        };
        count += usize::from(role == Role::Manager);
        steps.push((index, action));
    }
    ensure!(count >= managers, "--managers {managers}: these hosts provide only {count}");
    Ok(steps)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns hosts with a common NAT address, a public one that ssh uses, and a private one.
    fn fresh(count: u8) -> Vec<HostFacts> {
        let host = |n| HostFacts {
            name: format!("h{n}"),
            boot_id: format!("b{n}"),
            package: "2.deb".into(),
            offered: "2".into(),
            ssh_address: Some([203, 0, 113, n].into()),
            addresses: [
                ("nat", "10.0.2.15/24".into()),
                ("wan", format!("203.0.113.{n}/32")),
                ("lan", format!("10.1.0.{n}/24")),
            ]
            .map(|(name, address)| (name.into(), address.parse().unwrap()))
            .into(),
            ..HostFacts::default()
        };
        (1..=count).map(host).collect()
    }

    fn apply(hosts: &mut [HostFacts], swarm: &mut Option<SwarmFacts>, (index, action): Step) {
        let host = &mut hosts[index];
        if let Action::Init(address) | Action::Join(address, _) = action {
            host.node_address = Some(address);
        }
        let role = match action {
            Action::Upgrade | Action::Install => {
                (host.installed, host.runs) = (Some(host.offered.clone()), true);
                return;
            }
            Action::Init(ip) => {
                *swarm = Some(SwarmFacts {
                    manager: index,
                    address: (ip, 2377).into(),
                    roles: [].into(),
                });
                Role::Manager
            }
            Action::Join(_, role) => role,
            Action::Promote => Role::Manager,
        };
        (host.node, host.is_manager) = (Some(host.name.clone()), role == Role::Manager);
        swarm.as_mut().unwrap().roles.insert(host.name.clone(), role);
    }

    /// Returns three hosts, of which the first two are a swarm on their private network.
    fn two_of_three() -> (Vec<HostFacts>, SwarmFacts) {
        let (mut hosts, mut swarm) = (fresh(3), None);
        for step in plan(&hosts[..2], None, 1, Some("lan")).unwrap() {
            apply(&mut hosts, &mut swarm, step);
        }
        (hosts, swarm.unwrap())
    }

    fn shown(
        hosts: &[HostFacts],
        swarm: Option<&SwarmFacts>,
        managers: usize,
        advertise: Option<&str>,
    ) -> String {
        let line = |(index, action): Step| {
            format!("{}: {}\n", hosts[index].name, action.describe(&hosts[index]))
        };
        plan(hosts, swarm, managers, advertise).map_or_else(
            |error| format!("{error}\n"),
            |steps| steps.into_iter().map(line).collect(),
        )
    }

    #[test]
    fn after_an_interruption_at_any_step_the_plan_is_the_rest() {
        for managers in 1..=4 {
            let (mut hosts, mut swarm) = (fresh(4), None);
            let steps = plan(&hosts, None, managers, None).unwrap();
            for (done, step) in steps.iter().enumerate() {
                apply(&mut hosts, &mut swarm, *step);
                assert_eq!(
                    plan(&hosts, swarm.as_ref(), managers, None).unwrap(),
                    steps[done + 1..]
                );
            }
            assert_eq!(hosts.iter().filter(|host| host.is_manager).count(), managers);
            assert!(hosts.iter().all(|host| host.node.is_some()));
            assert_eq!(plan(&hosts, swarm.as_ref(), 1, None).unwrap(), [], "nobody is demoted");
        }
    }

    #[test]
    fn managers_are_upgraded_first_and_a_new_host_takes_their_subnet() {
        let (mut hosts, swarm) = two_of_three();
        hosts.reverse();
        hosts.iter_mut().for_each(|host| host.offered = "3".into());
        expect_test::expect![[r"
            h1: upgrade to 3
            h2: upgrade to 3
            h3: install 2.deb
            h3: join as a manager at 10.1.0.3
            h2: promote to manager
        "]]
        .assert_eq(&shown(&hosts, Some(&SwarmFacts { manager: 2, ..swarm }), 3, None));
    }

    #[test]
    fn without_a_shared_network_the_address_is_that_of_ssh_unless_the_user_names_one() {
        assert!(shown(&fresh(2), None, 1, None).ends_with("worker at 203.0.113.2\n"));
        assert!(shown(&fresh(2), None, 1, Some("10.0.0.0/8")).ends_with("worker at 10.1.0.2\n"));
    }

    /// Returns hosts whose routes lead through the named interfaces to the same interface of the other hosts.
    fn routed(count: u8, interfaces: &[&str]) -> Vec<HostFacts> {
        let mut hosts = fresh(count);
        for (host, n) in hosts.iter_mut().zip(1..) {
            host.addresses.truncate(2);
            let more = [("anchor", format!("10.19.0.{n}/16")), ("vpc", format!("10.1.0.{n}/32"))];
            host.addresses.extend(more.map(|(name, it)| (name.into(), it.parse().unwrap())));
        }
        let all = hosts.clone();
        for host in &mut hosts {
            for other in &all {
                for ((name, own), (_, theirs)) in host.addresses.iter().zip(&other.addresses) {
                    let source = if interfaces.contains(&name.as_str()) {
                        own.ip()
                    } else {
                        host.ssh_address.unwrap()
                    };
                    host.sources.insert(theirs.ip(), source);
                    host.answering.extend((name != "anchor").then(|| theirs.ip()));
                }
            }
        }
        hosts
    }

    #[test]
    fn a_private_network_that_all_hosts_reach_is_preferred_also_by_later_hosts() {
        let (mut hosts, mut swarm) = (routed(3, &["anchor", "vpc"]), None);
        assert!(
            shown(&hosts, None, 1, None)
                .ends_with("at 10.1.0.2\nh3: join as a worker at 10.1.0.3\n")
        );
        plan(&hosts[..2], None, 1, None)
            .unwrap()
            .into_iter()
            .for_each(|step| apply(&mut hosts, &mut swarm, step));
        assert!(shown(&hosts, swarm.as_ref(), 1, None).ends_with("worker at 10.1.0.3\n"));
        for (wanted, is_refused) in
            [("vpc", false), ("10.1.0.0/24", false), ("wan", true), ("nonsense", true)]
        {
            let said = shown(&hosts, swarm.as_ref(), 1, Some(wanted));
            assert_eq!(said.starts_with("h1 is a node at 10.1.0.1, which"), is_refused, "{said}");
        }
        assert!(shown(&routed(2, &[]), None, 1, None).ends_with("worker at 203.0.113.2\n"));
    }

    #[test]
    fn hosts_that_cannot_become_one_swarm_are_refused() {
        let (mut hosts, swarm) = two_of_three();
        hosts[2].node = Some("stranger".into());
        let mut behind_nat = fresh(2);
        behind_nat[0].ssh_address = Some([10, 0, 2, 15].into());
        let refusals = [
            shown(&hosts, Some(&swarm), 1, None),
            shown(&hosts[1..2], None, 1, None),
            shown(&[fresh(1), fresh(1)].concat(), None, 1, None),
            shown(&fresh(2), None, 3, None),
            shown(&behind_nat, None, 1, None),
            shown(&fresh(2), None, 1, Some("10.1.0.0/244")),
        ];
        expect_test::expect![[r"
            h3 is in a different swarm than h1: omit it, or run `docker swarm leave` there
            h2 is a worker: also specify a manager of its swarm
            h1 and h1 are the same host
            --managers 3: these hosts provide only 2
            h1: --advertise-addr must be one of these interfaces or subnets: [wan 203.0.113.1/32, lan 10.1.0.1/24]
            --advertise-addr is not a subnet such as 10.0.0.0/24
        "]]
        .assert_eq(&refusals.concat());
    }
}
