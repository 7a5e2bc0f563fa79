//! Rendezvous hashing: a task more or less moves only its own clients.

use swarmnet_ebpf::abi::{BE_ACTIVE, PORT_STICKY, SLOT_SEED};

use crate::silence::unanswered_for;
use crate::world::World;

/// Returns a node with a sticky port, and the slots of so many backends; those with odd ids are on node 1.
fn with_backends(count: u32) -> (World, Vec<u32>) {
    let world = World::new();
    world.publish(30000, 6, 80, PORT_STICKY);
    let pair = |id: u32| {
        world.mesh_backend(
            id,
            &format!("172.31.{}.{}", 1 + id / 200, id % 200),
            2 - id % 2,
            0,
            BE_ACTIVE,
        );
        [id.wrapping_mul(0x9e37_79b1) | SLOT_SEED, id]
    };
    let slots = (1..=count).flat_map(pair).collect();
    (world, slots)
}

/// Returns the backend of each client, for new connections from this port.
fn chosen(world: &World, clients: u32, port: u32) -> Vec<u32> {
    let backend = |client: u32| {
        let sent = world.step(&format!(
            "up: tcp 11.0.{}.{}:{port} > 10.20.20.100:30000 S",
            client / 200,
            client % 200
        ));
        let mut numbers = sent
            .split("> 172.31.")
            .nth(1)
            .expect(&sent)
            .split(['.', ':'])
            .map(|it| it.parse::<u32>().unwrap());
        (numbers.next().unwrap() - 1) * 200 + numbers.next().unwrap()
    };
    (0..clients).map(backend).collect()
}

#[test]
#[ignore = "needs root; run by make test"]
fn from_1_to_400_tasks_only_the_clients_of_the_new_task_move() {
    let (world, slots) = with_backends(400);
    let (mut before, mut moves) = (vec![1; 32], 0);
    for count in 1..=400 {
        let mut present = slots[..2 * count as usize].to_vec();
        present.rotate_left(2 * (count as usize * 7 / 10));
        world.mesh_to(&present);
        let now = chosen(&world, 32, 2_000 + count);
        assert!(
            now.iter().zip(&before).all(|(now, before)| now == before || *now == count),
            "{count} tasks"
        );
        moves += now.iter().zip(&before).filter(|(now, before)| now != before).count();
        before = now;
    }
    // Fair shares move each client 1/2 + 1/3 + … + 1/400 = 5.57 times.
    assert!((140..220).contains(&moves), "{moves} moves");
}

#[test]
#[ignore = "needs root; run by make test"]
fn shares_are_even_and_silence_moves_clients_as_a_removal_does() {
    let (world, slots) = with_backends(10);
    world.mesh_to(&slots);
    let all = chosen(&world, 2_000, 2_000);
    let shares = Vec::from_iter((1..=10).map(|id| all.iter().filter(|it| **it == id).count()));
    assert!(shares.iter().all(|share| (160..240).contains(share)), "{shares:?}");
    assert_eq!(all[..8], [9, 6, 2, 6, 4, 10, 6, 4], "all versions must choose the same");
    unanswered_for(&world, 500);
    let beside_silence = chosen(&world, 100, 2_001);
    world.mesh_to(&Vec::from_iter(slots.chunks(2).skip(1).step_by(2).flatten().copied()));
    assert_eq!(chosen(&world, 100, 2_002), beside_silence);
    world.mesh_to(&slots[..2]);
    assert_eq!(chosen(&world, 1, 2_003), [1], "the last backend stays");
}
