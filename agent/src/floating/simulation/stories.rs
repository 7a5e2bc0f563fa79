//! Single failures, and what the election makes of them.

use rand::RngExt as _;

use super::{CLOUD, LAN, Network, SECOND, Swarm, boot};

const WITHOUT_PING: Network = Network::Cloud { hook: SECOND / 2, passes_ping: false };

fn hook_runs(swarm: &Swarm) -> Vec<u32> {
    swarm.hosts.iter().map(|it| it.hook_runs).collect()
}

#[test]
fn one_standby_takes_over_in_half_a_second_and_keeps_the_address() {
    for hosts in 2..=8 {
        let (mut swarm, first) = Swarm::settled(LAN, hosts, 0);
        swarm.hosts[first].is_on = false;
        let second = swarm.holder_after(SECOND / 2);
        swarm.hosts[first] = boot(first);
        assert_eq!((swarm.holder_after(10 * SECOND), swarm.moves), (second, 1));
    }
}

#[test]
fn a_node_whose_switch_port_comes_up_slowly_takes_nothing() {
    for (hosts, offset) in [(2, 0), (2, 1), (3, 0), (3, 1)] {
        let (mut swarm, first) = Swarm::settled(LAN, hosts, 0);
        let unplugged = (first + offset) % hosts;
        swarm.hosts[unplugged].has_carrier = false;
        let holder = swarm.holder_after(SECOND / 2);
        swarm.hosts[unplugged].has_carrier = true;
        swarm.isolate(unplugged);
        swarm.holders_after(30 * SECOND);
        swarm.cuts.clear();
        assert_eq!(swarm.holder_after(SECOND), holder);
    }
}

#[test]
fn after_a_partition_the_larger_side_keeps_the_address_and_the_clients() {
    for cut_off in 0..3 {
        let (mut swarm, _) = Swarm::settled(LAN, 3, 0);
        swarm.isolate(cut_off);
        assert_eq!(swarm.holders_after(2 * SECOND).len(), 2);
        swarm.cuts.clear();
        let holder = swarm.holder_after(SECOND);
        assert!(holder != cut_off && swarm.route == Some(holder));
    }
}

#[test]
fn a_drained_node_holds_the_address_until_another_one_has_it() {
    let (mut swarm, mut holder) = Swarm::settled(LAN, 3, 0);
    for is_last in [false, false, true] {
        swarm.hosts[holder].is_drained = true;
        (0..SECOND).for_each(|_| assert!(!swarm.holders_after(1).is_empty()));
        assert_eq!(std::mem::replace(&mut holder, swarm.holder_after(0)) == holder, is_last);
        assert!(swarm.hosts[holder].election.state().takeover.is_handover);
    }
}

#[test]
fn a_holder_outlives_packet_loss_and_for_a_minute_its_daemon() {
    let (mut swarm, holder) = Swarm::settled(LAN, 3, 0);
    swarm.loss = 0.1;
    assert_eq!((swarm.holder_after(600 * SECOND), swarm.moves), (holder, 0));
    swarm.hosts[holder].has_daemon = false;
    assert_eq!(swarm.holder_after(59 * SECOND), holder);
    assert_ne!(swarm.holder_after(2 * SECOND), holder);
}

#[test]
fn the_address_of_a_foreign_host_is_taken_only_when_it_is_free() {
    let mut swarm = Swarm { is_in_use: true, ..Swarm::new(LAN, 3, 0) };
    assert!(swarm.holders_after(10 * SECOND).is_empty());
    swarm.is_in_use = false;
    swarm.holder_after(2 * SECOND);
}

#[test]
fn one_broken_path_leaves_the_holder_that_reaches_all() {
    let (mut swarm, holder) = Swarm::settled(LAN, 3, 0);
    let [with_task, third] = [1, 2].map(|offset| (holder + offset) % 3);
    swarm.cut(holder, with_task);
    assert_eq!((swarm.holder_after(5 * SECOND), swarm.moves), (holder, 0));
    (swarm.hosts[holder].has_task, swarm.hosts[third].has_task) = (false, false);
    assert_eq!((swarm.holder_after(5 * SECOND), swarm.moves), (third, 1));
}

#[test]
fn a_holder_that_clients_do_not_reach_passes_the_address_on() {
    for network in [LAN, CLOUD] {
        let (mut swarm, first) = Swarm::settled(network, 3, 0);
        swarm.hosts[first].reaches_clients = false;
        let second = swarm.holder_after(2 * SECOND + 2 * swarm.hook_time());
        assert!(second != first && swarm.is_served());
        assert_eq!((swarm.holder_after(200 * SECOND), swarm.moves), (second, 1));
    }
}

#[test]
fn the_address_passes_all_nodes_whose_hooks_fail() {
    for working in 0..5 {
        let mut swarm = Swarm::new(CLOUD, 5, 0);
        (0..5).for_each(|it| swarm.hosts[it].reaches_clients = it == working);
        assert_eq!((swarm.holder_after(10 * SECOND), swarm.route), (working, Some(working)));
    }
}

#[test]
fn hooks_that_all_fail_are_tried_seldom() {
    let mut swarm = Swarm::new(CLOUD, 3, 0);
    swarm.hosts.iter_mut().for_each(|it| it.reaches_clients = false);
    swarm.holders_after(600 * SECOND);
    assert!(hook_runs(&swarm).iter().sum::<u32>() < 60, "{:?}", hook_runs(&swarm));
    swarm.hosts[1].reaches_clients = true;
    assert_eq!((swarm.holder_after(65 * SECOND), swarm.route), (1, Some(1)));
}

#[test]
fn an_isolated_standby_runs_no_hook_and_the_holder_repeats_its_own() {
    let (mut swarm, holder) = Swarm::settled(CLOUD, 3, 0);
    let mut expected = hook_runs(&swarm);
    let mut repeats_after = |swarm: &mut Swarm| {
        expected[holder] += 1;
        assert_eq!((swarm.holder_after(100 * SECOND), &hook_runs(swarm)), (holder, &expected));
    };
    swarm.isolate((holder + 1) % 3);
    repeats_after(&mut swarm);
    swarm.cuts.clear();
    repeats_after(&mut swarm);
    swarm.restart_daemon(holder);
    repeats_after(&mut swarm);
}

#[test]
fn a_route_that_a_silent_standby_has_taken_late_comes_back() {
    for (network, time) in [(CLOUD, 2 * SECOND), (WITHOUT_PING, 61 * SECOND)] {
        let (mut swarm, holder) = Swarm::settled(network, 3, 0);
        swarm.hosts[(holder + 1) % 3].is_on = false;
        swarm.holder_after(200 * SECOND);
        swarm.route = Some((holder + 1) % 3);
        assert_eq!((swarm.holder_after(time), swarm.route), (holder, Some(holder)));
    }
}

#[test]
fn the_last_node_takes_over_if_the_others_have_failed_in_turn() {
    let (mut swarm, mut holder) = Swarm::settled(CLOUD, 5, 0);
    for _ in 1..5 {
        swarm.hosts[holder].is_on = false;
        holder = swarm.holder_after(2 * SECOND);
        assert_eq!(swarm.route, Some(holder));
    }
}

#[test]
fn of_two_nodes_that_are_cut_apart_one_with_a_task_has_the_clients() {
    for network in [LAN, Network::Lan { shares_cuts: false }, CLOUD, WITHOUT_PING] {
        for tasks in [[true, true], [true, false], [false, true]] {
            let (mut swarm, _) = Swarm::settled(network, 2, 0);
            [swarm.hosts[0].has_task, swarm.hosts[1].has_task] = tasks;
            swarm.cut(0, 1);
            swarm.holders_after(2 * SECOND + swarm.hook_time());
            assert!(swarm.is_served(), "{network:?} {tasks:?}");
            swarm.holders_after(200 * SECOND);
            let has_two_holders = network == LAN && tasks == [true, true];
            assert!(
                swarm.is_served() && (has_two_holders || swarm.moves <= 2),
                "{network:?} {tasks:?}"
            );
        }
    }
}

#[test]
fn two_seconds_after_any_faults_one_holder_remains() {
    for seed in 0..100 {
        let network = [LAN, CLOUD][usize::from(seed % 2 == 0)];
        let mut swarm = Swarm { loss: 0.3, ..Swarm::new(network, 4, seed) };
        for _ in 0..30 {
            let index = swarm.random.random_range(0..4);
            let host = &mut swarm.hosts[index];
            match swarm.random.random_range(0..8) {
                0 => host.is_on = false,
                1 => host.has_daemon ^= true,
                2 => host.has_carrier ^= true,
                3 => host.is_drained ^= true,
                4 => swarm.isolate(index),
                5 => swarm.cuts.clear(),
                _ => *host = boot(index),
            }
            let ticks = swarm.random.random_range(0..30);
            swarm.holders_after(ticks);
        }
        (swarm.loss, swarm.hosts[0].is_drained) = (0.0, false);
        swarm.cuts.clear();
        for host in &mut swarm.hosts {
            (host.is_on, host.has_daemon, host.has_carrier) = (true, true, true);
        }
        let holders = swarm.holders_after(2 * SECOND + swarm.hook_time());
        assert_eq!(holders, [swarm.holder_after(5 * SECOND)], "seed {seed}");
        assert!(
            !swarm.hosts[holders[0]].is_drained && swarm.route == Some(holders[0]),
            "seed {seed}"
        );
    }
}
